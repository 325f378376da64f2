package reckon

import (
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"time"
	"uuid"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// Guard protects an append against concurrent writers. It is an [Expectation] or a [Condition].
type Guard interface {
	parts() (Expectation, *Condition)
}

// Expectation is the state that a stream must have before an append. The zero value is a missing expectation.
type Expectation struct{ message *reckonv1.Expectation }

var (
	// NoStream expects a stream that has never had an event, or is deleted.
	NoStream = expectVersion(-1)
	// StreamExists expects the opposite of [NoStream].
	StreamExists = Expectation{&reckonv1.Expectation{Kind: &reckonv1.Expectation_StreamExists{StreamExists: true}}}
	// AnyVersion appends without a check.
	AnyVersion = expectVersion(-2)
)

// AtVersion expects that the last event of the stream has this version.
func AtVersion(version uint64) Expectation {
	// A higher version would become negative, and could turn off the check.
	return expectVersion(int64(min(version, math.MaxInt64)))
}

// Condition refuses an append if any stream has an event that matches Query.
type Condition struct {
	Query Query
	// FromPosition excludes the events below it from the check. [ReadOptions.OnOpen] reports the value for a read.
	FromPosition uint64
	// AcceptIncomplete checks only readable events. Otherwise truncated and scavenged events match too.
	AcceptIncomplete bool
}

// StreamAppend is the part of an append for one stream.
type StreamAppend struct {
	Stream string
	// Expect is required unless the append has a condition.
	Expect Expectation
	Events []NewEvent
}

// Appended has the positions of an append, and the last version of each of its streams.
type Appended = reckonv1.AppendResponse

// Append appends events to a stream atomically. After any error but [OutcomeUnknownError], nothing was appended.
func (c *Client) Append(ctx context.Context, stream string, guard Guard, events ...NewEvent) (*Appended, error) {
	if guard == nil {
		guard = Expectation{}
	}
	expect, condition := guard.parts()
	return c.AppendMany(ctx, []StreamAppend{{stream, expect, events}}, condition)
}

// AppendMany is [Client.Append] for several streams: it changes all of them or none. The condition may be nil.
func (c *Client) AppendMany(ctx context.Context, appends []StreamAppend, condition *Condition) (*Appended, error) {
	appends = withIDs(appends)
	request, err := appendRequest(appends, condition, c.encoder)
	if err != nil {
		return nil, err
	}
	// gRPC would report a text that is not UTF-8 like an internal error of the store, with an unknown outcome.
	encoded, err := proto.Marshal(request)
	if err != nil {
		return nil, invalidField("appends", "cannot be encoded: %v", err)
	}
	var appended *Appended
	isUnknown := false
	err = c.retryNumbered(ctx, request, func(attempt string, timeout time.Duration) (err error) {
		isSent := true
		began := time.Now()
		if appended, err = c.appendAsItem(ctx, encoded, attempt, timeout); err == errNeedsOwnCall {
			appended, isSent, err = c.appendAsCall(markAttempt(ctx, attempt), request, timeout-time.Since(began))
		}
		isUnknown = isUnknown || err != nil && isSent && mayHaveAppended(convertStatus(err))
		return err
	})
	if err != nil && isUnknown && !rulesOutEarlierAttempts(err) {
		return nil, &OutcomeUnknownError{appends, condition, err}
	}
	return appended, err
}

func (c *Client) appendAsItem(ctx context.Context, request []byte, attempt string, timeout time.Duration) (*Appended, error) {
	item := &reckonv1.MultiplexedItem{Request: &reckonv1.MultiplexedItem_Append{Append: request}, Attempt: attempt}
	result, err := c.multiplexer.exchange(ctx, item, timeout)
	if err != nil {
		return nil, err
	}
	appended := &Appended{}
	if err := proto.Unmarshal(result, appended); err != nil {
		return nil, err
	}
	return appended, nil
}

func (c *Client) appendAsCall(
	ctx context.Context, request *reckonv1.AppendRequest, timeout time.Duration,
) (appended *Appended, isSent bool, err error) {
	attempt, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	// gRPC sets the peer only if the attempt has got a connection.
	var node peer.Peer
	var header metadata.MD
	options := []grpc.CallOption{grpc.Peer(&node)}
	if len(c.settings.addresses) > 1 {
		options = append(options, grpc.Header(&header))
	}
	appended, err = c.streams.Append(attempt, request, options...)
	for _, address := range header[leaderHeader] {
		c.followLeader(address)
	}
	return appended, node.Addr != nil, err
}

func (e Expectation) parts() (Expectation, *Condition) { return e, nil }

func (c Condition) parts() (Expectation, *Condition) { return Expectation{}, &c }

func expectVersion(version int64) Expectation {
	return Expectation{&reckonv1.Expectation{Kind: &reckonv1.Expectation_Version{Version: version}}}
}

// withIDs returns a copy, because a caller may append the same slice again as new events.
func withIDs(appends []StreamAppend) []StreamAppend {
	appends = slices.Clone(appends)
	for part := range appends {
		events := slices.Clone(appends[part].Events)
		for index := range events {
			if events[index].ID == "" {
				events[index].ID = uuid.NewV7().String()
			}
		}
		appends[part].Events = events
	}
	return appends
}

func appendRequest(appends []StreamAppend, condition *Condition, encoder Encoder) (*reckonv1.AppendRequest, error) {
	request := &reckonv1.AppendRequest{}
	if condition != nil {
		request.Condition = &reckonv1.AppendCondition{
			Query:            condition.Query.message(),
			FromPosition:     &condition.FromPosition,
			AcceptIncomplete: condition.AcceptIncomplete,
		}
	}
	for _, part := range appends {
		if part.Expect.message == nil && condition == nil {
			return nil, invalidField("Expect",
				"is missing for %q: give AtVersion, NoStream, StreamExists, AnyVersion or a condition", part.Stream)
		}
		converted := &reckonv1.StreamAppend{StreamId: part.Stream, Expectation: part.Expect.message}
		for _, event := range part.Events {
			message, err := event.message(encoder)
			if err != nil {
				return nil, err
			}
			converted.Events = append(converted.Events, message)
		}
		request.Appends = append(request.Appends, converted)
	}
	return request, nil
}

func mayHaveAppended(err error) bool {
	failure := asError(err)
	if failure == nil {
		return true
	}
	switch failure.Code {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Internal, codes.Unknown, codes.DataLoss:
		return failure.Reason != "STORE_UNREACHABLE" && failure.Reason != "NOT_ACTIVATED" &&
			failure.Reason != "STORE_REPLACED"
	}
	return false
}

// rulesOutEarlierAttempts reports whether a refusal also applies to an attempt whose answer was lost. The store
// recognises a retry before it checks for conflicts, and a stream does not return to a version that it has passed.
func rulesOutEarlierAttempts(err error) bool {
	if conflict, ok := errors.AsType[*WrongExpectedVersionError](err); ok {
		expected, err := strconv.ParseInt(asError(conflict).Values["expected"], 10, 64)
		return err == nil && expected < conflict.Actual
	}
	return errors.Is(err, ErrAppendConditionFailed)
}
