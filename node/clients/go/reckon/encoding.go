package reckon

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"strings"
	"sync"

	"google.golang.org/grpc"
)

// Encoder returns the JSON for the data or metadata of an event, or for a state. With [errors.ErrUnsupported] it
// leaves the value to [encoding/json].
type Encoder func(value any) ([]byte, error)

// WithEncoder is an option of [Connect].
func WithEncoder(encoder Encoder) grpc.DialOption { return encoderOption{encoder: encoder} }

type encoderOption struct {
	grpc.EmptyDialOption
	encoder Encoder
}

// encode returns no content type for JSON, which is the default of the store.
func (custom Encoder) encode(field string, value any, owner string) (data []byte, contentType string, err error) {
	switch value := value.(type) {
	case nil:
		return nil, "", nil
	case []byte:
		return value, "application/octet-stream", nil
	case json.RawMessage:
		custom = nil
	case string:
		if text := strings.TrimSpace(value); strings.IndexAny(text, "{[") == 0 && json.Valid([]byte(text)) {
			warnThrottled("a string with JSON is encoded twice; use json.RawMessage", slog.String("in", owner), "field", field)
		}
	}
	if custom != nil {
		if data, err := custom(value); err == nil {
			value = json.RawMessage(data)
		} else if !errors.Is(err, errors.ErrUnsupported) {
			return nil, "", invalidField(field, "cannot be encoded: %v", err)
		}
	}
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return nil, "", invalidField(field, "cannot be encoded: %v", err)
	}
	if name := findUnexported(reflect.ValueOf(value)); name != "" {
		return nil, "", invalidField(field, "would lose its unexported field %s: export it, or tag it `json:\"-\"`", name)
	}
	return bytes.TrimSpace(buffer.Bytes()), "", nil
}

// versioned is an event or a snapshot.
type versioned interface {
	GetStreamId() string
	GetVersion() uint64
}

func decode(data []byte, target any, part string, owner versioned) error {
	_, isSnapshot := owner.(Snapshot)
	if err := decodeJSON(data, target, isSnapshot); err != nil {
		return fmt.Errorf("cannot decode the %s of version %d of %q: %w", part, owner.GetVersion(), owner.GetStreamId(), err)
	}
	return nil
}

func decodeJSON(data []byte, target any, isStrict bool) error {
	// Unmarshal needs no copy of the data, but would round the numbers in an interface value.
	if !isStrict && isConcrete(reflect.TypeOf(target)) {
		// After a syntax error it has changed nothing.
		if err := json.Unmarshal(data, target); err == nil || json.Valid(data) {
			return err
		}
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if isStrict {
		decoder.DisallowUnknownFields()
	}
	err := decoder.Decode(target)
	if err == io.EOF || err == nil && len(bytes.TrimSpace(data[decoder.InputOffset():])) > 0 {
		return errors.New("it is not one JSON value")
	}
	return err
}

// concreteTypes has the results of isConcrete.
var concreteTypes sync.Map

// isConcrete reports whether no part of a value of this type is an interface value.
func isConcrete(whole reflect.Type) bool {
	known, isKnown := concreteTypes.Load(whole)
	if !isKnown {
		known = whole != nil && !hasInterface(whole, map[reflect.Type]bool{})
		concreteTypes.Store(whole, known)
	}
	return known.(bool)
}

func hasInterface(part reflect.Type, visited map[reflect.Type]bool) bool {
	if visited[part] {
		return false
	}
	visited[part] = true
	switch part.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return hasInterface(part.Elem(), visited)
	case reflect.Struct:
		for field := range part.Fields() {
			if hasInterface(field.Type, visited) {
				return true
			}
		}
	}
	return part.Kind() == reflect.Interface
}
