package reckon

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

const attemptHeader = "reckon-attempt"

// attemptCounter numbers the attempts of one call. A network can deliver an attempt after a later one, and the store
// then refuses it.
type attemptCounter struct {
	callID uint64
	begun  int
}

// requestKey identifies a request that the application may repeat.
type requestKey struct {
	kind     string
	checksum uint32
}

// retryNumbered is retry with a number for each attempt. If the application repeats a request that got no answer, the
// numbers continue, so that the store also refuses the late attempts of the first call.
func (c *Client) retryNumbered(ctx context.Context, request any, send func(attempt string, timeout time.Duration) error) error {
	counter := attemptCounter{callID: rand.Uint64()}
	if !c.unanswered.isEmpty() {
		if earlier, isRepeated := c.unanswered.take(identifyRequest(request)); isRepeated {
			counter = earlier
		}
	}
	err := c.retry(ctx, func(timeout time.Duration) error {
		counter.begun++
		return send(fmt.Sprintf("%016x-%d", counter.callID, counter.begun), timeout)
	})
	// The leader may not have seen a refused attempt, so it could still execute an earlier one.
	if err != nil && (counter.begun > 1 || asError(err) == nil || isTransient(err)) {
		c.unanswered.set(identifyRequest(request), counter, unansweredCallsRemembered)
	}
	return err
}

func identifyRequest(request any) requestKey {
	message, _ := request.(proto.Message)
	// The repetition of an append has the same ids, but may have other times or metadata.
	if sent, _ := request.(*reckonv1.AppendRequest); len(sent.GetAppends()) > 0 && len(sent.Appends[0].GetEvents()) > 0 {
		message = &reckonv1.NewEvent{EventId: new(sent.Appends[0].Events[0].GetEventId())}
	}
	// The call itself reports a request that cannot be encoded.
	encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(message)
	return requestKey{fmt.Sprintf("%T", request), crc32.ChecksumIEEE(encoded)}
}

// markAttempt replaces an attempt that a service may have copied from its own caller.
func markAttempt(ctx context.Context, attempt string) context.Context {
	headers, _ := metadata.FromOutgoingContext(ctx)
	if headers == nil {
		headers = metadata.MD{}
	}
	headers.Set(attemptHeader, attempt)
	return metadata.NewOutgoingContext(ctx, headers)
}
