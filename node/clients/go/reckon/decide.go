package reckon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// Decider computes a state from events, and new events from that state. Its functions run again after a conflict, so
// they should have no side effects. An error of theirs ends the call, and is returned unchanged.
type Decider[State any] struct {
	// Initial returns a new state without events. Nil: the zero value.
	Initial func() State
	// Evolve returns the state after an event.
	Evolve func(State, Event) (State, error)
	// Decide returns the events to append, or none.
	Decide func(State) ([]NewEvent, error)

	// Attempts limits how often Decide runs. Default: 10.
	Attempts uint
	// SnapshotSchemaVersion makes [Decide] begin with the latest snapshot of this schema version, which is 1 for a
	// snapshot that was saved without one. 0: snapshots are not used. It is the version of the fold: raise it when
	// State, Initial or Evolve changes.
	SnapshotSchemaVersion uint32
	// Upcast converts each event to the current schema version of its type. A failed upcast is an error.
	Upcast bool
	// AcceptUnconverted also folds events that do not reach the current version, and saves no snapshot of them.
	AcceptUnconverted bool
	// AllowIncomplete sets both AllowRemoved and AllowErased.
	AllowIncomplete bool
	// AllowRemoved decides although events are removed.
	AllowRemoved bool
	// AllowErased decides although the data of events is erased.
	AllowErased bool
	// RefuseDoubt makes [DecideByQuery] fail in spite of AllowRemoved if the store cannot tell whether a removed event
	// matched.
	RefuseDoubt bool
	// SnapshotEvery makes [Decide] save a snapshot when it has folded this many events, if its JSON restores the same
	// state. SnapshotSchemaVersion is then 1 by default.
	SnapshotEvery uint
}

// Decision is the result of [Decide] and [DecideByQuery].
type Decision[State any] struct {
	// State is the state on which the decision was based, without the new events.
	State State
	// Last is the last event that Evolve received, or nil. Its version is that for a snapshot of State.
	Last *Event
	// Appended is nil if the decision had no events.
	Appended *Appended
	// Doubt is true if the store could not tell whether a removed event matched the query, or if State continues a
	// snapshot that could not be checked, because its events are missing.
	Doubt bool
}

// Decide reads a stream, decides, and appends with the version that it has read. After a conflict it begins again.
// It returns an [IncompleteError] if events that no snapshot includes are removed or erased. A deleted stream begins
// with the initial state, as it meets [NoStream].
func Decide[State any](ctx context.Context, c *Client, stream string, decider Decider[State]) (Decision[State], error) {
	f := streamFold[State]{Decider: decider, client: c, stream: stream}
	decision, events, err := decider.run(ctx, c, stream, func(decision *Decision[State]) (Guard, error) {
		f.decision = decision
		err := f.load(ctx)
		for err == nil && f.read.hasChanged {
			err = f.load(ctx)
		}
		if err != nil || f.end == 0 {
			return NoStream, err
		}
		c.recent.addDecision(foldKey{stream: stream, version: f.end - 1}, f.revisions, f.isWhole)
		return AtVersion(f.end - 1), nil
	})
	for _, appended := range decision.Appended.GetStreams() {
		for _, event := range events {
			f.read.include(f.revisions, event.Type)
		}
		key := foldKey{stream: stream, version: appended.LastVersion, isAppended: true}
		c.recent.addDecision(key, f.revisions, f.isWhole)
	}
	return decision, err
}

