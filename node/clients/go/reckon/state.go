package reckon

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"time"
)

type comparison struct {
	// skipsOmitted ignores fields with the tag `json:"-"`.
	skipsOmitted bool
}

// findChange names the first part of a state that differs after a round trip through JSON. Empty: there is none.
func (c comparison) findChange(path string, before, after reflect.Value) string {
	if len(path) > statePathBytesMax {
		return "the state has a cycle, or is too deep"
	}
	if !before.IsValid() || !after.IsValid() || before.Type() != after.Type() {
		return describeChange(before.IsValid() || after.IsValid(), path, before)
	}
	switch before.Kind() {
	case reflect.Pointer, reflect.Interface:
		return c.findChange(path, before.Elem(), after.Elem())
	case reflect.Struct:
		return c.findChangedField(path, before, after)
	case reflect.Map, reflect.Slice, reflect.Array:
		// A nil slice works like an empty one, but a write to a nil map panics.
		isMap := before.Kind() == reflect.Map
		if before.Len() != after.Len() || isMap && before.IsNil() != after.IsNil() {
			return describeChange(true, path, before)
		}
		for key, item := range before.Seq2() {
			var other reflect.Value
			if isMap {
				other = after.MapIndex(key)
			} else {
				other = after.Index(int(key.Int()))
			}
			if change := c.findChange(path+"[]", item, other); change != "" {
				return change
			}
		}
		return ""
	case reflect.Func:
		return describeChange(before.IsNil() != after.IsNil(), path, before)
	}
	return describeChange(!before.Equal(after), path, before)
}

func (c comparison) findChangedField(path string, before, after reflect.Value) string {
	// Equal numbers and times can have different unexported fields.
	isOpaque := before.CanInterface() && encodesItself(before)
	if isOpaque && !bytes.Equal(describeOpaque(before), describeOpaque(after)) {
		return describeChange(true, path, before)
	}
	for field, item := range before.Fields() {
		if c.skipsOmitted && field.Tag.Get("json") == "-" || isOpaque && !field.IsExported() {
			continue
		}
		if change := c.findChange(path+"."+field.Name, item, after.FieldByIndex(field.Index)); change != "" {
			return change
		}
	}
	return ""
}

func describeOpaque(value reflect.Value) []byte {
	addressable := reflect.New(value.Type())
	addressable.Elem().Set(value)
	data, _ := json.Marshal(addressable.Interface())
	// An offset does not restore the rules of a named time zone.
	if at, isTime := value.Interface().(time.Time); isTime && at.Location() != time.Local && at.Location() != time.UTC {
		data = append(data, at.Location().String()...)
	}
	return data
}

func describeChange(differs bool, path string, before reflect.Value) string {
	if !differs {
		return ""
	} else if before.IsValid() {
		path = fmt.Sprintf("%s (%s)", path, before.Type())
	}
	return path + " is not restored as it was"
}
