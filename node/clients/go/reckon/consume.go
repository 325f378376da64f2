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

// BatchHandler is a [Handler] for at least one event.
type BatchHandler func(context.Context, []Delivery) error

// ConsumeOptions are the options of [Client.Consume] and [Client.ConsumeBatches].
type ConsumeOptions struct {
	// Name is displayed among the consumers of the subscription.
	Name string
	// Concurrency is the maximum number of running handlers. Each runs for another key. Default: 1.
	Concurrency uint
	// Upcast converts each event to the current schema version of its type.
	Upcast bool
	// AcceptUnconverted delivers an event whose upcast fails. Otherwise the store parks it.
	AcceptUnconverted bool
	// UntilCaughtUp ends the consumer when all stored events are acknowledged, parked, or at other consumers.
	UntilCaughtUp bool
	// ExtendFor is how long a handler may run beyond the ack timeout. Then its context is cancelled, and its event is
	// retried. Negative: not at all. Default: 10 minutes.
	ExtendFor time.Duration
	// MaxEvents limits a batch of [Client.ConsumeBatches]. Default: 100.
	MaxEvents uint
}

// Consume passes the events of a subscription to a handler, in order for each key. Once it has begun, it continues
// after an outage of any length. The handlers get a child of ctx. When ctx ends, Consume waits for them, reports their
// results, and returns the error of ctx. Failures of handlers are logged with [log/slog].
func (c *Client) Consume(ctx context.Context, subscription string, handler Handler, options *ConsumeOptions) error {
	if handler == nil {
		return invalidField("handler", "is nil")
	}
	o := orDefault(options)
	if o.MaxEvents > 1 {
		return invalidField("MaxEvents", "is %d, but only ConsumeBatches takes more than 1", o.MaxEvents)
	}
	o.MaxEvents = 1
	return c.consume(ctx, subscription, func(ctx context.Context, batch []Delivery) error { return handler(ctx, batch[0]) }, o)
}

// ConsumeBatches is [Client.Consume] with one slice of the available events at a time. A failed batch runs again event
// by event.
func (c *Client) ConsumeBatches(
	ctx context.Context, subscription string, handler BatchHandler, options *ConsumeOptions,
) error {
	o := orDefault(options)
	if handler == nil {
		return invalidField("handler", "is nil")
	} else if o.Concurrency > 1 {
		return invalidField("Concurrency", "is %d, but must be 1 for batches", o.Concurrency)
	}
	return c.consume(ctx, subscription, handler, o)
}

func (c *Client) consume(ctx context.Context, subscription string, handler BatchHandler, options ConsumeOptions) error {
	s := consumer{
		ConsumeOptions: options, client: c, subscription: subscription, handler: handler,
		keyWindow: prefetchEventsMax, results: make(chan handlerResult), busy: map[uint64]*worker{},
	}
	return c.reopen(ctx, func() (bool, error) {
		for wasOpen := false; ; wasOpen = true {
			// The call outlives ctx for the results of the last handlers.
			call, err := open(ctx, context.WithoutCancel(ctx), c, s.start)
			if err != nil {
				return wasOpen, err
			}
			if err := cmp.Or(s.run(ctx, call), ctx.Err()); err != nil || !s.window.needsNewCall {
				return true, c.explain(ctx, err)
			}
		}
	})
}

// consumer runs the handlers for one call of Consume at a time.
type consumer struct {
	ConsumeOptions
	client       *Client
	subscription string
	handler      BatchHandler
	keyWindow    uint32
	results      chan handlerResult

	stream reckonv1.Subscriptions_ConsumeClient
	window *window
	// busy has the workers by the id of their first delivery.
	busy map[uint64]*worker
	idle []*worker
}

// worker lends its context to one handler at a time. The context outlives a handler, which may have passed it on.
type worker struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	first  *reckonv1.Delivery
	// givenUp gets the time of the cancellation.
	givenUp chan time.Time
}

type handlerResult struct {
	worker   *worker
	delivery *reckonv1.Delivery
	err      error
	took     time.Duration
	// stack is set after a panic.
	stack []byte
}

