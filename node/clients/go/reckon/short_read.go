package reckon

import (
	"cmp"
	"context"
	"io"
	"time"

	"google.golang.org/protobuf/proto"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// readShort makes one attempt of a read in a multiplexed call. It returns the complete answer as an open call.
func (c *Client) readShort(
	ctx context.Context, request *reckonv1.ReadRequest, timeout time.Duration,
) (call openCall[readMessage], _ error) {
	encoded, err := proto.Marshal(request)
	if err != nil {
		return call, errNeedsOwnCall
	}
	item := &reckonv1.MultiplexedItem{Request: &reckonv1.MultiplexedItem_Read{Read: encoded}}
	result, err := c.multiplexer.exchange(ctx, item, timeout)
	if err != nil {
		return call, err
	}
	read, err := decodeShortRead(result)
	if err != nil {
		return call, err
	}
	batch := read.Events
	restoreRepetitions(batch.GetEvents())
	receive := func() (readMessage, error) {
		if batch == nil {
			return readMessage{}, io.EOF
		}
		message := readMessage{batch: batch}
		batch = nil
		return message, nil
	}
	header := convertHeader(read.Header)
	header.isShort = true
	return openCall[readMessage]{first: header, receive: receive, cancel: func() {}}, nil
}

func restoreRepetitions(events []*reckonv1.Event) {
	for index := 1; index < len(events); index++ {
		previous := events[index-1]
		event := events[index]
		event.StreamId = cmp.Or(event.StreamId, previous.StreamId)
		event.DataContentType = cmp.Or(event.DataContentType, previous.DataContentType)
		event.MetadataContentType = cmp.Or(event.MetadataContentType, previous.MetadataContentType)
	}
}
