package main

import (
	"encoding/json"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"reckon.dev/reckon.git/node/clients/go/reckon"
	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

func checkAppends() {
	event := reckon.NewEvent{
		ID: "0190163d-8694-739b-aea5-966c26f8ad91", Type: "Placed", Tags: []string{"eu"}, ActorID: "ada",
		Data: map[string]any{"id": uint64(math.MaxUint64), "note": "<é>"}, Metadata: json.RawMessage(`{"n":9007199254740993}`),
		CausationID: "cause", CorrelationID: "flow", SchemaVersion: 2, OccurredAt: time.UnixMicro(7),
	}
	first := must(store.Append(ctx, "order", reckon.NoStream, event))
	equal(must(store.Append(ctx, "order", reckon.NoStream, event)).FirstPosition, first.FirstPosition)
	streams := reckonv1.NewStreamsClient(store.Conn())
	got := reckon.Event{Event: must(reckon.Call(ctx, store, streams.GetEvent, &reckonv1.GetEventRequest{EventId: event.ID})).Event}
	equal(string(got.Data), `{"id":18446744073709551615,"note":"<é>"}`)
	equal([]string{got.GetCausationId(), got.GetCorrelationId(), got.GetActorId()}, []string{"cause", "flow", "ada"})
	equal([]int64{int64(got.SchemaVersion), got.GetOccurredAtUs(), got.Time().UnixMicro()}, []int64{2, 7, int64(first.EpochUs)})
	var fields map[string]any
	is(errors.Join(got.Decode(&fields), got.DecodeMetadata(&fields)), nil)
	equal(fields, map[string]any{"id": json.Number("18446744073709551615"), "note": "<é>", "n": json.Number("9007199254740993")})

	tick := ticks(1)
	for _, guard := range []reckon.Guard{reckon.AtVersion(0), reckon.StreamExists, reckon.AnyVersion} {
		must(store.Append(ctx, "order", guard, tick...))
	}
	conflict := as[*reckon.WrongExpectedVersionError](failure(store.Append(ctx, "order", reckon.NoStream, tick...)))
	equal(conflict.Actual, 3)
	equal(as[*reckon.Error](conflict).Retryable(), false)
	is(failure(store.Append(ctx, "order", nil, tick...)), reckon.ErrInvalidField)
	is(failure(store.Append(ctx, "\xff", reckon.AnyVersion, tick...)), reckon.ErrInvalidField)
	unplaced := reckon.Condition{Query: reckon.Query{{Types: []string{"Placed"}, Tags: []string{"eu"}}}}
	equal(as[*reckon.AppendConditionFailedError](failure(store.Append(ctx, "other", unplaced, tick...))).Position, got.Position)

	both := []reckon.StreamAppend{
		{Stream: "other", Expect: reckon.NoStream, Events: tick},
		{Stream: "order", Expect: reckon.AtVersion(2), Events: tick},
	}
	is(failure(store.AppendMany(ctx, both, nil)), reckon.ErrWrongExpectedVersion)
	is(failure(versions(store.Read(ctx, "other", nil))), reckon.ErrStreamNotFound)
	both[1].Expect = reckon.AtVersion(3)
	equal(must(store.AppendMany(ctx, both, nil)).Streams[1].LastVersion, 4)

	// Above the default limit of gRPC.
	large := make([]byte, 5<<20)
	is(failure(store.Append(ctx, "order", reckon.AnyVersion, reckon.NewEvent{Type: "Large", Data: large})), reckon.ErrLimitExceeded)
	is(failure(store.LoadSnapshot(ctx, "order", nil)), reckon.ErrSnapshotNotFound)
	is(store.SaveSnapshot(ctx, "order", 4, large, nil), nil)
	equal(len(must(store.LoadSnapshot(ctx, "order", nil)).Data), len(large))
}

func checkReads() {
	must(store.Append(ctx, "ticks", reckon.NoStream, ticks(5)...))
	for options, want := range map[*reckon.ReadOptions][]uint64{
		nil:                                    numbers(5),
		{From: reckon.At(1), Limit: 2}:         {1, 2},
		{From: reckon.At(9)}:                   nil,
		{From: reckon.End}:                     nil,
		{From: reckon.AtTime(time.Unix(1, 0))}: numbers(5),
		{Backward: true}:                       {4, 3, 2, 1, 0},
		{Backward: true, From: reckon.At(9), Limit: 2}: {4, 3},
	} {
		equal(must(versions(store.Read(ctx, "ticks", options))), want)
	}
	for filter, want := range map[*reckon.Filter][]uint64{
		{Types: []string{"Placed"}}:                             {0},
		{Tags: []string{"eu"}}:                                  {0},
		{Tags: []string{"eu", "us"}}:                            nil,
		{StreamPrefix: "ticks", Expression: "event.data.n > 2"}: {3, 4},
	} {
		equal(must(versions(store.ReadAll(ctx, *filter, nil))), want)
	}
	found, err := versions(store.ReadAll(ctx, reckon.Filter{Expression: "event.data.n > 2"}, nil))
	equal(found, []uint64{3, 4})
	equal(as[*reckon.IncompleteError](err).FilterFailures.Events, 1)
}

// counter appends one event, and its state is the number of events.
var counter = reckon.Decider[int]{
	Evolve: func(count int, _ reckon.Event) (int, error) { return count + 1, nil },
	Decide: func(int) ([]reckon.NewEvent, error) { return []reckon.NewEvent{{Type: "Counted"}}, nil },
}

var counted = reckon.Query{{Types: []string{"Counted"}}}

func checkDecisions() {
	var deciders sync.WaitGroup
	states := make([]int, 5)
	for index := range states {
		deciders.Go(func() { states[index] = must(reckon.Decide(ctx, store, "counter", counter)).State })
	}
	deciders.Wait()
	equal(slices.Sorted(slices.Values(states)), []int{0, 1, 2, 3, 4})

	// Another writer appends between the read and the append, until there are eight events.
	overtaken := counter
	overtaken.Attempts = 2
	overtaken.Decide = func(count int) ([]reckon.NewEvent, error) {
		if count < 8 {
			must(reckon.Decide(ctx, store, "counter", counter))
		}
		return counter.Decide(count)
	}
	is(failure(reckon.Decide(ctx, store, "counter", overtaken)), reckon.ErrWrongExpectedVersion)
	equal(must(reckon.DecideByQuery(ctx, store, counted, "elsewhere", overtaken)).State, 8)

	idle := counter
	idle.Initial = func() int { return 100 }
	idle.Decide = func(int) ([]reckon.NewEvent, error) { return nil, nil }
	decision := must(reckon.Decide(ctx, store, "counter", idle))
	equal(decision.State, 108)
	equal(decision.Last.Version, 7)
	equal(decision.Appended, nil)
	idle.Decide = func(int) ([]reckon.NewEvent, error) { return ticks(1), errors.ErrUnsupported }
	is(failure(reckon.Decide(ctx, store, "counter", idle)), errors.ErrUnsupported)
}

func checkRemovals() {
	streams := reckonv1.NewStreamsClient(store.Conn())
	restoring, tolerant := counter, counter
	restoring.SnapshotSchemaVersion, tolerant.AllowRemoved = 1, true
	equal(must(reckon.Decide(ctx, store, "new", restoring)).State, 0)
	is(store.SaveSnapshot(ctx, "ticks", 1, 20, nil), nil)
	equal(must(reckon.Decide(ctx, store, "ticks", restoring)).State, 23)

	must(reckon.Call(ctx, store, streams.Truncate, &reckonv1.TruncateRequest{StreamId: "ticks", BeforeVersion: 3}))
	found, readErr := versions(store.Read(ctx, "ticks", nil))
	equal(found, []uint64{3, 4, 5})
	for _, err := range []error{
		readErr,
		failure(versions(store.Follow(ctx, &reckon.FollowOptions{Stream: "ticks", UntilCaughtUp: true}))),
		failure(reckon.Decide(ctx, store, "ticks", counter)),
		failure(reckon.Decide(ctx, store, "ticks", restoring)),
	} {
		equal(as[*reckon.IncompleteError](err).Removed.FirstVersion, 3)
	}
	is(store.SaveSnapshot(ctx, "ticks", 2, 30, nil), nil)
	is(store.SaveSnapshot(ctx, "ticks", 4, "other", &reckon.SaveSnapshotOptions{SchemaVersion: 2, Keep: 2}), nil)
	equal(must(reckon.Decide(ctx, store, "ticks", restoring)).State, 33)
	equal(must(reckon.DecideByQuery(ctx, store, counted, "elsewhere", counter)).State, 12)
	ticked := reckon.Query{{Types: []string{"Tick"}}}
	as[*reckon.IncompleteError](failure(reckon.DecideByQuery(ctx, store, ticked, "elsewhere", counter)))
	must(reckon.DecideByQuery(ctx, store, ticked, "elsewhere", tolerant))

	must(reckon.Call(ctx, store, streams.Delete, &reckonv1.DeleteRequest{StreamId: "ticks"}))
	equal(must(reckon.Decide(ctx, store, "ticks", restoring)).State, 0)
	equal(must(reckon.Decide(ctx, store, "ticks", restoring)).State, 1)
	equal(must(versions(store.Read(ctx, "ticks", nil))), []uint64{7, 8})
}
