package reckon

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"time"
	"unsafe"
)

// findChange names the first part in which a program can tell a restored state from the saved one. Empty: there is none.
func findChange(saved, restored reflect.Value) string {
	return comparison{map[place]place{}, map[place]place{}}.compare("state", saved, restored)
}

// comparison pairs the memory of two states. What one of them shares, the other must share too.
type comparison struct{ restoredOf, savedOf map[place]place }

type place struct {
	address unsafe.Pointer
	kind    reflect.Type
}

func (c comparison) compare(path string, before, after reflect.Value) string {
	if len(path) > statePathBytesMax {
		return "the state is too deep"
	}
	if !before.IsValid() || !after.IsValid() || before.Type() != after.Type() {
		return describeChange(before.IsValid() || after.IsValid(), path, before)
	}
	if before.CanAddr() && before.Type().Size() > 0 {
		if isKnown, differs := c.pair(before.Addr(), after.Addr()); isKnown {
			return describeChange(differs, "the shared "+path, before)
		}
	}
	switch before.Kind() {
	case reflect.Pointer, reflect.Interface:
		return c.compare(path, before.Elem(), after.Elem())
	case reflect.Struct:
		return c.compareFields(path, expose(before), expose(after))
	case reflect.Map, reflect.Slice:
		if before.Len() != after.Len() || before.IsNil() != after.IsNil() {
			return describeChange(true, path, before)
		}
		if _, differs := c.pair(findStorage(before), findStorage(after)); differs {
			return describeChange(true, "the shared "+path, before)
		}
		return c.compareItems(path, before, after)
	case reflect.Array:
		return c.compareItems(path, before, after)
	case reflect.Func:
		// The variables of a closure cannot be compared.
		return describeChange(!before.IsNil() || !after.IsNil(), path, before)
	case reflect.Float32, reflect.Float64:
		return describeChange(math.Float64bits(before.Float()) != math.Float64bits(after.Float()), path, before)
	}
	return describeChange(!before.Equal(after), path, before)
}

// pair takes two pointers, maps or slices. It returns whether one of them was paired before, and with another one.
func (c comparison) pair(before, after reflect.Value) (isKnown, differs bool) {
	saved := locate(before)
	restored := locate(after)
	partner, hasSaved := c.restoredOf[saved]
	_, hasRestored := c.savedOf[restored]
	if hasSaved || hasRestored {
		return true, partner != restored
	}
	c.restoredOf[saved] = restored
	c.savedOf[restored] = saved
	return false, false
}

// locate gives each nil value a place of its own, because it shares nothing.
func locate(value reflect.Value) place {
	if value.IsNil() {
		return place{address: unsafe.Pointer(new(byte))}
	}
	return place{value.UnsafePointer(), value.Type()}
}

// findStorage returns a map itself, and the end of a slice's array: an append can overwrite another slice of it.
func findStorage(value reflect.Value) reflect.Value {
	if value.Kind() == reflect.Map {
		return value
	} else if value.Cap() == 0 || value.Type().Elem().Size() == 0 {
		return reflect.Zero(value.Type())
	}
	return value.Slice(value.Cap()-1, value.Cap())
}

func (c comparison) compareItems(path string, before, after reflect.Value) string {
	if before.Kind() == reflect.Slice && before.Type().Elem().Kind() == reflect.Uint8 {
		return describeChange(!bytes.Equal(before.Bytes(), after.Bytes()), path, before)
	}
	for key, item := range before.Seq2() {
		var other reflect.Value
		if before.Kind() == reflect.Map {
			other = after.MapIndex(key)
		} else {
			other = after.Index(int(key.Int()))
		}
		if change := c.compare(path+"[]", item, other); change != "" {
			return change
		}
	}
	return ""
}

func (c comparison) compareFields(path string, before, after reflect.Value) string {
	// Equal times and numbers can have different fields.
	if kind := reflect.TypeFor[time.Time](); before.CanConvert(kind) {
		saved := before.Convert(kind).Interface().(time.Time)
		return describeChange(!isSameTime(saved, after.Convert(kind).Interface().(time.Time)), path, before)
	}
	if isSameNumber(before, after) {
		return ""
	}
	for field, item := range before.Fields() {
		if change := c.compare(path+"."+field.Name, expose(item), expose(after.FieldByIndex(field.Index))); change != "" {
			return change
		}
	}
	return ""
}

// expose returns a value with an address, whose methods can be called even if it is an unexported field.
func expose(value reflect.Value) reflect.Value {
	if value.CanAddr() {
		return reflect.NewAt(value.Type(), value.Addr().UnsafePointer()).Elem()
	}
	copied := reflect.New(value.Type()).Elem()
	copied.Set(value)
	return copied
}

// isSameTime also compares the zones, because an offset lacks the rules of a named one.
func isSameTime(before, after time.Time) bool {
	const layout = time.RFC3339Nano + " MST"
	hasSameRules := before.Location().String() == after.Location().String() || hasFixedZone(before) && hasFixedZone(after)
	return hasSameRules && before.Equal(after) && before.Format(layout) == after.Format(layout)
}

func hasFixedZone(at time.Time) bool {
	start, end := at.ZoneBounds()
	return start.IsZero() && end.IsZero()
}

// isSameNumber uses the method Cmp, as in math/big and the libraries for decimals.
func isSameNumber(before, after reflect.Value) bool {
	method := before.Addr().MethodByName("Cmp")
	// Cmp ignores the precision of a big.Float, which changes later results.
	if !method.IsValid() || !encodesItself(before) || before.Type() == reflect.TypeFor[big.Float]() {
		return false
	}
	for _, other := range []reflect.Value{after, after.Addr()} {
		if method.Type() == reflect.FuncOf([]reflect.Type{other.Type()}, []reflect.Type{reflect.TypeFor[int]()}, false) {
			saved, _ := json.Marshal(before.Addr().Interface())
			restored, _ := json.Marshal(after.Addr().Interface())
			return bytes.Equal(saved, restored) && method.Call([]reflect.Value{other})[0].IsZero()
		}
	}
	return false
}

func describeChange(differs bool, path string, before reflect.Value) string {
	if !differs {
		return ""
	} else if before.IsValid() {
		path = fmt.Sprintf("%s (%s)", path, before.Type())
	}
	return path + " is not restored as it was"
}
