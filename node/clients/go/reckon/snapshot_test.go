package reckon

import (
	"errors"
	"testing"

	"google.golang.org/grpc"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

func TestLossySaveDeletesNoOtherSnapshot(t *testing.T) {
	type state struct {
		Seats int
		Taken int `json:"-"`
	}
	for saved, keep := range map[state]uint32{{Seats: 2}: 1, {Seats: 2, Taken: 1}: 0} {
		client := scripted(t, func(call grpc.ServerStream) error {
			var request reckonv1.SaveSnapshotRequest
			equal(t, call.RecvMsg(&request), nil)
			equal(t, request.GetKeep(), keep)
			return call.SendMsg(&reckonv1.SaveSnapshotResponse{})
		})
		if keep == 0 {
			equal(t, errors.Is(client.SaveSnapshot(t.Context(), "s", 0, saved, nil), ErrInvalidField), true)
		}
		options := &SaveSnapshotOptions{Keep: 1, AcceptIncomplete: keep == 0}
		equal(t, client.SaveSnapshot(t.Context(), "s", 0, saved, options), nil)
	}
}