// DecideByQuery is [Decide] for the events of all streams that match a query. It appends to stream, on the condition
// that no further event matches.
func DecideByQuery[State any](
	ctx context.Context, c *Client, query Query, stream string, decider Decider[State],
) (Decision[State], error) {
	if len(query) == 0 {
		return Decision[State]{}, invalidField("query", "is empty, but needs at least one item")
	}
	if version := decider.SnapshotSchemaVersion; version != 0 {
		return Decision[State]{}, invalidField("SnapshotSchemaVersion", "is %d, but a query has no snapshots", version)
	}
	if every := decider.SnapshotEvery; every != 0 {
		return Decision[State]{}, invalidField("SnapshotEvery", "is %d, but a query has no snapshots", every)
	}
	decision, _, err := decider.run(ctx, c, stream, func(decision *Decision[State]) (Guard, error) {
		*decision = decider.begin()
		condition := Condition{Query: query}
		options := &ReadOptions{Upcast: decider.Upcast, OnOpen: func(next uint64) { condition.FromPosition = next }}
		options.AcceptUnconverted = decider.AcceptUnconverted
		options.OnDoubt = func() { decision.Doubt = true }
		_, err := decider.fold(decision, 0, c.ReadAll(ctx, Filter{Query: query}, options))
		if err != nil || !decision.Doubt {
			return condition, err
		}
		doubt := &IncompleteError{Removed: &reckonv1.RemovedEvents{}}
		if decider.RefuseDoubt {
			err = doubt
		} else if !decider.AllowRemoved && !decider.AllowIncomplete {
			err = refuseIncomplete(doubt, "AllowRemoved")
		}
		return condition, err
	})
	return decision, err
}

// run also returns the events of the last attempt.
func (d Decider[State]) run(
	ctx context.Context, c *Client, stream string, load func(*Decision[State]) (Guard, error),
) (decision Decision[State], events []NewEvent, _ error) {
	if d.Evolve == nil || d.Decide == nil {
		return decision, nil, invalidField("decider", "needs both Evolve and Decide")
	}
	for attempts := 1; ; attempts++ {
		guard, err := load(&decision)
		if err != nil {
			return decision, events, err
		}
		events, err = d.Decide(decision.State)
		if err != nil || len(events) == 0 {
			return decision, events, err
		}
		decision.Appended, err = c.Append(ctx, stream, guard, events...)
		if !errors.Is(err, ErrWrongExpectedVersion) && !errors.Is(err, ErrAppendConditionFailed) {
			return decision, events, err
		}
		if uint(attempts) >= cmp.Or(d.Attempts, decideAttemptsDefault) {
			return decision, events, fmt.Errorf("gave up after %d conflicts: %w", attempts, err)
		}
		if err := sleep(ctx, randomBackoff(attempts)); err != nil {
			return decision, events, err
		}
	}
}

func (d Decider[State]) begin() (decision Decision[State]) {
	if d.Initial != nil {
		decision.State = d.Initial()
	}
	return decision
}

func isAbsent(err error) bool {
	return errors.Is(err, ErrStreamNotFound) || errors.Is(err, ErrStreamDeleted)
}

// fold applies events to a state that already includes a number of versions.
func (d Decider[State]) fold(
	decision *Decision[State], included uint64, events iter.Seq2[Event, error],
) (isWhole bool, _ error) {
	isWhole = true
	for event, err := range events {
		var lack *IncompleteError
		switch {
		case errors.As(err, &lack) && lack.Removed.GetDeleted():
			*decision = d.begin()
		case lack != nil:
			isIncluded := included > 0 && lack.Removed.GetFirstVersion() == included
			if !isIncluded && !d.AllowRemoved && !d.AllowIncomplete {
				return false, refuseIncomplete(lack, "AllowRemoved")
			}
			isWhole = isWhole && isIncluded
		case err != nil:
			return false, err
		case event.Version < included:
		case event.Erased && !d.AllowErased && !d.AllowIncomplete:
			return false, refuseIncomplete(&IncompleteError{Erased: event.Event}, "AllowErased")
		case event.UpcastError != "" && !d.AcceptUnconverted:
			return false, fmt.Errorf("cannot upcast version %d of %q: %s", event.Version, event.StreamId, event.UpcastError)
		default:
			if decision.State, err = d.Evolve(decision.State, event); err != nil {
				return false, err
			}
			decision.Last, isWhole = &event, isWhole && !event.Erased && event.UpcastError == ""
		}
	}
	return isWhole, nil
}

func refuseIncomplete(lack *IncompleteError, option string) error {
	return fmt.Errorf("%w; set Decider.%s if the decision does not depend on these events", lack, option)
}
