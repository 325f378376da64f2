package reckon

import (
	"context"
	"log"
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
	`> open {subscription {name: "s"} pull: true extends_timeouts: true key_window: 256}`, "opened {}", "> demand {add: 1}", "deliveries {deliveries {id: 1 event {}}}",
}

func TestShutdownReportsAcksButNoFailures(t *testing.T) {
	for result, requests := range map[error][]string{
		nil:              {"> settle {ack: 1 rest_is_unhandled: true}"},
		context.Canceled: {"> end"},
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
			"> demand {add: 1}", "> settle {ack: 3}", "> demand {add: 1}")(call), nil)
		close(release)
		var acks []uint64
		for request := new(reckonv1.ConsumeRequest); len(acks) < 2 && call.RecvMsg(request) == nil; {
			acks = append(acks, request.GetSettle().GetAck()...)
		}
		equal(t, acks, []uint64{1, 2})
		return refuse(codes.NotFound, ErrSubscriptionNotFound, nil)
	})
	err := client.Consume(t.Context(), "s", func(_ context.Context, delivery Delivery) error {
		if delivery.Attempt == 1 {
			<-release
		}
		return nil
	}, &ConsumeOptions{Concurrency: 3})
	equal(t, asError(err).Reason, ErrSubscriptionNotFound)
}

func TestHandlerBeyondTheAckTimeoutIsLogged(t *testing.T) {
	logged := captureLog(t)
	client := scripted(t, consume(t, refuse(codes.NotFound, ErrSubscriptionNotFound, nil), opening[0],
		"opened {subscription {definition {ack_timeout_ms: 1}}}", opening[2], opening[3], "> settle {ack: 1}"))
	_ = client.Consume(t.Context(), "s", func(ctx context.Context, _ Delivery) error { return sleep(ctx, 2*time.Millisecond) }, nil)
	equal(t, strings.Contains(logged.String(), "ack_timeout=1ms"), true)
}

func TestHangingHandlerIsCancelledRetriedAndLogged(t *testing.T) {
	client := scripted(t, consume(t, refuse(codes.NotFound, ErrSubscriptionNotFound, nil), opening[0],
		"opened {subscription {definition {ack_timeout_ms: 200}}}", opening[2], opening[3],
		`> settle {retry {id: 1 reason: "the handler did not end within 200 ms"}}`))
	logged := make(logLines, 100)
	defer log.SetOutput(log.Writer())
	log.SetOutput(logged)
	causes := make(chan error)
	_ = client.Consume(t.Context(), "s", func(ctx context.Context, _ Delivery) error {
		<-ctx.Done()
		causes <- context.Cause(ctx)
		time.Sleep(cancellationGrace)
		return nil
	}, &ConsumeOptions{ExtendFor: -1})
	equal(t, strings.Contains((<-causes).Error(), "ExtendFor"), true)
	for line := range logged {
		if strings.Contains(line, "failed to stop") {
			break
		}
	}
}

type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}
