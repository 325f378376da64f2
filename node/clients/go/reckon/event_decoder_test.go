package reckon

import (
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// createFullRead has an event for each field, one with all fields, and an unknown field.
func createFullRead() *reckonv1.ShortRead {
	whole := &reckonv1.Event{}
	batch := &reckonv1.EventBatch{Events: []*reckonv1.Event{{}}, Overtaken: true}
	fields := whole.ProtoReflect().Descriptor().Fields()
	for index := range fields.Len() {
		field := fields.Get(index)
		text := "é " + string(field.Name())
		value := protoreflect.ValueOf(map[protoreflect.Kind]any{
			protoreflect.StringKind: text, protoreflect.BytesKind: []byte(text), protoreflect.BoolKind: true,
			protoreflect.Uint32Kind: uint32(1<<31 + index), protoreflect.Uint64Kind: 1<<63 + uint64(index),
			protoreflect.Int64Kind: int64(-index),
		}[field.Kind()])
		event := &reckonv1.Event{}
		if field.IsList() {
			event.ProtoReflect().Mutable(field).List().Append(value)
		} else {
			event.ProtoReflect().Set(field, value)
		}
		batch.Events = append(batch.Events, event)
		proto.Merge(whole, event)
	}
	whole.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 999, protowire.VarintType), 1))
	batch.Events = append(batch.Events, whole)
	return &reckonv1.ShortRead{Header: &reckonv1.ReadHeader{LastVersion: 7}, Events: batch}
}

func TestShortReadIsDecodedAsByTheLibrary(t *testing.T) {
	message, _ := proto.Marshal(createFullRead())
	for length := range len(message) + 1 {
		var wanted reckonv1.ShortRead
		wantedErr := proto.Unmarshal(message[:length], &wanted)
		read, err := decodeShortRead(message[:length])
		if (err != nil) != (wantedErr != nil) || err == nil && !proto.Equal(read, &wanted) {
			t.Fatalf("the first %d bytes are %v, %v; wanted %v, %v", length, read, err, &wanted, wantedErr)
		}
	}
}

func TestTruncatedEventIsRefusedAsByTheLibrary(t *testing.T) {
	events := createFullRead().Events.Events
	message, _ := proto.Marshal(events[len(events)-1])
	for length := range message {
		wanted := proto.Unmarshal(message[:length], &reckonv1.Event{})
		if err := decodeEvent(message[:length], &reckonv1.Event{}); (err != nil) != (wanted != nil) {
			t.Fatalf("the first %d bytes give %v; wanted %v", length, err, wanted)
		}
	}
}

func TestAppendToDataChangesNoOtherField(t *testing.T) {
	message, _ := proto.Marshal(&reckonv1.Event{Data: []byte("data"), Metadata: []byte("metadata")})
	var event reckonv1.Event
	if err := decodeEvent(message, &event); err != nil {
		t.Fatal(err)
	}
	event.Data = append(event.Data, "more"...)
	if string(event.Metadata) != "metadata" {
		t.Fatalf("the metadata is %q", event.Metadata)
	}
}
