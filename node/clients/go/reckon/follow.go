package reckon

import (
	"context"
	"errors"
	"iter"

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
	// UntilCaughtUp ends the loop when all stored events are delivered.
	UntilCaughtUp bool
	// OnCaughtUp is called whenever the store reports that all events below nextPosition, its end, are delivered.
	OnCaughtUp func(nextPosition uint64)
}

// Follow returns the stored events, and then new ones until the loop or ctx ends. Once it has begun, it continues after
// an outage of any length without a gap or a repeat. Any error but an [IncompleteError] is the last item.
func (c *Client) Follow(ctx context.Context, options *FollowOptions) iter.Seq2[Event, error] {
	initial := orDefault(options)
	if initial.Stream == "$all" {
		initial.Stream = ""
	}
	return func(yield func(Event, error) bool) {
		f := following{FollowOptions: initial, client: c, yield: yield}
		err := c.reopen(ctx, func() (bool, error) {
			call, err := open(ctx, markResumed(ctx, f.hasBegun), c, f.start)
			if err != nil {
				return false, err
			}
			return true, c.explain(ctx, f.receive(ctx, call))
		})
		if err != nil {
			yield(Event{}, err)
		}
	}
}

// following is the progress of a follower. From is where the next call continues.
type following struct {
	FollowOptions
	client   *Client
	yield    loopBody
	hasBegun bool
}

func (f *following) start(ctx context.Context) (func() (*reckonv1.FollowResponse, error), error) {
	request := &reckonv1.FollowRequest{Filter: f.Filter.message(), StartFrom: f.From.message, Upcast: f.Upcast}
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
	header := call.first.GetHeader()
	f.hasBegun = true
	// The end moves, so a later call must begin at a number.
	if f.Stream == "" {
		f.From = At(header.GetFromPosition())
	} else if f.From == End {
		if header == nil || header.FromVersion == nil {
			return errors.New("following one stream from its end needs a store of version 0.2.3 or later")
		}
		f.From = At(*header.FromVersion)
	}
	leftOut := header.GetLeftOut()
	removed := f.From.selectRemoved(leftOut.GetRemoved())
	wanted := f.yield.report(IncompleteError{Removed: removed, FuturePositions: leftOut.GetFuturePositions()})
	for wanted {
		message, err := call.receive()
		if err != nil {
			return err
		}
		if caughtUp := message.GetCaughtUp(); caughtUp != nil {
			wanted = f.handleCaughtUp(caughtUp)
		} else if wanted, err = f.deliver(ctx, message.GetEvents()); err != nil {
			return err
		}
	}
	return nil
}

func (f *following) deliver(ctx context.Context, batch *reckonv1.EventBatch) (bool, error) {
	if !f.yield.report(IncompleteError{Overtaken: batch.GetOvertaken(), FilterFailures: batch.GetFilterFailures()}) {
		return false, nil
	}
	for _, event := range batch.GetEvents() {
		if f.Stream == "" {
			f.From = At(event.Position + 1)
		} else {
			f.From = At(event.Version + 1)
		}
		if err := ctx.Err(); err != nil || !f.yield(Event{event}, nil) {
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
