package reckon

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

func TestSilentConnectionIsPingedBetweenFramesAndFails(t *testing.T) {
	greeting := strings.Repeat("P", prefaceBytes) + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	all := greeting + "\x00\x00\x01\x01\x00\x00\x00\x00\x01a" + "\x00\x00\x01\x09\x04\x00\x00\x00\x01b"
	for cut := range len(all) {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			go func() {
				defer near.Close()
				conn := &keptAlive{Conn: near, payloadLeft: prefaceBytes}
				must(io.WriteString(conn, all[:cut]))
				_, err := conn.Read(make([]byte, 1))
				equal(t, errors.Is(err, os.ErrDeadlineExceeded), true)
				must(io.WriteString(conn, all[cut:]))
			}()
			border := len(all)
			if cut <= len(greeting) {
				border = len(greeting)
			}
			equal(t, string(must(io.ReadAll(far))), all[:border]+pingFrame+all[border:])
		})
	}
}

func TestHangingHandshakeIsLeftForANewConnection(t *testing.T) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	answer := exchange[any, reckonv1.LoadSnapshotResponse](t, nil, "snapshot {version: 7}")
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, call grpc.ServerStream) error { return answer(call) }))
	defer server.Stop()
	go func() {
		defer must(listener.Accept()).Close()
		server.Serve(listener)
	}()
	client := connect(t, listener.Addr().String()+"?timeout=1m")
	client.attemptTimeout = 100 * time.Millisecond
	equal(t, must(client.LoadSnapshot(t.Context(), "s", nil)).Version, 7)
	equal(t, client.turn.Load() > 0, true)
}
