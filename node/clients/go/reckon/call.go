package reckon

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

var errAttemptTimedOut = status.Error(codes.DeadlineExceeded, "the node did not answer in time")

// Call calls a method of a stub with the retries and errors of the client. The request must be safe to send twice.
//
//	streams := reckonv1.NewStreamsClient(client.Conn())
//	answer, err := reckon.Call(ctx, client, streams.GetStream, &reckonv1.GetStreamRequest{StreamId: "orders-1"})
func Call[Request, Response any](
	ctx context.Context, c *Client,
	method func(context.Context, Request, ...grpc.CallOption) (Response, error), request Request,
) (response Response, err error) {
	err = c.retryNumbered(ctx, request, func(number string, timeout time.Duration) (err error) {
		attempt, cancel := context.WithTimeout(markAttempt(ctx, number), timeout)
		defer cancel()
		response, err = method(attempt, request)
		return err
	})
	return response, err
}

// retry repeats an attempt until it succeeds, its error is permanent, or the client's timeout has passed.
func (c *Client) retry(ctx context.Context, attempt func(timeout time.Duration) error) error {
	deadline := time.Now().Add(c.settings.timeout)
	var reported error
	for attempts, timeout := 1, c.attemptTimeout; ; attempts++ {
		turn := c.turn.Load()
		// A node refuses shortly before the deadline of an attempt.
		lateAt := time.Now().Add(timeout / 4 * 3)
		err := c.explain(ctx, attempt(min(timeout, time.Until(deadline))))
		if !isTransient(err) {
			return err
		}
		failure := asError(err)
		if failure.Code == codes.DeadlineExceeded || time.Now().After(lateAt) {
			timeout = min(2*timeout, c.settings.timeout)
		}
		// A timeout says less than any earlier error.
		if reported == nil || failure.Code != codes.DeadlineExceeded {
			reported = err
		}
		// An overload affects the whole store, except for the limit of connections to one node.
		if failure.Code != codes.ResourceExhausted || failure.Values["limit"] == "client_connections" {
			c.leaveNode(turn, failure.Code == codes.DeadlineExceeded)
		}
		if err := sleep(ctx, min(max(randomBackoff(attempts), failure.retryAfter), time.Until(deadline))); err != nil {
			return fmt.Errorf("%w, after: %v", err, reported)
		}
		if time.Until(deadline) <= 0 {
			return fmt.Errorf("gave up after %v and %d attempts: %w", c.settings.timeout, attempts, reported)
		}
	}
}

// explain returns the cause for which a call of gRPC has ended.
func (c *Client) explain(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case c.conn.GetState() == connectivity.Shutdown:
		return ErrClosed
	case err == io.EOF:
		return &Error{Code: codes.Unavailable, Message: "the node ended the call"}
	}
	return convertStatus(err)
}

// isTransient includes a store that is still forming, and credentials whose file is about to be renewed.
func isTransient(err error) bool {
	if err == nil {
		return false
	}
	failure := asError(err)
	return failure != nil && (failure.Retryable() || failure.Reason == "NOT_INITIALISED" || failure.Reason == ErrExpired)
}

// openCall is a streaming call whose first message has arrived.
type openCall[Message any] struct {
	first   Message
	receive func() (Message, error)
	cancel  context.CancelFunc
}

// open starts a streaming call with retries. start returns its function Recv. The timeout and ctx limit the wait for
// the first message; after that, the call lasts until cancel or the end of lifetime.
func open[Message any](
	ctx, lifetime context.Context, c *Client, start func(context.Context) (func() (Message, error), error),
) (call openCall[Message], err error) {
	err = c.retry(ctx, func(timeout time.Duration) (err error) {
		call, err = openOnce(ctx, lifetime, timeout, start)
		return err
	})
	return call, err
}

// openOnce is one attempt of open.
func openOnce[Message any](
	ctx, lifetime context.Context, timeout time.Duration, start func(context.Context) (func() (Message, error), error),
) (call openCall[Message], err error) {
	var calling context.Context
	calling, call.cancel = context.WithCancel(lifetime)
	timer := time.AfterFunc(timeout, call.cancel)
	if lifetime.Done() != ctx.Done() {
		defer context.AfterFunc(ctx, call.cancel)()
	}
	if call.receive, err = start(calling); err == nil {
		call.first, err = call.receive()
	}
	if !timer.Stop() {
		err = errAttemptTimedOut
	}
	if err != nil {
		call.cancel()
	}
	return call, err
}

// reopen repeats a call without an end until it returns nil or a permanent error. If the first call cannot be opened,
// that is an error too, so that a wrong address does not look like an idle store.
func (c *Client) reopen(ctx context.Context, call func() (wasOpen bool, err error)) error {
	for failures := 1; ; failures++ {
		turn, began := c.turn.Load(), time.Now()
		wasOpen, err := call()
		if !isTransient(err) {
			return err
		}
		failure := asError(err)
		if !wasOpen {
			if failures == 1 {
				return err
			}
			slog.WarnContext(ctx, "reckon: a call cannot be reopened; retrying", "error", err)
		}
		if time.Since(began) > c.settings.timeout {
			failures = 1
		}
		delay := randomBackoff(failures)
		if failure.Reason == ErrExpired {
			// The tokens of many clients can expire together.
			delay = rand.N(backoffMax)
		}
		c.leaveNode(turn, false)
		if err := sleep(ctx, max(delay, failure.retryAfter)); err != nil {
			return err
		}
	}
}

// outage is a series of calls that fail after their first message.
type outage struct {
	since     time.Time
	hasWarned bool
}

// recordFailure warns once, when the outage has lasted for longer than the timeout.
func (o *outage) recordFailure(ctx context.Context, c *Client, subject slog.Attr, err error) {
	if o.since.IsZero() {
		o.since = time.Now()
	} else if !o.hasWarned && time.Since(o.since) > c.settings.timeout {
		o.hasWarned = true
		slog.WarnContext(ctx, "reckon: a follower keeps failing; retrying", subject, "error", err)
	}
}

// markResumed makes the store report the deletions since the position at which a broken call began, if there was one.
func markResumed(ctx context.Context, position *uint64) context.Context {
	if position == nil {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, "reckon-resumed", fmt.Sprint(*position))
}

func randomBackoff(failures int) time.Duration {
	ceiling := backoffFirst
	for ; failures > 1 && ceiling < backoffMax; failures-- {
		ceiling = min(2*ceiling, backoffMax)
	}
	return ceiling/2 + rand.N(ceiling/2)
}

func sleep(ctx context.Context, duration time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
	return ctx.Err()
}

func orDefault[Options any](options *Options) Options { return *cmp.Or(options, new(Options)) }