func (s *consumer) start(ctx context.Context) (_ func() (*reckonv1.ConsumeResponse, error), err error) {
	if s.stream, err = s.client.subscriptions.Consume(ctx); err != nil {
		return nil, err
	}
	name := referTo(s.subscription)
	first := &reckonv1.OpenConsumer{
		Subscription: name, Consumer: s.Name, Pull: true, Upcast: s.Upcast, KeyWindow: s.keyWindow, ExtendsTimeouts: true,
		AcceptUnconverted: s.AcceptUnconverted,
	}
	if err := s.stream.Send(&reckonv1.ConsumeRequest{Message: &reckonv1.ConsumeRequest_Open{Open: first}}); err != io.EOF {
		return s.stream.Recv, err
	}
	return s.stream.Recv, nil
}

// run returns when the call has ended and no handler runs.
func (s *consumer) run(ctx context.Context, call openCall[*reckonv1.ConsumeResponse]) error {
	defer call.cancel()
	definition := call.first.GetOpened().GetSubscription().GetDefinition()
	concurrency := int(min(max(s.Concurrency, 1), concurrencyMax))
	pause := orDefault(s.window).prefetchPause
	batchMax := int(min(cmp.Or(s.MaxEvents, batchEventsDefault), concurrencyMax))
	how := handling{concurrency, batchMax, cmp.Or(s.ExtendFor, extendDefault)}
	s.window = newWindow(call.first.GetOpened(), how, s.send)
	s.window.prefetchPause = pause
	if keyWindow := chooseKeyWindow(definition, concurrency); keyWindow != s.keyWindow {
		s.keyWindow = keyWindow
		s.window.handBack()
	}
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
	if isBroken := s.dispatch(ctx, messages); isBroken {
		return ended
	}

	// The store ends the call when it has written the checkpoint.
	defer time.AfterFunc(s.client.settings.timeout, call.cancel).Stop()
	for range messages {
	}
	if ended == io.EOF {
		return nil
	}
	return ended
}

// dispatch returns after the last handler. The call is broken if it has ended before its requests.
func (s *consumer) dispatch(ctx context.Context, messages <-chan *reckonv1.ConsumeResponse) (isBroken bool) {
	ticker := time.NewTicker(s.window.tick)
	defer ticker.Stop()
	var ended time.Time
	var arrived []*reckonv1.Delivery
	for stop := ctx.Done(); ; {
		if ctx.Err() != nil {
			stop = nil
			s.window.stop()
		}
		now := time.Now()
		s.window.receive(arrived, now)
		arrived = nil
		starts := s.window.advance(now)
		for len(s.window.hung) > 0 {
			s.giveUp(ctx, shift(&s.window.hung))
		}
		for _, delivery := range starts {
			go s.handle(s.assignWorker(ctx, delivery), s.window.batchOf(delivery))
		}
		if s.window.isDone() {
			return isBroken
		}
		select {
		case <-stop:
		case <-ticker.C:
		case result := <-s.results:
			s.finish(ctx, result)
			if event := result.delivery.Event; messages == nil && time.Since(ended) > cancellationGrace {
				warnThrottled("a handler outlasted its call, so its event is delivered again; another consumer may have continued its key",
					slog.String("subscription", s.subscription), "stream", event.GetStreamId(), "version", event.GetVersion())
			}
		case message, isOpen := <-messages:
			if !isOpen {
				ended = time.Now()
				messages, isBroken = nil, !s.window.hasLeft
				s.window.stop()
			}
			if definition := message.GetDefinition(); definition != nil {
				s.window.update(definition, time.Now())
				ticker.Reset(s.window.tick)
			}
			arrived = message.GetDeliveries().GetDeliveries()
			if message.GetRole().GetStandby() {
				s.window.answerStandby()
			}
			if s.UntilCaughtUp && message.GetCaughtUp() != nil {
				s.window.drain()
			}
		}
	}
}

