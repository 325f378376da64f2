package reckon

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// WithMultiplexing is an option of [Connect]. A busy client sends its short reads and appends as items of one call,
// which interceptors and stats handlers do not see. So a client with options of gRPC does that only with this option.
//
// traceParent returns the W3C trace context for an item, or "". It may be nil.
func WithMultiplexing(traceParent func(context.Context) string) grpc.DialOption {
	return multiplexingOption{traceParent: traceParent}
}

type multiplexingOption struct {
	grpc.EmptyDialOption
	traceParent func(context.Context) string
}

// errNeedsOwnCall says that a request has had no effect as an item.
var errNeedsOwnCall = errors.New("the request needs its own call")

// multiplexer sends short requests as items of one call, which costs much less than a call for each. No request waits
// for that call: until the node has confirmed it, and whenever it fails, requests use single calls.
type multiplexer struct {
	client      *Client
	traceParent func(context.Context) string

	lock     sync.Mutex
	schedule multiplexSchedule
	current  *multiplexedCall
}

// newMultiplexer returns nil if each request must have its own call.
func newMultiplexer(c *Client, options []grpc.DialOption) *multiplexer {
	m := &multiplexer{client: c}
	hasForeignOption := false
	isRequested := false
	for _, option := range options {
		switch option := option.(type) {
		case multiplexingOption:
			isRequested = true
			m.traceParent = option.traceParent
		case encoderOption:
		default:
			hasForeignOption = true
		}
	}
	if c.settings.singleCalls || hasForeignOption && !isRequested {
		return nil
	}
	return m
}

// exchange makes one attempt of a request, and returns its encoded result, an error of gRPC, or errNeedsOwnCall.
func (m *multiplexer) exchange(ctx context.Context, item *reckonv1.MultiplexedItem, timeout time.Duration) ([]byte, error) {
	if m == nil || len(item.GetAppend())+len(item.GetRead()) > itemBytesMax || ctx.Err() != nil {
		return nil, errNeedsOwnCall
	}
	// An item has no headers.
	if _, hasHeaders := metadata.FromOutgoingContext(ctx); hasHeaders {
		return nil, errNeedsOwnCall
	}
	call := m.findCall()
	if call == nil {
		return nil, errNeedsOwnCall
	}
	allowed := timeout
	if deadline, has := ctx.Deadline(); has {
		allowed = min(allowed, time.Until(deadline))
	}
	item.TimeoutMs = uint32(min(max(allowed.Milliseconds(), 1), math.MaxUint32))
	if m.traceParent != nil {
		item.Traceparent = m.traceParent(ctx)
	}
	answered := call.submit(item)
	if answered == nil {
		return nil, errNeedsOwnCall
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case answer := <-answered:
		return answer.result, answer.err
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	case <-timer.C:
		m.recordFailure()
		return nil, errAttemptTimedOut
	}
}

func (m *multiplexer) findCall() *multiplexedCall {
	turn := m.client.turn.Load()
	m.lock.Lock()
	defer m.lock.Unlock()
	if m.schedule.countRequest(time.Now()) {
		go m.run(newMultiplexedCall(turn))
	}
	if m.current == nil || m.current.turn != turn {
		return nil
	}
	return m.current
}

// run runs one call to its end.
func (m *multiplexer) run(call *multiplexedCall) {
	ctx, cancel := context.WithTimeout(context.Background(), multiplexLifetime+m.client.settings.timeout)
	defer cancel()
	stream, err := m.open(ctx, cancel)
	isConfirmed := err == nil
	if isConfirmed {
		defer time.AfterFunc(multiplexLifetime, call.close).Stop()
		go call.send(stream)
		m.use(call)
		err = call.receive(stream, m.client.followLeader)
	}
	// The callers of the abandoned items must find the pause.
	call.close()
	if !isConfirmed || call.hasUnanswered() {
		m.recordFailure()
		call.abandon(err)
		return
	}
	m.lock.Lock()
	defer m.lock.Unlock()
	m.schedule.recordSuccess(time.Now())
}

// open returns a call whose messages pass in both directions.
func (m *multiplexer) open(ctx context.Context, cancel func()) (multiplexStream, error) {
	defer time.AfterFunc(multiplexLifetime, cancel).Stop()
	stream, err := reckonv1.NewMultiplexerClient(m.client.conn).Multiplex(ctx)
	if err != nil {
		return nil, err
	}
	// Recv reports the cause of a failure.
	_ = stream.Send(&reckonv1.MultiplexRequest{})
	first, err := stream.Recv()
	if err == nil && first.DeclinedFrom != nil {
		err = errNeedsOwnCall
	}
	return stream, err
}

// use makes a call the current one.
func (m *multiplexer) use(call *multiplexedCall) {
	m.lock.Lock()
	defer m.lock.Unlock()
	if m.schedule.isPaused(time.Now()) {
		call.close()
		return
	}
	if m.current != nil {
		m.current.close()
	}
	m.current = call
}

func (m *multiplexer) recordFailure() {
	m.lock.Lock()
	defer m.lock.Unlock()
	m.schedule.recordFailure(time.Now())
	if m.current != nil {
		m.current.close()
	}
}
