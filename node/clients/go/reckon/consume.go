package reckon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime/debug"
	"strings"
	"time"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// Delivery is an event for a consumer.
type Delivery struct {
	Event
	// Attempt is 1 for the first delivery.
	Attempt uint32
	// Replayed is true if the event was parked before.
	Replayed bool
}

// Handler processes an event, which it can receive more than once. Nil acknowledges the event, and an error that wraps
// [ErrPark] parks it. After any other error or a panic, the store retries it as the subscription defines.
type Handler func(context.Context, Delivery) error

// ErrPark makes a consumer park an event without retries:
//
//	return fmt.Errorf("%w: unknown currency", reckon.ErrPark)
var ErrPark = errors.New("parked by the handler")

// ConsumeOptions are the options of [Client.Consume].
type ConsumeOptions struct {
	// Name is displayed among the consumers of the subscription.
	Name string
	// Concurrency is the maximum number of running handlers. Each runs for another key. Default: 1.
	Concurrency uint
	// Upcast converts each event to the current schema version of its type.
	Upcast bool
	// UntilCaughtUp ends the consumer when all stored events are acknowledged, parked, or at other consumers.
	UntilCaughtUp bool
}

// Consume passes the events of a subscription to a handler, in order for each key. Once it has begun, it continues
// after an outage of any length. When ctx ends, it waits for the running handlers, reports their results, and returns
// the error of ctx. Failures of handlers are logged with [log/slog].
func (c *Client) Consume(ctx context.Context, subscription string, handler Handler, options *ConsumeOptions) error {
	if handler == nil {
		return invalidField("handler", "is nil")
	}
	return c.reopen(ctx, func() (bool, error) {
		for wasOpen := false; ; wasOpen = true {
			s := consumption{ConsumeOptions: orDefault(options), client: c, subscription: subscription, handler: handler}
			// The call outlives ctx for the results of the last handlers.
			call, err := open(ctx, context.WithoutCancel(ctx), c, s.start)
			if err != nil {
				return wasOpen, err
			}
			// After a retry, only a new call reports again that it has caught up.
			if err := cmp.Or(s.run(ctx, call), ctx.Err()); err != nil || !s.hasRetried {
				return true, c.explain(ctx, err)
			}
		}
	})
}

// consumption is one call of Consume. It requests an event only for a free handler, so no event waits in the client
// while its ack timeout runs.
type consumption struct {
	ConsumeOptions
	client       *Client
	subscription string
	handler      Handler

	stream     reckonv1.Subscriptions_ConsumeClient
	ackTimeout time.Duration
	// queues has the deliveries of each key; the first is in a handler. A second one arrives only after an ack timeout.
	queues  map[string][]*reckonv1.Delivery
	results chan handlerResult
	// isEnding is true once no further handler starts.
	isEnding     bool
	hasRetried   bool
	hasAbandoned bool
}

type handlerResult struct {
	delivery *reckonv1.Delivery
	err      error
}

func (s *consumption) start(ctx context.Context) (_ func() (*reckonv1.ConsumeResponse, error), err error) {
	if s.stream, err = s.client.subscriptions.Consume(ctx); err != nil {
		return nil, err
	}
	name := &reckonv1.SubscriptionRef{Kind: &reckonv1.SubscriptionRef_Name{Name: s.subscription}}
	first := &reckonv1.OpenConsumer{Subscription: name, Consumer: s.Name, Pull: true, Upcast: s.Upcast}
	if err := s.stream.Send(&reckonv1.ConsumeRequest{Message: &reckonv1.ConsumeRequest_Open{Open: first}}); err != io.EOF {
		return s.stream.Recv, err
	}
	return s.stream.Recv, nil
}

// run returns when the call has ended and no handler runs.
func (s *consumption) run(ctx context.Context, call openCall[*reckonv1.ConsumeResponse]) error {
	defer call.cancel()
	s.ackTimeout = time.Duration(call.first.GetOpened().GetSubscription().GetDefinition().GetAckTimeoutMs()) * time.Millisecond
	s.queues, s.results = map[string][]*reckonv1.Delivery{}, make(chan handlerResult)
	messages := make(chan *reckonv1.ConsumeResponse)
	var ended error
	go func() {
		defer close(messages)
		for {
			var message *reckonv1.ConsumeResponse
			if message, ended = call.receive(); ended != nil {
				return
			}
			messages <- message
		}
	}()
	if isOpen := s.dispatch(ctx, messages); !isOpen {
		return ended
	}

	// The store ends the call when it has written the checkpoint.
	s.settle(&reckonv1.Settle{RestIsUnhandled: !s.hasAbandoned})
	_ = s.stream.CloseSend()
	defer time.AfterFunc(s.client.settings.timeout, call.cancel).Stop()
	for range messages {
	}
	if ended == io.EOF {
		return nil
	}
	return ended
}

