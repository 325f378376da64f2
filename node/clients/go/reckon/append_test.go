package reckon

import (
	"context"
	"errors"
	"math"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

func TestLostAnswerMakesTheOutcomeUnknown(t *testing.T) {
	denied := fail(refuse(codes.PermissionDenied, ErrInsufficientPermissions, nil))
	conflict := func(expected string) step {
		return fail(refuse(codes.FailedPrecondition, ErrWrongExpectedVersion, map[string]string{"expected": expected, "actual": "3"}))
	}
	for name, test := range map[string]struct {
		steps     []step
		isUnknown bool
	}{
		"denied":                    {[]step{denied}, false},
		"overloaded, then denied":   {[]step{fail(refuse(codes.ResourceExhausted, "DISK_FULL", nil)), denied}, false},
		"lost, then denied":         {[]step{fail(errBroken), denied}, true},
		"lost, version passed":      {[]step{fail(errBroken), conflict("2")}, false},
		"lost, version not reached": {[]step{fail(errBroken), conflict("4")}, true},
		"lost, stream absent":       {[]step{fail(errBroken), conflict("stream_exists")}, true},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := scripted(t, test.steps...).Append(t.Context(), "s", AnyVersion, NewEvent{Type: "T"})
			equal(t, errors.As(err, new(*OutcomeUnknownError)), test.isUnknown)
			equal(t, errors.As(err, new(*Error)), !test.isUnknown)
		})
	}
}

func TestRetriesAndCancellationKeepTheIDs(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ids := make(chan string, 2)
	record := func(call grpc.ServerStream) error {
		request := &reckonv1.AppendRequest{}
		if ids <- must(request, call.RecvMsg(request)).Appends[0].Events[0].GetEventId(); len(ids) == 2 {
			cancel()
		}
		return errBroken
	}
	client := scripted(t, record, record)
	_, err := client.Append(ctx, "s", AnyVersion, NewEvent{Type: "T"})
	var unknown *OutcomeUnknownError
	if !errors.As(err, &unknown) || !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	id := unknown.Appends[0].Events[0].ID
	equal(t, []any{len(id), <-ids, <-ids}, []any{36, id, id})
}

func TestAppendWithoutConnectionCertainlyFails(t *testing.T) {
	// The node has no TLS.
	client := connect(t, serve(t, nil)+"?server_name=store.test&timeout=100ms")
	_, err := client.Append(t.Context(), "s", AnyVersion, NewEvent{Type: "T"})
	equal(t, errors.As(err, new(*OutcomeUnknownError)), false)
	equal(t, asError(err).Retryable(), true)
}

func TestHugeVersionKeepsTheCheck(t *testing.T) {
	equal(t, AtVersion(math.MaxUint64-1).message.GetVersion(), math.MaxInt64)
}

var counter = Decider[int]{
	Evolve: func(count int, _ Event) (int, error) { return count + 1, nil },
	Decide: func(int) ([]NewEvent, error) { return nil, nil },
}

func TestDecideUsesOnlyCompleteHistories(t *testing.T) {
	decider := counter
	decider.SnapshotSchemaVersion = 1
	snapshot := exchange[any, reckonv1.LoadSnapshotResponse](t, nil,
		`snapshot {data: "1" metadata: '{"reckon.revisions":{},"reckon.checked":"go int"}'}`)
	for name, history := range map[string]step{
		"erased":                    read(t, nil, "header {last_version: 1}", batch(0), "events {events {version: 1 erased: true}}"),
		"truncated during the read": read(t, nil, "header {last_version: 2}", batch(0, 2)),
	} {
		if _, err := Decide(t.Context(), scripted(t, snapshot, history), "s", decider); !errors.As(err, new(*IncompleteError)) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	// The stream is deleted and opened again after the snapshot was loaded.
	reopened := read(t, nil, "header {first_version: 1 last_version: 1 removed {first_version: 1 deleted: true}}", batch(1))
	equal(t, must(Decide(t.Context(), scripted(t, snapshot, reopened), "s", decider)).State, 1)
}
