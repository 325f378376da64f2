package reckon

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"time"

	"google.golang.org/grpc/codes"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// ChangesOptions are the options of [Client.Changes].
type ChangesOptions struct {
	// Checkpoint is that of the last saved batch. Empty: the start of the subscription.
	Checkpoint string
	// Name lets the store tell readers apart.
	Name string
	// Upcast converts each event to the current schema version of its type.
	Upcast bool
	// AcceptUnconverted returns an event whose upcast fails, instead of [ErrUpcastFailed].
	AcceptUnconverted bool
	// AcceptIncomplete continues if selected events are already removed, with a call of OnIncomplete or else a warning.
	AcceptIncomplete bool
	OnIncomplete     func()
	// OnDoubt is called if the store cannot tell whether a removed event was selected. This is not an error.
	OnDoubt func()
	// KeepRemoved says that the copy ignores removals, so deleted and skipped events count as missing too. It needs a store
	// of version 0.2.5.
	KeepRemoved bool
}

// ChangeBatch has changes in order, possibly none. Save them in one transaction with Checkpoint.
type ChangeBatch struct {
	Changes    []Change
	Checkpoint string
	// NextPosition is the position below which the checkpoint includes all selected events and removals.
	NextPosition uint64
	// CaughtUp is true if the store has no further changes now.
	CaughtUp bool
}

// Change is an [Event], a [Removal] or an [Erasure].
type Change interface{ isChange() }

// Removal says that the events of a stream below FirstVersion are removed. It can repeat.
type Removal struct {
	Stream       string
	FirstVersion uint64
	// Deleted is true if the stream was deleted or tombstoned.
	Deleted bool
}

// Erasure says that the data of the earlier events with this KeyId is erased. It can repeat, or concern no selected event.
type Erasure struct{ KeyID string }

func (Event) isChange()   {}
func (Removal) isChange() {}
func (Erasure) isChange() {}

// Changes returns the events, removals and erasures of a subscription until the loop or ctx ends. When the loop
// continues, its batch counts as saved. Once it has begun, it continues after an outage of any length.
//
// Any error but an [IncompleteError] with FilterFailures is the last item, such as [ErrHistoryChanged] and
// [ErrEventsMissing].
func (c *Client) Changes(ctx context.Context, subscription string, options *ChangesOptions) iter.Seq2[ChangeBatch, error] {
	initial := orDefault(options)
	return func(yield func(ChangeBatch, error) bool) {
		r := changeReader{ChangesOptions: initial, client: c, subscription: subscription, yield: yield}
		err := c.reopen(ctx, func() (bool, error) {
			call, err := open(ctx, ctx, c, r.start)
			if err != nil {
				return false, err
			}
			if err = c.explain(ctx, r.receive(ctx, call)); isTransient(err) {
				r.outage.recordFailure(ctx, c, slog.String("subscription", subscription), err)
			}
			return true, err
		})
		if failure := asError(err); failure != nil && failure.Code == codes.Unimplemented {
			err = fmt.Errorf("reading changes needs a store of version 0.2.4 or later: %w", err)
		}
		if err != nil {
			yield(ChangeBatch{}, err)
		}
	}
}

// changeReader is the progress of a reader of changes. Checkpoint and isCaughtUp are from the last saved batch.
type changeReader struct {
	ChangesOptions
	client       *Client
	subscription string
	yield        func(ChangeBatch, error) bool
	isCaughtUp   bool
	hasCaughtUp  bool
	owesReport   bool
	reportedAt   time.Time
	outage       outage
}

func (r *changeReader) start(ctx context.Context) (func() (*reckonv1.ChangeBatch, error), error) {
	call, err := r.client.changes.Follow(ctx, &reckonv1.FollowChangesRequest{
		Subscription: referTo(r.subscription), Checkpoint: r.Checkpoint, Upcast: r.Upcast, AcceptIncomplete: r.AcceptIncomplete,
		KeepRemoved: r.KeepRemoved, AcceptUnconverted: r.AcceptUnconverted,
	})
	if err != nil {
		return nil, err
	}
	return call.Recv, nil
}

