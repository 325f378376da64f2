package reckon

import (
	"cmp"
	"log/slog"
	"time"
	"uuid"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// NewEvent is an event to append. Only Type is required.
type NewEvent struct {
	// ID is a UUID. An append with the same ids is stored once. Default: a new UUIDv7.
	ID   string
	Type string
	// Data and Metadata are encoded as JSON, except that a []byte is stored unchanged. Pass encoded JSON as a
	// [encoding/json.RawMessage]. A value in an unexported field is refused, unless the field has the tag `json:"-"`.
	Data, Metadata any
	// Default: application/json, or application/octet-stream for a []byte.
	DataContentType, MetadataContentType string

	Tags                                []string
	CausationID, CorrelationID, ActorID string
	SchemaVersion                       uint32
	// OccurredAt is stored in whole microseconds, but never used for ordering.
	OccurredAt time.Time
}

// Event is a stored event, with all fields of the protocol.
type Event struct{ *reckonv1.Event }

// MakeEvent returns an event as Evolve or a handler receives it, for tests. It has version 0 of the stream "test"; the
// caller may change its fields. MakeEvent panics if the event cannot be encoded.
func MakeEvent(event NewEvent) Event {
	m, err := event.message(nil)
	if err != nil {
		panic(err)
	}
	return Event{&reckonv1.Event{
		EventId: cmp.Or(event.ID, uuid.NewV4().String()), StreamId: "test", EventType: m.EventType, Tags: m.Tags,
		Data: m.Data, DataContentType: cmp.Or(m.DataContentType, "application/json"),
		Metadata: m.Metadata, MetadataContentType: cmp.Or(m.MetadataContentType, "application/json"),
		CausationId: m.CausationId, CorrelationId: m.CorrelationId, ActorId: m.ActorId,
		SchemaVersion: max(event.SchemaVersion, 1), OccurredAtUs: m.OccurredAtUs, EpochUs: uint64(time.Now().UnixMicro()),
	}}
}

// Decode decodes the JSON data into target. A number in an interface value becomes a [encoding/json.Number], so that it stays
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

// OccurredAt returns when the event happened according to its writer. As in [NewEvent], the zero time means absent.
func (e Event) OccurredAt() time.Time {
	if e.OccurredAtUs == nil {
		return time.Time{}
	}
	return time.UnixMicro(*e.OccurredAtUs)
}

func (e NewEvent) message(encoder Encoder) (*reckonv1.NewEvent, error) {
	data, dataType, err := encoder.encode("Data", e.Data, e.Type)
	if err != nil {
		return nil, err
	}
	metadata, metadataType, err := encoder.encode("Metadata", e.Metadata, e.Type)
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
		if e.OccurredAt.Before(earliestTime) || e.OccurredAt.After(latestTime) {
			return nil, invalidField("OccurredAt", "is %v, but must be within 292,000 years of 1970", e.OccurredAt)
		}
		message.OccurredAtUs = new(e.OccurredAt.UnixMicro())
	}
	return message, nil
}

// receiveEvent prepares an event of the store for the caller.
func receiveEvent(event *reckonv1.Event) Event {
	if event.GetUpcastError() != "" {
		warnThrottled("cannot upcast an event, so it has an earlier schema version", slog.String("type", event.EventType),
			"stream", event.StreamId, "version", event.Version, "error", event.UpcastError)
	}
	return Event{event}
}

// optional converts the zero value to an absent field.
func optional[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return &value
}
