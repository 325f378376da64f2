package reckon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"reflect"
	"slices"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// streamFold computes the state of a stream. It uses a snapshot only if that has the state that its events would give.
type streamFold[State any] struct {
	Decider[State]
	client   *Client
	stream   string
	decision *Decision[State]

	// The other fields describe the last read. end is 0 if the stream does not exist.
	end, events uint64
	isWhole     bool
	read        readRevisions
	revisions   revisions
}

// foldStart describes the state with which a read begins. The zero value is the initial state.
type foldStart struct {
	included     uint64
	revisions    revisions
	savedAtUs    uint64
	acceptsDoubt bool
}

// load folds from the latest snapshot or from the first event, and saves a snapshot if one is due.
func (f *streamFold[State]) load(ctx context.Context) error {
	snapshot, err := f.findSnapshot(ctx)
	if err != nil {
		return err
	}
	var unsavedEvents uint64
	if isBlank(snapshot.GetData()) {
		err = f.foldFrom(ctx, f.Decider, foldStart{})
		unsavedEvents = f.events
	} else {
		err = f.foldWith(ctx, snapshot)
		unsavedEvents = f.end - min(snapshot.Version+1, f.end)
	}
	// A snapshot of an incomplete history would hide the lack from later decisions.
	if err != nil || f.SnapshotEvery == 0 || !f.isWhole || f.read.hasChanged {
		return err
	}
	replacesIgnored := f.events > unsavedEvents && !slices.Contains(slices.Collect(maps.Values(f.revisions)), nil)
	if unsavedEvents >= uint64(f.SnapshotEvery) || replacesIgnored {
		// The decision does not need the snapshot.
		if err := f.save(ctx); err != nil && ctx.Err() == nil {
			f.warn("is not saved", err)
		}
	}
	return nil
}

func (f *streamFold[State]) findSnapshot(ctx context.Context) (Snapshot, error) {
	if f.SnapshotSchemaVersion == 0 && f.SnapshotEvery == 0 {
		return Snapshot{}, nil
	}
	schemaVersion := max(f.SnapshotSchemaVersion, 1)
	f.client.recent.states.set(stateKey{f.stream, schemaVersion}, reflect.TypeFor[State](), foldsRemembered)
	snapshot, err := f.client.findSnapshot(ctx, f.stream, &LoadSnapshotOptions{SchemaVersion: schemaVersion})
	if errors.Is(err, ErrSnapshotNotFound) || isAbsent(err) {
		return Snapshot{}, nil
	}
	return snapshot, err
}

func (f *streamFold[State]) foldWith(ctx context.Context, snapshot Snapshot) error {
	var record snapshotRecord
	if json.Unmarshal(snapshot.Metadata, &record) != nil {
		record = snapshotRecord{}
	}
	err := f.foldIfMatching(ctx, snapshot, record)
	mismatch, isMismatch := err.(mismatchError)
	if !isMismatch {
		return err
	}
	f.warn("is ignored", mismatch)
	if err = f.foldFrom(ctx, f.Decider, foldStart{}); !errors.As(err, new(*IncompleteError)) {
		return err
	}
	f.client.recent.add(foldKey{stream: f.stream, version: snapshot.Version}, record.Revisions.unknown())
	const advice = "Load it, convert its state, and save it again"
	return fmt.Errorf("%w. The snapshot at version %d is ignored: %s. %s", err, snapshot.Version, mismatch, advice)
}

func (f *streamFold[State]) foldIfMatching(ctx context.Context, snapshot Snapshot, record snapshotRecord) error {
	start := foldStart{included: snapshot.Version + 1, revisions: record.Revisions, savedAtUs: snapshot.SavedAtUs}
	if f.AcceptUnconverted {
		start.savedAtUs = math.MaxUint64
	}
	if record.isForeign() {
		start.revisions = unrecorded()
	}
	foldSnapshot := func() error {
		if err := record.check(reflect.TypeFor[State](), f.Upcast); err != nil {
			return err
		}
		// Decoding would merge the snapshot with the initial state.
		*f.decision = Decision[State]{Doubt: start.acceptsDoubt}
		if err := snapshot.Decode(&f.decision.State); err != nil {
			return mismatchError(err.Error())
		}
		return f.foldFrom(ctx, f.Decider, start)
	}
	var doubt error
	// A foreign snapshot may lack a part of its state, so a checked one replaces it if possible.
	if !record.isForeign() || f.SnapshotEvery == 0 {
		if doubt = foldSnapshot(); doubt == nil && record.Checked != nameChecked(reflect.TypeFor[State]()) {
			return f.verify(ctx, snapshot)
		} else if !errors.As(doubt, new(uncheckedError)) {
			return doubt
		}
	}
	err := f.foldWhole(ctx)
	if errors.As(err, new(*IncompleteError)) {
		start.acceptsDoubt = true
		return foldSnapshot()
	} else if err == nil && doubt != nil {
		f.warn("is ignored", doubt)
	}
	return err
}

