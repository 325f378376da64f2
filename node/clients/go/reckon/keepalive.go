package reckon

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"
)

// The framing of HTTP/2 (RFC 9113).
const (
	prefaceBytes     = 24
	frameHeaderBytes = 9
	typeHeaders      = 1
	typeContinuation = 9
	flagEndHeaders   = 4
	pingFrame        = "\x00\x00\x08\x06\x00\x00\x00\x00\x00reckon.1"
)

// keepingAlive wraps each connection in keptAlive, outside of its TLS.
type keepingAlive struct {
	credentials.TransportCredentials
}

func (k keepingAlive) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := k.TransportCredentials.ClientHandshake(ctx, authority, conn)
	if err != nil {
		return nil, nil, err
	}
	return &keptAlive{Conn: conn, payloadLeft: prefaceBytes}, info, nil
}

func (k keepingAlive) Clone() credentials.TransportCredentials { return k }

// keptAlive is a connection that fails when no bytes arrive. It sends its own pings, because grpc-go waits at least ten
// seconds before one. grpc-go ignores their answers.
type keptAlive struct {
	net.Conn
	// writing protects the other fields, which describe the sent bytes.
	writing     sync.Mutex
	header      []byte
	payloadLeft int
	// allowsPing is false before the first frame, and within a field block.
	allowsPing    bool
	unpingedBytes int
}

func (k *keptAlive) Read(buffer []byte) (int, error) {
	count, err := k.readWithin(buffer, keepAliveInterval)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		if count > 0 {
			return count, nil
		}
		go k.ping()
		return k.readWithin(buffer, keepAliveTimeout)
	}
	return count, err
}

func (k *keptAlive) readWithin(buffer []byte, timeout time.Duration) (int, error) {
	// It fails only for a closed connection, which Read reports.
	_ = k.SetReadDeadline(time.Now().Add(timeout))
	return k.Conn.Read(buffer)
}

// ping sends a ping now, or with the write that completes the current frame.
func (k *keptAlive) ping() {
	k.writing.Lock()
	k.unpingedBytes = pingDistanceBytes
	k.writing.Unlock()
	_, _ = k.Write(nil)
}

// Write adds pings to a long transfer. On a slow line, their answers show that the data arrives.
func (k *keptAlive) Write(bytes []byte) (int, error) {
	k.writing.Lock()
	defer k.writing.Unlock()
	sent := bytes
	for rest := bytes; ; {
		if k.unpingedBytes >= pingDistanceBytes && k.allowsPing && len(k.header) == 0 && k.payloadLeft == 0 {
			sent, k.unpingedBytes = slices.Concat(sent[:len(sent)-len(rest)], []byte(pingFrame), rest), 0
		}
		if len(rest) == 0 {
			break
		}
		count := k.step(rest)
		rest, k.unpingedBytes = rest[count:], k.unpingedBytes+count
	}
	if _, err := k.Conn.Write(sent); err != nil {
		return 0, err
	}
	return len(bytes), nil
}

// step passes the bytes that belong to the current header or payload, and returns their number.
func (k *keptAlive) step(bytes []byte) int {
	if count := min(len(bytes), k.payloadLeft); count > 0 {
		k.payloadLeft -= count
		return count
	}
	count := min(len(bytes), frameHeaderBytes-len(k.header))
	k.header = append(k.header, bytes[:count]...)
	if h := k.header; len(h) == frameHeaderBytes {
		k.payloadLeft = int(h[0])<<16 | int(h[1])<<8 | int(h[2])
		k.allowsPing = h[3] != typeHeaders && h[3] != typeContinuation || h[4]&flagEndHeaders != 0
		k.header = h[:0]
	}
	return count
}
