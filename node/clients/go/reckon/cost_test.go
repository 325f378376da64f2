package reckon

import (
	"bytes"
	"context"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// pingCounter counts the sent pings, except those of keptAlive.
type pingCounter struct {
	net.Conn
	pings *atomic.Int64
}

func (p pingCounter) Write(sent []byte) (int, error) {
	p.pings.Add(int64(bytes.Count(sent, []byte(pingFrame[:frameHeaderBytes])) - bytes.Count(sent, []byte(pingFrame))))
	return p.Conn.Write(sent)
}

func TestAnswersCauseNoPings(t *testing.T) {
	var pings atomic.Int64
	steps := slices.Repeat([]step{exchange[any, reckonv1.LoadSnapshotResponse](t, nil, "snapshot {}")}, 20)
	client := must(Connect("reckon://"+serve(t, steps)+"?timeout=5m", grpc.WithContextDialer(
		func(_ context.Context, address string) (net.Conn, error) {
			conn, err := net.Dial("tcp", address)
			return pingCounter{conn, &pings}, err
		})))
	defer client.Close()
	for range 3 {
		must(client.LoadSnapshot(t.Context(), "s", nil))
	}
	equal(t, pings.Load(), 0)
}

func TestReadDeliversWithoutAllocations(t *testing.T) {
	r := reading{stream: new("s"), header: &readMessage{end: 1000}, yield: func(Event, error) bool { return true }}
	event := &reckonv1.Event{}
	equal(t, testing.AllocsPerRun(100, func() {
		r.deliver(event)
		event.Version++
	}), 0)
}

func TestTokenIsReadAfterChangeOrAge(t *testing.T) {
	t.Chdir(t.TempDir())
	files := &fileCredentials{tokenFile: "token"}
	for _, step := range []struct {
		written         string
		modifiedS, nowS int64
		want            string
	}{{"a", 1, 10, "a"}, {"b", 1, 10, "a"}, {"c", 2, 10, "c"}, {"d", 2, 11, "d"}, {"e", 11, 11, "e"}, {"f", 11, 11, "f"}} {
		equal(t, os.WriteFile("token", []byte(step.written), 0o600), nil)
		equal(t, os.Chtimes("token", time.Time{}, time.Unix(step.modifiedS, 0)), nil)
		equal(t, must(files.loadHeaders(time.Unix(step.nowS, 0)))["authorization"], "Bearer "+step.want)
	}
}