func (s *consumption) dispatch(ctx context.Context, messages <-chan *reckonv1.ConsumeResponse) (isOpen bool) {
	s.demand(max(s.Concurrency, 1))
	for stop := ctx.Done(); !s.isEnding || len(s.queues) > 0; {
		select {
		case <-stop:
			stop, s.isEnding = nil, true
		case result := <-s.results:
			s.finish(ctx, result)
		case message, isOpen := <-messages:
			if !isOpen {
				messages = nil
			}
			s.isEnding = s.isEnding || !isOpen || ctx.Err() != nil || s.UntilCaughtUp && message.GetCaughtUp() != nil
			for _, delivery := range message.GetDeliveries().GetDeliveries() {
				s.enqueue(ctx, delivery)
			}
		}
	}
	return messages != nil
}

func (s *consumption) enqueue(ctx context.Context, delivery *reckonv1.Delivery) {
	if s.isEnding {
		s.hasRetried = s.hasRetried || delivery.Attempt > 1
		return
	}
	key := keyOf(delivery)
	if s.queues[key] = append(s.queues[key], delivery); len(s.queues[key]) == 1 {
		go s.handle(ctx, delivery)
	}
}

func (s *consumption) handle(ctx context.Context, delivery *reckonv1.Delivery) {
	err := errors.New("the handler did not return")
	began := time.Now()
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("the handler panicked: %v\n%s", value, debug.Stack())
		}
		if took := time.Since(began); s.ackTimeout > 0 && took > s.ackTimeout {
			slog.WarnContext(ctx, "reckon: a handler exceeded the ack timeout, so the store ignores its result; "+
				"raise ack_timeout_ms of the subscription, or shorten the handler", "subscription", s.subscription,
				"stream", delivery.Event.GetStreamId(), "version", delivery.Event.GetVersion(), "took", took, "ack_timeout", s.ackTimeout)
		}
		s.results <- handlerResult{delivery, err}
	}()
	err = s.handler(ctx, Delivery{Event{delivery.Event}, delivery.Attempt, delivery.Replayed})
}

// finish reports the result of a handler, and continues with its key.
func (s *consumption) finish(ctx context.Context, result handlerResult) {
	delivery, err := result.delivery, result.err
	switch {
	case err == nil:
		s.settle(&reckonv1.Settle{Ack: []uint64{delivery.Id}})
	case errors.Is(err, ErrPark):
		s.settle(&reckonv1.Settle{Park: []*reckonv1.Park{{Id: delivery.Id, Reason: reasonOf(err)}}})
	case ctx.Err() != nil:
		// A shutdown must not use up the retries of an event. The store releases it when the call ends.
		s.hasAbandoned = true
	default:
		slog.WarnContext(ctx, "reckon: a handler failed", "subscription", s.subscription,
			"position", delivery.Event.GetPosition(), "attempt", delivery.Attempt, "error", err)
		s.settle(&reckonv1.Settle{Retry: []*reckonv1.Retry{{Id: delivery.Id, Reason: reasonOf(err)}}})
		s.hasRetried = true
	}
	s.isEnding = s.isEnding || ctx.Err() != nil
	if !s.isEnding {
		s.demand(1)
	}
	key := keyOf(delivery)
	waiting := s.queues[key][1:]
	delete(s.queues, key)
	for _, next := range waiting {
		s.hasRetried = true
		s.enqueue(ctx, next)
	}
}

// settle and demand ignore the error of Send, because Recv returns its cause.
func (s *consumption) settle(settle *reckonv1.Settle) {
	_ = s.stream.Send(&reckonv1.ConsumeRequest{Message: &reckonv1.ConsumeRequest_Settle{Settle: settle}})
}

func (s *consumption) demand(events uint) {
	demand := &reckonv1.Demand{Kind: &reckonv1.Demand_Add{Add: uint64(events)}}
	_ = s.stream.Send(&reckonv1.ConsumeRequest{Message: &reckonv1.ConsumeRequest_Demand{Demand: demand}})
}

func keyOf(delivery *reckonv1.Delivery) string {
	return cmp.Or(delivery.Key, delivery.Event.GetStreamId())
}

func reasonOf(err error) string {
	return fmt.Sprintf("%.*s", reasonCharsMax, strings.ToValidUTF8(err.Error(), "?"))
}
