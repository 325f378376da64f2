package reckon

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// serveAppends starts a node that answers with its number as the position, and names a leader.
func serveAppends(t *testing.T, number int, leader string) string {
	return serve(t, slices.Repeat([]step{func(call grpc.ServerStream) error {
		equal(t, call.SetHeader(metadata.Pairs(leaderHeader, leader)), nil)
		return call.SendMsg(parse[reckonv1.AppendResponse](fmt.Sprint("first_position: ", number)))
	}}, 100_000))
}

func findServingNode(t *testing.T, client *Client) uint64 {
	return must(client.Append(t.Context(), "s", AnyVersion, NewEvent{Type: "T"})).FirstPosition
}

func TestClientMovesToLeaderUntilItFails(t *testing.T) {
	probed := exchange[any, reckonv1.CheckExpressionResponse](t, nil, "")
	steps := []step{probed, exchange[any, reckonv1.AppendResponse](t, nil, "first_position: 3")}
	// An attempt that began during the move does not leave the node, so the leader can get another one.
	leader := serve(t, append(steps, slices.Repeat([]step{fail(errBroken)}, 10)...))
	client := connect(t, serveAppends(t, 1, leader)+","+serveAppends(t, 2, leader)+","+leader+"?timeout=5m")
	for findServingNode(t, client) != 3 {
	}
	equal(t, findServingNode(t, client) != 3, true)
}

func TestLeaderOutsideTheURLIsIgnored(t *testing.T) {
	client := connect(t, serveAppends(t, 1, serve(t, nil))+","+serve(t, nil)+"?timeout=5m")
	findServingNode(t, client)
	equal(t, client.leaderProbedAt.IsZero(), true)
}

func TestFailedProbeKeepsTheNode(t *testing.T) {
	client := connect(t, serveAppends(t, 1, "")+","+serve(t, nil)+"?timeout=5m")
	findServingNode(t, client)
	client.moveIfReachable(1, 0)
	equal(t, findServingNode(t, client), 1)
}
