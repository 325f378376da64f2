package reckon

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/grpc/codes"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// StreamVersion returns the last version of a stream. An unknown or deleted stream is [ErrStreamNotFound].
func (c *Client) StreamVersion(ctx context.Context, stream string) (uint64, error) {
	answer, err := Call(ctx, c, c.streams.GetStream, &reckonv1.GetStreamRequest{StreamId: stream})
	if err != nil {
		return 0, err
	} else if !answer.GetStream().GetExists() {
		message, values := fmt.Sprintf("the stream %q does not exist", stream), map[string]string{"stream": stream}
		return 0, &Error{Reason: ErrStreamNotFound, Code: codes.NotFound, Message: message, Values: values}
	}
	return uint64(answer.Stream.LastVersion), nil
}

// VersionAtOptions are the options of [Client.VersionAt].
type VersionAtOptions struct {
	Consistency Consistency
}

// VersionAt returns the version of the last event that was stored at this time or earlier, and whether there is one. If
// that event is removed, the error is an [IncompleteError]. An unknown stream is [ErrStreamNotFound].
func (c *Client) VersionAt(
	ctx context.Context, stream string, at time.Time, options *VersionAtOptions,
) (version uint64, found bool, _ error) {
	answer, err := Call(ctx, c, c.streams.VersionAt, &reckonv1.VersionAtRequest{
		StreamId: stream, TimeUs: encodeStoredTime(at), Consistency: orDefault(options).Consistency.message,
	})
	switch {
	case err != nil:
		return 0, false, err
	case answer.Removed != nil:
		return 0, false, &IncompleteError{Removed: answer.Removed}
	case answer.Version < 0:
		return 0, false, nil
	}
	return uint64(answer.Version), true, nil
}

// DeleteStream deletes a stream with its snapshots. A later append continues its versions.
func (c *Client) DeleteStream(ctx context.Context, stream string, expect Expectation) (*reckonv1.DeleteResponse, error) {
	if expect.message == nil {
		return nil, invalidField("expect", "is missing for %q: give AtVersion, StreamExists or AnyVersion", stream)
	}
	return Call(ctx, c, c.streams.Delete, &reckonv1.DeleteRequest{StreamId: stream, Expectation: expect.message})
}

// TruncateStream removes the events below a version.
func (c *Client) TruncateStream(ctx context.Context, stream string, before uint64) (*reckonv1.TruncateResponse, error) {
	return Call(ctx, c, c.streams.Truncate, &reckonv1.TruncateRequest{StreamId: stream, BeforeVersion: before})
}

// EraseOption changes an erasure.
type EraseOption func(*reckonv1.EraseRequest)

// AcceptUncovered lets an erasure succeed although data of the key's streams stays readable. The result names that data.
func AcceptUncovered() EraseOption {
	return func(request *reckonv1.EraseRequest) { request.AcceptUncovered = true }
}

// EraseStream erases the encryption key of a stream, and then fails with DATA_UNCOVERED if other data of it is readable.
func (c *Client) EraseStream(ctx context.Context, stream string, options ...EraseOption) (*reckonv1.EraseResponse, error) {
	return c.erase(ctx, &reckonv1.EraseRequest{Target: &reckonv1.EraseRequest_StreamId{StreamId: stream}}, options)
}

// EraseKey is [Client.EraseStream] for a key that streams can share.
func (c *Client) EraseKey(ctx context.Context, key string, options ...EraseOption) (*reckonv1.EraseResponse, error) {
	return c.erase(ctx, &reckonv1.EraseRequest{Target: &reckonv1.EraseRequest_Key{Key: key}}, options)
}

func (c *Client) erase(ctx context.Context, request *reckonv1.EraseRequest, options []EraseOption) (*reckonv1.EraseResponse, error) {
	for _, option := range options {
		option(request)
	}
	answer, err := Call(ctx, c, c.streams.Erase, request)
	if len(answer.GetVersionedLocations()) > 0 || answer.GetRestored() {
		slog.WarnContext(ctx, "reckon: backups may keep a key after its erasure; the result says where",
			"key", cmp.Or(request.GetKey(), request.GetStreamId()))
	}
	return answer, err
}
