package reckon

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"time"

	"google.golang.org/protobuf/proto"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// NewEvent is an event to append. Only Type is required.
type NewEvent struct {
	// ID is a UUID. An append with the same ids is stored once. Default: a new UUIDv7.
	ID   string
	Type string
	// Data and Metadata are encoded as JSON, except that a []byte is stored unchanged. Pass encoded JSON as a
	// [json.RawMessage]. A value in an unexported field is refused, unless the field has the tag `json:"-"`.
	Data, Metadata any
	// Default: application/json, or application/octet-stream for a []byte.
	DataContentType, MetadataContentType string

	Tags                                []string
	CausationID, CorrelationID, ActorID string
	SchemaVersion                       uint32
	// OccurredAt is stored, but never used for ordering.
	OccurredAt time.Time
}

// Event is a stored event, with all fields of the protocol.
type Event struct{ *reckonv1.Event }

// Decode decodes the JSON data into target. A number in an interface value becomes a [json.Number], so that it stays
// exact. Erased data is an [IncompleteError].
func (e Event) Decode(target any) error {
	if e.Erased {
		return &IncompleteError{Erased: e.Event}
	}
	return decode(e.Data, target, "data", e)
}

// DecodeMetadata is [Event.Decode] for the metadata.
func (e Event) DecodeMetadata(target any) error { return decode(e.Metadata, target, "metadata", e) }

// Time returns when the leader accepted the append.
func (e Event) Time() time.Time { return time.UnixMicro(int64(e.EpochUs)) }

func (e NewEvent) message() (*reckonv1.NewEvent, error) {
	data, dataType, err := encode("Data", e.Data)
	if err != nil {
		return nil, err
	}
	metadata, metadataType, err := encode("Metadata", e.Metadata)
	if err != nil {
		return nil, err
	}
	message := &reckonv1.NewEvent{
		EventId: &e.ID, EventType: e.Type, Tags: e.Tags, SchemaVersion: optional(e.SchemaVersion),
		Data: data, DataContentType: cmp.Or(e.DataContentType, dataType),
		Metadata: metadata, MetadataContentType: cmp.Or(e.MetadataContentType, metadataType),
		CausationId: optional(e.CausationID), CorrelationId: optional(e.CorrelationID), ActorId: optional(e.ActorID),
	}
	if !e.OccurredAt.IsZero() {
		message.OccurredAtUs = proto.Int64(e.OccurredAt.UnixMicro())
	}
	return message, nil
}

// encode returns no content type for JSON, which is the default of the store.
func encode(field string, value any) (data []byte, contentType string, err error) {
	switch value := value.(type) {
	case nil:
		return nil, "", nil
	case []byte:
		return value, "application/octet-stream", nil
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
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if _, isSnapshot := owner.(Snapshot); isSnapshot {
		decoder.DisallowUnknownFields()
	}
	err := decoder.Decode(target)
	if err == io.EOF || err == nil && len(bytes.TrimSpace(data[decoder.InputOffset():])) > 0 {
		err = errors.New("it is not one JSON value")
	}
	if err != nil {
		return fmt.Errorf("cannot decode the %s of version %d of %q: %w", part, owner.GetVersion(), owner.GetStreamId(), err)
	}
	return nil
}

// optional converts the zero value to an absent field.
func optional[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return &value
}