// receive delivers the whole batches of one call. It returns nil if the caller's loop has ended.
func (r *changeReader) receive(ctx context.Context, call openCall[*reckonv1.ChangeBatch]) (err error) {
	defer call.cancel()
	var changes []Change
	for message := call.first; ; r.outage = (outage{}) {
		if time.Since(r.reportedAt) >= reportInterval {
			r.reportSaved(ctx)
		}
		if err := ctx.Err(); err != nil || !r.reportLack(message) {
			return err
		}
		if changes, err = appendChanges(changes, message.Changes); err != nil {
			return err
		}
		if message.Checkpoint != "" {
			if !r.deliver(ctx, ChangeBatch{changes, message.Checkpoint, message.NextPosition, message.CaughtUp}) {
				return nil
			}
			changes = nil
		}
		if message, err = call.receive(); err != nil {
			return err
		}
	}
}

// deliver returns whether the caller's loop continues. A program may end when it has caught up, so the store must first
// learn what is saved. After the first time, events wait for the next report: one for each batch would slow the reader.
func (r *changeReader) deliver(ctx context.Context, batch ChangeBatch) bool {
	for _, change := range batch.Changes {
		if _, isEvent := change.(Event); !isEvent || !r.hasCaughtUp {
			r.owesReport = true
		}
	}
	r.Checkpoint = batch.Checkpoint
	r.isCaughtUp = batch.CaughtUp
	r.hasCaughtUp = r.hasCaughtUp || batch.CaughtUp
	if batch.CaughtUp && r.owesReport {
		if !r.yield(ChangeBatch{batch.Changes, batch.Checkpoint, batch.NextPosition, false}, nil) {
			return false
		}
		r.reportSaved(ctx)
		r.owesReport = false
		batch.Changes = nil
	}
	return r.yield(batch, nil)
}

func (r *changeReader) reportSaved(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	answer, err := r.client.changes.Report(ctx, &reckonv1.ReportReaderRequest{
		Subscription: referTo(r.subscription), Reader: r.Name, Checkpoint: r.Checkpoint, CaughtUp: r.isCaughtUp,
	})
	if failure := asError(convertStatus(err)); failure != nil && failure.Reason != "" && !failure.Retryable() {
		warnThrottled("a reader cannot report its checkpoint", slog.String("subscription", r.subscription), "error", failure)
	}
	if answer.GetShared() {
		warnThrottled("a reader shares its subscription with another copy; give each copy its own", slog.String("subscription", r.subscription))
	}
	r.reportedAt = time.Now()
}

// reportLack returns whether the caller's loop continues.
func (r *changeReader) reportLack(message *reckonv1.ChangeBatch) bool {
	if message.Doubt && r.OnDoubt != nil {
		r.OnDoubt()
	}
	if message.Incomplete && r.OnIncomplete != nil {
		r.OnIncomplete()
	} else if message.Incomplete {
		warnThrottled("a subscription lacks removed events", slog.String("subscription", r.subscription))
	}
	return message.FilterFailures == nil || r.yield(ChangeBatch{}, &IncompleteError{FilterFailures: message.FilterFailures})
}

func appendChanges(changes []Change, items []*reckonv1.ChangeItem) ([]Change, error) {
	for _, item := range items {
		switch kind := item.Kind.(type) {
		case *reckonv1.ChangeItem_Event:
			changes = append(changes, receiveEvent(kind.Event))
		case *reckonv1.ChangeItem_Removal:
			changes = append(changes, Removal{kind.Removal.StreamId, kind.Removal.FirstVersion, kind.Removal.Deleted})
		case *reckonv1.ChangeItem_ErasedKeyId:
			changes = append(changes, Erasure{kind.ErasedKeyId})
		default:
			return nil, errors.New("the store sent a change of an unknown kind; upgrade this module")
		}
	}
	return changes, nil
}