// verify compares the result of an unchecked snapshot once with that of all events, if they exist.
func (f *streamFold[State]) verify(ctx context.Context, snapshot Snapshot) error {
	key := snapshotKey{f.stream, snapshot.Version, snapshot.SavedAtUs, reflect.TypeFor[State]()}
	result := f.client.recent.verified.get(key)
	if result == snapshotNotCompared {
		result = snapshotEqualsEvents
		continued := *f
		decision := *f.decision
		if err := f.foldWhole(ctx); errors.As(err, new(*IncompleteError)) {
			result = snapshotLacksEvents
		} else if err != nil || f.end != continued.end {
			return err
		} else if change := findChange(reflect.ValueOf(&f.decision.State), reflect.ValueOf(&decision.State)); change != "" {
			f.warn("is ignored", mismatchError("its events give another state: "+change))
			return nil
		}
		*f = continued
		*f.decision = decision
	}
	f.decision.Doubt = result == snapshotLacksEvents
	f.client.recent.verified.set(key, result, verifiedSnapshotsRemembered)
	return nil
}

// foldWhole refuses missing events, whatever the decision allows.
func (f *streamFold[State]) foldWhole(ctx context.Context) error {
	return f.foldFrom(ctx, Decider[State]{Initial: f.Initial, Evolve: f.Evolve, AcceptUnconverted: f.AcceptUnconverted}, foldStart{})
}

func (f *streamFold[State]) foldFrom(ctx context.Context, decider Decider[State], start foldStart) (err error) {
	if start.included == 0 {
		*f.decision = f.begin()
	}
	f.end = 0
	f.events = 0
	f.revisions = revisions{}
	f.read = readRevisions{upcast: f.Upcast, reported: map[string]*reckonv1.UpcastRevision{}}
	// The read begins with the last event of the snapshot, so that it reports a deletion since the loading.
	options := ReadOptions{From: At(max(start.included, 1) - 1), Upcast: f.Upcast, AcceptUnconverted: f.AcceptUnconverted}
	r := reading{stream: &f.stream, ReadOptions: options, revisions: &f.read}
	if f.Upcast {
		r.revisionsOf = slices.Sorted(maps.Keys(start.revisions))
	}
	checkOnce := func() error {
		if f.events > 0 || options.From.selectRemoved(r.header.removed).GetDeleted() {
			return nil
		}
		return f.adopt(start)
	}
	decider.Evolve = func(state State, event Event) (State, error) {
		if err := checkOnce(); err != nil {
			return state, err
		}
		f.events++
		f.read.include(f.revisions, event.EventType)
		return f.Evolve(state, event)
	}
	f.isWhole, err = decider.fold(f.decision, start.included, r.events(ctx, f.client))
	if r.header == nil && isAbsent(err) {
		*f.decision = f.begin()
		return nil
	} else if err != nil {
		return err
	}
	f.end = r.header.end
	return checkOnce()
}

// adopt compares the revisions of a snapshot with those of the read, and continues them.
func (f *streamFold[State]) adopt(start foldStart) error {
	err := f.read.compare(start.revisions, start.savedAtUs)
	if start.acceptsDoubt && errors.As(err, new(uncheckedError)) {
		f.warn("is used unchecked, because events are missing", err)
	} else if err != nil {
		return err
	}
	for eventType, saved := range start.revisions {
		f.revisions[eventType] = cmp.Or(f.read.get(eventType), saved)
	}
	return nil
}

func (f *streamFold[State]) save(ctx context.Context) error {
	request, change, err := f.client.encodeState(f.decision.State, reflect.ValueOf(&f.decision.State).Elem())
	switch {
	case change != "":
		return errors.New(change)
	case request.GetContentType() != "":
		return errors.New("the state is not JSON")
	case err != nil || isBlank(request.Data):
		return err
	}
	checked := nameChecked(reflect.TypeFor[State]())
	request.Metadata = snapshotRecord{Revisions: f.revisions, Upcast: &f.Upcast, Checked: checked}.encode()
	options := SaveSnapshotOptions{SchemaVersion: f.SnapshotSchemaVersion, Keep: snapshotsKept}
	return f.client.sendSnapshot(ctx, f.stream, f.end-1, request, options)
}

func (f *streamFold[State]) warn(problem string, cause error) {
	warnThrottled("a snapshot "+problem, slog.String("stream", f.stream), "error", cause)
}
