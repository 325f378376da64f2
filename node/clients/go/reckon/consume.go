package reckon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime/debug"
	"slices"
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
	// Prefetch is the number of events that are requested ahead for each handler, at most 999. Their ack timeout runs
	// while they wait, so it is for fast handlers that rarely fail. 0: each event takes one round trip.
	Prefetch uint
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
	if prefetch := orDefault(options).Prefetch; prefetch > prefetchMax {
		return invalidField("Prefetch", "is %d, but must be at most %d", prefetch, prefetchMax)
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
			if err := cmp.Or(s.run(ctx, call), ctx.Err()); err != nil || !s.needsNewCall {
				return true, c.explain(ctx, err)
			}
		}
	})
}

// consumption is one call of Consume. It returns prefetched events to the store by ending the call.
type consumption struct {
	ConsumeOptions
	client       *Client
	subscription string
	handler      Handler

	stream     reckonv1.Subscriptions_ConsumeClient
	ackTimeout time.Duration
	waiting    []waitingDelivery
	// running has the keys that are in a handler.
	running map[string]bool
	results chan handlerResult
	// isEnding is true once no further handler starts.
	isEnding bool
	// isCaughtUp is true once UntilCaughtUp accepts no further delivery.
	isCaughtUp   bool
	needsNewCall bool
	hasAbandoned bool
}

type waitingDelivery struct {
	*reckonv1.Delivery
	since time.Time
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
	if s.Prefetch > 0 {
		first.KeyWindow = uint32(1 + s.Prefetch)
	}
	if err := s.stream.Send(&reckonv1.ConsumeRequest{Message: &reckonv1.ConsumeRequest_Open{Open: first}}); err != io.EOF {
		return s.stream.Recv, err
	}
	return s.stream.Recv, nil
}

// run returns when the call has ended and no handler runs.
func (s *consumption) run(ctx context.Context, call openCall[*reckonv1.ConsumeResponse]) error {
	defer call.cancel()
	s.running, s.results = map[string]bool{}, make(chan handlerResult)
	s.ackTimeout = time.Duration(call.first.GetOpened().GetSubscription().GetDefinition().GetAckTimeoutMs()) * time.Millisecond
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
	s.demand(max(s.Concurrency, 1) * (1 + s.Prefetch))
	for stop := ctx.Done(); !s.isEnding && !s.isCaughtUp || len(s.running) > 0; s.startHandlers(ctx) {
		select {
		case <-stop:
			stop, s.isEnding = nil, true
		case result := <-s.results:
			s.finish(ctx, result)
		case message, isOpen := <-messages:
			if !isOpen {
				messages = nil
			}
			s.isEnding = s.isEnding || !isOpen || ctx.Err() != nil
			s.isCaughtUp = s.isCaughtUp || s.UntilCaughtUp && message.GetCaughtUp() != nil
			for _, delivery := range message.GetDeliveries().GetDeliveries() {
				s.enqueue(delivery)
			}
		}
	}
	return messages != nil
}

func (s *consumption) enqueue(delivery *reckonv1.Delivery) {
	// A higher epoch makes the earlier deliveries of its key invalid.
	s.waiting = slices.DeleteFunc(s.waiting, func(earlier waitingDelivery) bool {
		isInvalid := earlier.Epoch < delivery.Epoch && keyOf(earlier.Delivery) == keyOf(delivery)
		if isInvalid {
			s.needsNewCall = true
			s.demand(1)
		}
		return isInvalid
	})
	if s.isEnding || s.isCaughtUp {
		s.needsNewCall = s.needsNewCall || delivery.Attempt > 1
		return
	}
	s.waiting = append(s.waiting, waitingDelivery{delivery, time.Now()})
}

// startHandlers gives each free handler the oldest delivery whose key is not running.
func (s *consumption) startHandlers(ctx context.Context) {
	// After the ack timeout, the store counts a failure and can give the key to another consumer.
	if s.Prefetch > 0 && len(s.waiting) > 0 && time.Since(s.waiting[0].since) > s.ackTimeout/2 {
		s.isEnding, s.needsNewCall = true, true
	}
	for !s.isEnding && uint(len(s.running)) < max(s.Concurrency, 1) {
		index := slices.IndexFunc(s.waiting, func(next waitingDelivery) bool { return !s.running[keyOf(next.Delivery)] })
		if index < 0 {
			return
		}
		delivery := s.waiting[index].Delivery
		s.waiting = slices.Delete(s.waiting, index, index+1)
		s.running[keyOf(delivery)] = true
		go s.handle(ctx, delivery)
	}
}

func (s *consumption) handle(ctx context.Context, delivery *reckonv1.Delivery) {
	err := errors.New("the handler did not return")
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("the handler panicked: %v\n%s", value, debug.Stack())
		}
		s.results <- handlerResult{delivery, err}
	}()
	err = s.handler(ctx, Delivery{Event{delivery.Event}, delivery.Attempt, delivery.Replayed})
}

// finish reports the result of a handler.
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
		s.needsNewCall = true
	}
	// The store may have taken back the later events of the key, including those that are still in transit.
	if s.Prefetch > 0 && err != nil {
		s.isEnding, s.needsNewCall = true, true
	}
	s.isEnding = s.isEnding || ctx.Err() != nil
	if !s.isEnding && !s.isCaughtUp {
		s.demand(1)
	}
	delete(s.running, keyOf(delivery))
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
