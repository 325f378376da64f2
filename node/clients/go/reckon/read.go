package reckon

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// ReadOptions are the options of [Client.Read] and [Client.ReadAll].
type ReadOptions struct {
	From        Start
	Backward    bool
	Consistency Consistency
	// Limit is the maximum number of events. 0: no limit.
	Limit uint64
	// Upcast converts each event to the current schema version of its type.
	Upcast bool
	// AcceptUnconverted returns an event whose upcast fails, instead of [ErrUpcastFailed].
	AcceptUnconverted bool
	// OnOpen is called before the first event. The read reflects all writes below nextPosition.
	OnOpen func(nextPosition uint64)
	// OnDoubt is called if the store cannot tell whether a removed event was selected. This is not an error.
	OnDoubt func()
	// Since and Until select events by [Event.Time], in whole microseconds. Both are inclusive, in either direction. The
	// zero time is no bound.
	Since, Until time.Time
}

// Read returns the events that a stream has when the loop begins. After a broken connection it continues without a gap
// or a repeat. Any error but an [IncompleteError] is the last item; an unknown stream is [ErrStreamNotFound].
func (c *Client) Read(ctx context.Context, stream string, options *ReadOptions) iter.Seq2[Event, error] {
	return c.read(ctx, reading{ReadOptions: orDefault(options), stream: &stream})
}

// ReadAll is [Client.Read] for the matching events of all streams, in the order of their positions.
func (c *Client) ReadAll(ctx context.Context, filter Filter, options *ReadOptions) iter.Seq2[Event, error] {
	return c.read(ctx, reading{ReadOptions: orDefault(options), filter: filter.message()})
}

// loopBody is the body of a caller's loop. It returns false to end the loop.
type loopBody func(Event, error) bool

func (yield loopBody) report(lack IncompleteError) bool {
	// The address of lack would allocate it for each event.
	return lack == IncompleteError{} || yield(Event{}, new(lack))
}

func (yield loopBody) reportBatch(batch *reckonv1.EventBatch, onDoubt func()) bool {
	if batch.GetDoubt() && onDoubt != nil {
		onDoubt()
	}
	return yield.report(IncompleteError{Overtaken: batch.GetOvertaken(), FilterFailures: batch.GetFilterFailures()})
}

// selectRemoved returns nil for a deleted and reused stream, unless the start is a version of the deleted one.
func (s Start) selectRemoved(removed *reckonv1.RemovedEvents) *reckonv1.RemovedEvents {
	from, isNumber := s.message.GetKind().(*reckonv1.ReadFrom_At)
	if removed.GetDeleted() && (!isNumber || from.At >= removed.FirstVersion) {
		return nil
	}
	return removed
}

// reading is the progress of a read. It numbers events by version if it has a stream, and otherwise by position. From
// is where the next call continues.
type reading struct {
	ReadOptions
	stream *string
	filter *reckonv1.Filter
	yield  loopBody
	// Only a decision needs the revisions of upcasts.
	revisions   *readRevisions
	revisionsOf []string

	// header is that of the first call, because all calls must reflect the same state.
	header    *readMessage
	beganAt   *uint64
	delivered uint64
	// next is the number in From once the current call has advanced. It changes in place, which saves allocations.
	next *reckonv1.ReadFrom_At
}

// readMessage is a message of Read or ReadAll: a batch, or the other fields of a header.
type readMessage struct {
	batch   *reckonv1.EventBatch
	removed *reckonv1.RemovedEvents
	// The readable events have numbers from first to below end.
	first, end   uint64
	nextPosition uint64
	// isShort marks a read that has all its events in one answer, so that no removal can interrupt it.
	isShort bool
}

// errUnconfirmedEnd means that a bound of time or a removal has ended a call. The header of a further call tells which.
var errUnconfirmedEnd = errors.New("the end of the read is not confirmed")

// read returns an iterator for which each loop begins anew.
func (c *Client) read(ctx context.Context, initial reading) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		r := initial
		r.events(ctx, c)(yield)
	}
}

func (r *reading) events(ctx context.Context, c *Client) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		r.yield = yield
		if err := r.run(ctx, c); err != nil {
			yield(Event{}, err)
		}
	}
}

