package reckon

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// describeChanges reads from a node that fails each report.
func describeChanges(t *testing.T, steps ...step) (text string, last error) {
	failReports := func(server any, call grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		if info.FullMethod == reckonv1.Changes_Report_FullMethodName {
			return errBroken
		}
		return next(server, call)
	}
	client := connect(t, serve(t, steps, grpc.StreamInterceptor(failReports))+"?timeout=5m")
	for batch, err := range client.Changes(t.Context(), "s", nil) {
		if last = err; err == nil {
			text += fmt.Sprint(batch.Checkpoint, batch.Changes)
		}
	}
	return text, last
}

func TestBrokenCallDiscardsTheUnfinishedBatch(t *testing.T) {
	follow := exchange[reckonv1.FollowChangesRequest, reckonv1.ChangeBatch]
	const first, part = `checkpoint: "a"`, `changes {erased_key_id: "1"}`
	text, err := describeChanges(t,
		follow(t, errBroken, `> subscription {name: "s"}`, first, part),
		follow(t, nil, `> subscription {name: "s"} checkpoint: "a"`, first, part, "",
			`changes {erased_key_id: "2"} checkpoint: "b"`, `changes {} checkpoint: "c"`),
	)
	equal(t, text, "a[]a[]b[{1} {2}]")
	equal(t, strings.Contains(err.Error(), "unknown kind"), true)
}

func TestErasureIsSavedBeforeCaughtUp(t *testing.T) {
	follow := exchange[reckonv1.FollowChangesRequest, reckonv1.ChangeBatch]
	text, _ := describeChanges(t, follow(t, nil, `> subscription {name: "s"}`,
		`changes {erased_key_id: "1"} checkpoint: "a" caught_up: true`, `checkpoint: "b" caught_up: true`, `changes {}`))
	equal(t, text, "a[{1}]a[]b[]")
}

func TestOnlyLaterEventsWaitForTheirReport(t *testing.T) {
	follow := exchange[reckonv1.FollowChangesRequest, reckonv1.ChangeBatch]
	text, _ := describeChanges(t, follow(t, nil, `> subscription {name: "s"}`,
		`changes {event {version: 1}} checkpoint: "A" caught_up: true`, `changes {event {version: 1}} checkpoint: "B" caught_up: true`,
		`changes {removal {}} checkpoint: "C" caught_up: true`, `changes {}`))
	for emptyBatch, expected := range map[string]bool{"A[]": true, "B[]": false, "C[]": true} {
		equal(t, strings.Contains(text, emptyBatch), expected)
	}
}

func TestRefusalsOfChangesNameTheirCause(t *testing.T) {
	_, err := describeChanges(t)
	equal(t, strings.Contains(err.Error(), "0.2.4"), true)
	_, err = describeChanges(t, fail(refuse(codes.DataLoss, "HISTORY_CHANGED", nil)))
	equal(t, errors.Is(err, ErrHistoryChanged), true)
	_, err = describeChanges(t, fail(refuse(codes.FailedPrecondition, ErrEventsMissing, map[string]string{"position": "7"})))
	lack, _ := errors.AsType[*IncompleteError](err)
	equal(t, lack.Removed.GetPosition(), 7)
}