func (s *consumer) assignWorker(ctx context.Context, first *reckonv1.Delivery) *worker {
	if len(s.idle) == 0 {
		child, cancel := context.WithCancelCause(ctx)
		s.idle = append(s.idle, &worker{ctx: child, cancel: cancel, givenUp: make(chan time.Time, 1)})
	}
	w := shift(&s.idle)
	w.first = first
	s.busy[first.Id] = w
	return w
}

func (s *consumer) giveUp(ctx context.Context, retry *reckonv1.Retry) {
	w := s.busy[retry.Id]
	delete(s.busy, retry.Id)
	err := errors.New(retry.Reason + "; see ExtendFor")
	w.givenUp <- time.Now()
	w.cancel(err)
	err = fmt.Errorf("%w. If it continues, it runs beside later events of its key", err)
	s.logFailure(ctx, handlerResult{delivery: w.first, err: err})
}

// reportOverrun follows the end of a handler that was given up.
func (s *consumer) reportOverrun(result handlerResult, cancelled time.Time) {
	if overrun := time.Since(cancelled); overrun > cancellationGrace {
		event := result.delivery.Event
		slog.WarnContext(result.worker.ctx, "reckon: a handler failed to stop at its cancellation, so its effects may be out of order",
			"subscription", s.subscription, "stream", event.GetStreamId(), "version", event.GetVersion(),
			"overrun", overrun, "error", result.err)
	}
}

func (s *consumer) handle(w *worker, batch []*reckonv1.Delivery) {
	result := handlerResult{worker: w, delivery: batch[0], err: errors.New("the handler did not return")}
	began := time.Now()
	defer func() {
		if value := recover(); value != nil {
			result.err, result.stack = &handlerPanic{value}, debug.Stack()
		}
		result.took = time.Since(began)
		select {
		case s.results <- result:
		case cancelled := <-w.givenUp:
			s.reportOverrun(result, cancelled)
		}
	}()
	deliveries := make([]Delivery, len(batch))
	for index, delivery := range batch {
		deliveries[index] = Delivery{receiveEvent(delivery.Event), delivery.Attempt, delivery.Replayed}
	}
	result.err = s.handler(w.ctx, deliveries)
}

func (s *consumer) finish(ctx context.Context, result handlerResult) {
	delivery := result.delivery
	if s.busy[delivery.Id] != result.worker {
		s.reportOverrun(result, <-result.worker.givenUp)
		return
	}
	delete(s.busy, delivery.Id)
	s.idle = append(s.idle, result.worker)
	var failure *reckonv1.Settle
	if result.err != nil {
		var isIntended bool
		if failure, isIntended = encodeFailure(delivery.Id, result.err); !isIntended {
			s.logFailure(ctx, result)
			if ctx.Err() != nil {
				// A shutdown must not use up the retries of an event. The store releases it when the call ends.
				s.window.abandon(delivery)
				return
			}
		}
	}
	if isLate := s.window.finish(delivery, failure, time.Now()); isLate {
		slog.WarnContext(ctx, "reckon: a handler exceeded the ack timeout, so the store ignores its result; "+
			"raise the subscription's ack_timeout_ms", "subscription", s.subscription,
			"stream", delivery.Event.GetStreamId(), "version", delivery.Event.GetVersion(),
			"took", result.took, "ack_timeout", s.window.ackTimeout)
	}
}

// logFailure omits an error that only reports the shutdown.
func (s *consumer) logFailure(ctx context.Context, result handlerResult) {
	if slices.Contains(listCauses(result.err, causesMax), ctx.Err()) {
		return
	}
	logger := slog.Default()
	if result.stack != nil {
		logger = logger.With("stack", string(result.stack))
	}
	logger.WarnContext(ctx, "reckon: a handler failed", "subscription", s.subscription,
		"position", result.delivery.Event.GetPosition(), "attempt", result.delivery.Attempt, "error", result.err)
}

// send ignores errors, because Recv returns their cause.
func (s *consumer) send(request *reckonv1.ConsumeRequest) {
	if request == nil {
		_ = s.stream.CloseSend()
	} else {
		_ = s.stream.Send(request)
	}
}
