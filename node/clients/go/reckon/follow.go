package reckon

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// FollowOptions are the options of [Client.Follow].
type FollowOptions struct {
	// Stream selects one stream. Empty: all streams.
	Stream string
	Filter Filter
	From   Start
	// Upcast converts each event to the current schema version of its type.
	Upcast bool
	// AcceptUnconverted returns an event whose upcast fails, instead of [ErrUpcastFailed].
	AcceptUnconverted bool
	// UntilCaughtUp ends the loop when all stored events are delivered.
	UntilCaughtUp bool
	// OnCaughtUp is called whenever the store reports that all events below nextPosition, its end, are delivered.
	OnCaughtUp func(nextPosition uint64)
	// OnDoubt is called if the store cannot tell whether a removed event was selected. This is not an error.
	OnDoubt func()
}

// Follow returns the stored events, and then new ones until the loop or ctx ends. Once it has begun, it continues after
// an outage of any length without a gap or a repeat. Any error but an [IncompleteError] is the last item.
func (c *Client) Follow(ctx context.Context, options *FollowOptions) iter.Seq2[Event, error] {
	initial := orDefault(options)
	if initial.Stream == "$all" {
		initial.Stream = ""
	}
	return func(yield func(Event, error) bool) {
		f := following{FollowOptions: initial, client: c, yield: yield, sinceUs: initial.From.message.GetTimeUs()}
		err := c.reopen(ctx, func() (bool, error) {
			call, err := open(ctx, markResumed(ctx, f.deletedSince), c, f.start)
			if err != nil {
				return false, err
			}
			if err = c.explain(ctx, f.receive(ctx, call)); isTransient(err) {
				f.outage.recordFailure(ctx, c, slog.String("stream", f.Stream), err)
			}
			return true, err
		})
		if err != nil {
			yield(Event{}, err)
		}
	}
}

// following is the progress of a follower. From is where the next call continues.
type following struct {
	FollowOptions
	client *Client
	yield  loopBody
	// deletedSince is from the last header.
	deletedSince *uint64
	// sinceUs is the time of the start, or 0. A call that continues at a position can return earlier events.
	sinceUs uint64
	// last identifies the last delivered event. It is a copy, because the caller may change the event.
	last   eventIdentity
	outage outage
}

type eventIdentity struct {
	id, stream        string
	version, position uint64
}

func identify(event *reckonv1.Event) eventIdentity {
	return eventIdentity{event.EventId, event.StreamId, event.Version, event.Position}
}

func (f *following) start(ctx context.Context) (func() (*reckonv1.FollowResponse, error), error) {
	request := &reckonv1.FollowRequest{
		Filter: f.Filter.message(), StartFrom: f.From.message, Upcast: f.Upcast, AcceptUnconverted: f.AcceptUnconverted,
	}
	if f.Stream != "" {
		request.Selector = SelectStream(f.Stream)
	}
	call, err := f.client.subscriptions.Follow(ctx, request)
	if err != nil {
		return nil, err
	}
	return call.Recv, nil
}

// receive delivers the events of one call. It returns nil if the caller's loop has ended.
func (f *following) receive(ctx context.Context, call openCall[*reckonv1.FollowResponse]) error {
	defer call.cancel()
	if err := f.checkHistory(ctx); err != nil {
		return err
	}
	header := call.first.GetHeader()
	deletedSince := header.GetDeletedSince()
	f.deletedSince = &deletedSince
	leftOut := header.GetLeftOut()
	lack := IncompleteError{
		Removed:         f.From.selectRemoved(leftOut.GetRemoved()),
		FuturePositions: leftOut.GetFuturePositions(),
		FutureVersions:  leftOut.GetFutureVersions(),
	}
	// The beginning and the end move, so a later call must begin at a number.
	switch _, isTime := f.From.message.GetKind().(*reckonv1.ReadFrom_TimeUs); {
	case f.Stream == "":
		f.From = At(header.GetFromPosition())
	case header != nil && header.FromVersion != nil && !isTime:
		f.From = At(*header.FromVersion)
	case f.From == End:
		return errors.New("following one stream from its end needs a store of version 0.2.3 or later")
	}
	wanted := f.yield.report(lack)
	for wanted {
		message, err := call.receive()
		if err != nil {
			return err
		}
		f.outage = outage{}
		if caughtUp := message.GetCaughtUp(); caughtUp != nil {
			wanted = f.handleCaughtUp(caughtUp)
		} else if wanted, err = f.deliver(ctx, message.GetEvents()); err != nil {
			return err
		}
	}
	return nil
}

// checkHistory fails unless the store has the last delivered event, or has removed it. It uses Follow, because Read and
// the cluster id need further rights. It runs after the follower's call has opened, so a later restore breaks that call.
func (f *following) checkHistory(ctx context.Context) error {
	if f.last == (eventIdentity{}) {
		return nil
	}
	probe := following{Stream: f.last.stream, From: At(f.last.version), client: f.client}
	call, err := open(ctx, markResumed(ctx, new(uint64)), f.client, probe.start)
	if err != nil {
		return err
	}
	defer call.cancel()
	// A node before version 0.2.3 does not report removals, so a missing version proves nothing.
	header := call.first.GetHeader()
	reportsRemovals := header != nil && header.FromVersion != nil
	for message := call.first; err == nil; message, err = call.receive() {
		isRemoved := message.GetHeader().GetLeftOut().GetRemoved() != nil || message.GetEvents().GetOvertaken()
		events := message.GetEvents().GetEvents()
		if isRemoved || len(events) > 0 && identify(events[0]) == f.last {
			return nil
		} else if len(events) > 0 || message.GetCaughtUp() != nil {
			if !reportsRemovals && (len(events) == 0 || events[0].Version != f.last.version) {
				return nil
			}
			return fmt.Errorf("%w: it lacks the delivered event %s@%d with the id %s; rebuild the state of this follower",
				ErrHistoryChanged, f.last.stream, f.last.version, f.last.id)
		}
	}
	return err
}

func (f *following) deliver(ctx context.Context, batch *reckonv1.EventBatch) (bool, error) {
	if !f.yield.reportBatch(batch, f.OnDoubt) {
		return false, nil
	}
	for _, event := range batch.GetEvents() {
		f.last = identify(event)
		if f.Stream == "" {
			f.From = At(event.Position + 1)
		} else {
			f.From = At(event.Version + 1)
		}
		if event.EpochUs < f.sinceUs {
			continue
		}
		if err := ctx.Err(); err != nil || !f.yield(receiveEvent(event), nil) {
			return false, err
		}
	}
	return true, nil
}

func (f *following) handleCaughtUp(caughtUp *reckonv1.CaughtUp) bool {
	if f.Stream == "" {
		f.From = At(max(caughtUp.NextPosition, f.From.message.GetAt()))
	}
	if !f.yield.report(IncompleteError{FilterFailures: caughtUp.FilterFailures}) {
		return false
	}
	if f.OnCaughtUp != nil {
		f.OnCaughtUp(caughtUp.NextPosition)
	}
	return !f.UntilCaughtUp
}