func (r *reading) run(ctx context.Context, c *Client) error {
	if !r.Since.IsZero() && !r.Until.IsZero() && r.Since.After(r.Until) {
		return invalidField("Since", "is %v, but must not be after Until, which is %v", r.Since, r.Until)
	}
	for failures, advanced := 1, time.Now(); ; failures++ {
		call, err := r.open(ctx, c)
		if err != nil {
			return err
		}
		turn, from := c.turn.Load(), r.From
		if err = r.receive(ctx, call); err == errUnconfirmedEnd {
			failures = 0
			continue
		}
		err = c.explain(ctx, err)
		if r.From != from {
			failures, advanced = 1, time.Now()
		}
		if !isTransient(err) || failures > 1 && time.Since(advanced) > c.settings.timeout {
			return err
		}
		c.leaveNode(turn, false)
		if err := sleep(ctx, randomBackoff(failures)); err != nil {
			return err
		}
	}
}

// open starts the next call with retries.
func (r *reading) open(ctx context.Context, c *Client) (call openCall[readMessage], err error) {
	start := func(ctx context.Context) (func() (readMessage, error), error) { return r.start(ctx, c) }
	err = c.retry(ctx, func(timeout time.Duration) (err error) {
		if r.stream != nil && r.header == nil && c.multiplexer != nil {
			began := time.Now()
			if call, err = c.readShort(ctx, r.streamRequest(), timeout); err != errNeedsOwnCall {
				return err
			}
			timeout -= time.Since(began)
		}
		call, err = openOnce(ctx, markResumed(ctx, r.beganAt), timeout, start)
		return err
	})
	return call, err
}

func (r *reading) start(ctx context.Context, c *Client) (func() (readMessage, error), error) {
	if r.stream == nil {
		call, err := c.streams.ReadAll(ctx, &reckonv1.ReadAllRequest{
			Filter: r.filter, Direction: r.direction(), StartFrom: r.From.message, Limit: r.limit(), Upcast: r.Upcast,
			AcceptUnconverted: r.AcceptUnconverted,
			Consistency:       r.Consistency.message, SinceUs: encodeTimeBound(r.Since), UntilUs: encodeTimeBound(r.Until),
		})
		return func() (readMessage, error) {
			message, err := call.Recv()
			next := message.GetHeader().GetNextPosition()
			removed := message.GetHeader().GetRemoved()
			return readMessage{batch: message.GetEvents(), removed: removed, end: next, nextPosition: next}, err
		}, err
	}
	call, err := c.streams.Read(ctx, r.streamRequest())
	return func() (readMessage, error) {
		message, err := call.Recv()
		converted := convertHeader(message.GetHeader())
		converted.batch = message.GetEvents()
		return converted, err
	}, err
}

func (r *reading) streamRequest() *reckonv1.ReadRequest {
	return &reckonv1.ReadRequest{
		StreamId: *r.stream, Direction: r.direction(), StartFrom: r.From.message, Limit: r.limit(), Upcast: r.Upcast,
		AcceptUnconverted: r.AcceptUnconverted,
		Consistency:       r.Consistency.message, RevisionsOf: r.revisionsOf,
		SinceUs: encodeTimeBound(r.Since), UntilUs: encodeTimeBound(r.Until),
	}
}

func (r *reading) direction() reckonv1.Direction {
	if r.Backward {
		return reckonv1.Direction_DIRECTION_BACKWARD
	}
	return reckonv1.Direction_DIRECTION_FORWARD
}

// limit returns that of the next call. A backward read that begins again can meet newer events, which must not use it up.
func (r *reading) limit() uint64 {
	if r.Limit > 0 && (r.header == nil || r.delivered > 0) {
		return r.Limit - r.delivered
	}
	return 0
}

func convertHeader(header *reckonv1.ReadHeader) readMessage {
	return readMessage{
		removed: header.GetRemoved(), nextPosition: header.GetNextPosition(),
		first: uint64(max(header.GetFirstVersion(), 0)), end: uint64(header.GetLastVersion() + 1),
	}
}

