package reckon

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

const (
	readHeaderField  = 1
	readBatchField   = 2
	batchEventsField = 1
)

// decodeShortRead gives the result of proto.Unmarshal with fewer allocations: the events share one slice, and
// their data stays in the message. It does not check their strings for UTF-8, which the node has done.
func decodeShortRead(message []byte) (*reckonv1.ShortRead, error) {
	read := &reckonv1.ShortRead{}
	header, rest, hasHeader := cutField(message, readHeaderField)
	batch, rest, hasBatch := cutField(rest, readBatchField)
	if !hasHeader || !hasBatch || len(rest) > 0 {
		return read, proto.Unmarshal(message, read)
	}
	read.Header = &reckonv1.ReadHeader{}
	if err := proto.Unmarshal(header, read.Header); err != nil {
		return nil, err
	}
	read.Events = &reckonv1.EventBatch{}
	return read, decodeBatch(batch, read.Events)
}

func decodeBatch(message []byte, batch *reckonv1.EventBatch) error {
	events := make([]reckonv1.Event, countEvents(message))
	batch.Events = make([]*reckonv1.Event, len(events))
	for index := range events {
		var encoded []byte
		encoded, message, _ = cutField(message, batchEventsField)
		if err := decodeEvent(encoded, &events[index]); err != nil {
			return err
		}
		batch.Events[index] = &events[index]
	}
	return mergeRest(message, batch)
}

// countEvents counts the events before the first other field of a batch.
func countEvents(batch []byte) int {
	for count := 0; ; count++ {
		var isEvent bool
		if _, batch, isEvent = cutField(batch, batchEventsField); !isEvent {
			return count
		}
	}
}

// decodeEvent leaves all to the library from the first field on that only few events have.
func decodeEvent(message []byte, event *reckonv1.Event) error {
	for {
		field, kind, keyBytes := protowire.ConsumeTag(message)
		valueBytes := -1
		if keyBytes > 0 && kind == protowire.VarintType {
			valueBytes = decodeNumber(field, message[keyBytes:], event)
		} else if keyBytes > 0 && kind == protowire.BytesType {
			valueBytes = decodeBytes(field, message[keyBytes:], event)
		}
		if valueBytes < 0 {
			return mergeRest(message, event)
		}
		message = message[keyBytes+valueBytes:]
	}
}

// decodeNumber returns the length of the value. A negative one leaves the field to the library.
func decodeNumber(field protowire.Number, message []byte, event *reckonv1.Event) int {
	value, length := protowire.ConsumeVarint(message)
	switch field {
	case 3:
		event.Version = value
	case 4:
		event.Position = value
	case 14:
		event.SchemaVersion = uint32(value)
	case 16:
		event.EpochUs = value
	default:
		return -1
	}
	return length
}

// decodeBytes is decodeNumber for the fields with a length.
func decodeBytes(field protowire.Number, message []byte, event *reckonv1.Event) int {
	value, length := protowire.ConsumeBytes(message)
	// An append to the data must not overwrite the next field.
	value = value[:len(value):len(value)]
	switch field {
	case 1:
		event.EventId = string(value)
	case 2:
		event.StreamId = string(value)
	case 5:
		event.EventType = string(value)
	case 6:
		event.Data = value
	case 7:
		event.DataContentType = string(value)
	case 8:
		event.Metadata = value
	case 9:
		event.MetadataContentType = string(value)
	case 10:
		event.Tags = append(event.Tags, string(value))
	default:
		return -1
	}
	return length
}

// cutField removes the first field of a message, if it has this number and a length.
func cutField(message []byte, wanted protowire.Number) (value, rest []byte, isFound bool) {
	field, kind, keyBytes := protowire.ConsumeTag(message)
	if keyBytes < 0 || field != wanted || kind != protowire.BytesType {
		return nil, message, false
	}
	value, valueBytes := protowire.ConsumeBytes(message[keyBytes:])
	if valueBytes < 0 {
		return nil, message, false
	}
	return value, message[keyBytes+valueBytes:], true
}

func mergeRest(rest []byte, message proto.Message) error {
	if len(rest) == 0 {
		return nil
	}
	return proto.UnmarshalOptions{Merge: true}.Unmarshal(rest, message)
}
