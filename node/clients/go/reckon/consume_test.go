package reckon

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

var consume = exchange[reckonv1.ConsumeRequest, reckonv1.ConsumeResponse]

// opening lasts until the first delivery.
var opening = []string{
	`> open {subscription {name: "s"} pull: true}`, "opened {}", "> demand {add: 1}", "deliveries {deliveries {id: 1 event {}}}",
}

func TestShutdownReportsAcksButNoFailures(t *testing.T) {
	for result, requests := range map[error][]string{
		nil:              {"> settle {ack: 1}", "> settle {rest_is_unhandled: true}"},
		context.Canceled: {"> settle {}"},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		expired := consume(t, refuse(codes.Unauthenticated, ErrExpired, nil), "opened {}")
		client := scripted(t, expired, consume(t, nil, append(opening, requests...)...))
		equal(t, client.Consume(ctx, "s", func(context.Context, Delivery) error {
			cancel()
			return result
		}, nil), context.Canceled)
	}
}

func TestPanicOfHandlerBecomesRetry(t *testing.T) {
	client := scripted(t, func(call grpc.ServerStream) error {
		equal(t, consume(t, nil, opening...)(call), nil)
		request := &reckonv1.ConsumeRequest{}
		reason := must(request, call.RecvMsg(request)).GetSettle().Retry[0].Reason
		equal(t, strings.HasPrefix(reason, "the handler panicked: intended"), true)
		return refuse(codes.NotFound, ErrSubscriptionNotFound, nil)
	})
	err := client.Consume(t.Context(), "s", func(context.Context, Delivery) error { panic("intended") }, nil)
	equal(t, asError(err).Reason, ErrSubscriptionNotFound)
}

func TestOnlyDifferentKeysRunConcurrently(t *testing.T) {
	release := make(chan struct{})
	client := scripted(t, func(call grpc.ServerStream) error {
		// The second delivery repeats the first after its ack timeout.
		equal(t, consume(t, nil, opening[0], opening[1], "> demand {add: 3}",
			`deliveries {deliveries: [{id: 1 key: "a" attempt: 1}, {id: 2 key: "a" attempt: 2}, {id: 3 key: "b"}]}`,
			"> settle {ack: 3}", "> demand {add: 1}")(call), nil)
		close(release)
		deleted := refuse(codes.NotFound, ErrSubscriptionNotFound, nil)
		return consume(t, deleted, "> settle {ack: 1}", "> demand {add: 1}", "> settle {ack: 2}")(call)
	})
	err := client.Consume(t.Context(), "s", func(_ context.Context, delivery Delivery) error {
		if delivery.Attempt == 1 {
			<-release
		}
		return nil
	}, &ConsumeOptions{Concurrency: 3})
	equal(t, asError(err).Reason, ErrSubscriptionNotFound)
}

func TestPrefetchHandlesOnlyValidDeliveries(t *testing.T) {
	// A call sends all its deliveries before it reads a result.
	call := func(deliveries string) step {
		return func(call grpc.ServerStream) error {
			err := consume(t, nil, `> open {subscription {name: "s"} pull: true key_window: 3}`,
				"opened {subscription {definition {ack_timeout_ms: 600000}}}", "> demand {add: 3}",
				"deliveries {deliveries: ["+deliveries+"]}", "caught_up {}")(call)
			for err == nil {
				err = call.RecvMsg(&reckonv1.ConsumeRequest{})
			}
			equal(t, err, io.EOF)
			return nil
		}
	}
	const a, b = `{event {event_type: "a"}}`, `{event {event_type: "b"}}`
	for want, calls := range map[string][]step{
		"a b":     {call(a + "," + b)},
		"fail b":  {call(`{event {event_type: "fail"}},` + a), call(b)},
		"park b":  {call(`{event {event_type: "park"}},` + a), call(b)},
		"newer b": {call(a + `, {epoch: 1 event {event_type: "newer"}}`), call(b)},
	} {
		var handled []string
		equal(t, scripted(t, calls...).Consume(t.Context(), "s", func(_ context.Context, delivery Delivery) error {
			handled = append(handled, delivery.EventType)
			return map[string]error{"fail": errBroken, "park": ErrPark}[delivery.EventType]
		}, &ConsumeOptions{Prefetch: 2, UntilCaughtUp: true}), nil)
		equal(t, strings.Join(handled, " "), want)
	}
}

func TestPrefetchedEventReturnsBeforeItsTimeout(t *testing.T) {
	s := consumption{ConsumeOptions: ConsumeOptions{Prefetch: 1}, ackTimeout: time.Hour}
	s.waiting = []waitingDelivery{{&reckonv1.Delivery{}, time.Now().Add(-31 * time.Minute)}}
	s.startHandlers(t.Context())
	equal(t, []any{len(s.running), s.isEnding, s.needsNewCall}, []any{0, true, true})
}