// receive delivers the events of one call. It returns nil if the read or the caller's loop has ended.
func (r *reading) receive(ctx context.Context, call openCall[readMessage]) error {
	defer call.cancel()
	r.next = nil
	if r.header == nil {
		r.header, r.beganAt = &call.first, &call.first.nextPosition
		// A later call must not continue on a node that is behind this one.
		if r.Consistency != (Consistency{}) && r.header.nextPosition > 0 {
			r.Consistency = AtLeast(r.header.nextPosition - 1)
		}
		if r.OnOpen != nil {
			r.OnOpen(r.header.nextPosition)
		}
		if !r.yield.report(IncompleteError{Removed: r.From.selectRemoved(r.header.removed)}) {
			return nil
		}
	}
	// Before the first event, no version may be due that would show a removal.
	if _, isDue := r.dueVersion(); !isDue && r.delivered == 0 {
		if !r.yield.report(IncompleteError{Overtaken: r.hasNewRemoval(call.first)}) {
			return nil
		}
	}
	for {
		message, err := call.receive()
		if err == io.EOF {
			return r.checkEnd(call.first)
		} else if err != nil {
			return err
		}
		batch := message.batch
		if r.revisions != nil {
			r.revisions.report(batch)
		}
		if !r.yield.reportBatch(batch, r.OnDoubt) {
			return nil
		}
		for _, event := range batch.GetEvents() {
			if err := ctx.Err(); err != nil || !r.deliver(event) {
				return err
			}
		}
		if batch != nil && batch.ContinueAt != nil {
			r.continueAt(*batch.ContinueAt)
		}
	}
}

// checkEnd reports the events that are missing at the end of the call with this header.
func (r *reading) checkEnd(header readMessage) error {
	_, isMissing := r.dueVersion()
	endsByTime := r.Backward && !r.Since.IsZero() || !r.Backward && !r.Until.IsZero()
	if isMissing && endsByTime {
		if r.next != nil && !header.isShort {
			return errUnconfirmedEnd
		}
		isMissing = r.hasNewRemoval(header)
	}
	r.yield.report(IncompleteError{Overtaken: isMissing})
	return nil
}

// hasNewRemoval returns whether a header reports selected events of the stream as removed since the first call.
func (r *reading) hasNewRemoval(header readMessage) bool {
	return r.stream != nil && header.removed.GetFirstVersion() > r.header.first
}

// deliver returns whether the read continues.
func (r *reading) deliver(event *reckonv1.Event) bool {
	number := event.Position
	if r.stream != nil {
		number = event.Version
	}
	isNewer := number >= r.header.end
	if isNewer && r.Backward {
		return true
	}
	due, isDue := r.dueVersion()
	if !r.yield.report(IncompleteError{Overtaken: isDue && number != due}) || isNewer || !r.yield(receiveEvent(event), nil) {
		return false
	}
	r.delivered++
	if r.Backward {
		r.continueAt(number - 1)
		return r.delivered != r.Limit && number > 0
	}
	r.continueAt(number + 1)
	return r.delivered != r.Limit
}

func (r *reading) continueAt(number uint64) {
	if r.next == nil {
		r.next = &reckonv1.ReadFrom_At{}
		r.From = Start{&reckonv1.ReadFrom{Kind: r.next}}
	}
	r.next.At = number
}

// dueVersion returns the version that a read of one stream must deliver next, if there is one and it is known. In such
// a read, only the versions show a concurrent removal.
func (r *reading) dueVersion() (uint64, bool) {
	first, end := r.header.first, r.header.end
	from, isNumber := r.From.message.GetKind().(*reckonv1.ReadFrom_At)
	switch {
	case r.stream == nil || first >= end:
		return 0, false
	case r.delivered == 0 && !(r.Since.IsZero() && r.Until.IsZero()):
		return 0, false
	case isNumber && r.Backward:
		return min(from.At, end-1), from.At >= first
	case isNumber:
		return max(from.At, first), from.At < end
	case r.Backward:
		return end - 1, r.From == Start{} || r.From == End
	}
	return first, r.From == Start{}
}
