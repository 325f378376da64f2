// The load of node/bench/overload. Its arguments are the address, the kind of readers, their number, the bytes of an event,
// and the file with the descriptors of the KurrentDB protocol.
package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	pb "reckon.dev/reckon.git/node/clients/go/reckonv1"
)

const (
	stream      = "history"
	connections = 50
	anyVersion  = -2
	// The events of the stream take turns in these fields, so that a fold has a state of as many events.
	fields = 6
	// A reader pauses after a failed call, and a slow one for each large event or for ten small ones.
	pause       = 200 * time.Millisecond
	cancelAfter = time.Second
	timeAlone   = 3 * time.Second
	timeMin     = 10 * time.Second
	timeMax     = 10 * time.Minute
	windowBytes = 64 << 10
)

var (
	readers    = must(strconv.Atoi(os.Args[3]))
	eventBytes = must(strconv.Atoi(os.Args[4]))
	// A slow reader needs these, and the stream has ten times as many.
	wanted       = max(2, min(500, 2_000_000/eventBytes))
	timePerEvent = min(pause, timeMin/time.Duration(wanted))
	resumed      atomic.Int64
)

// readSlowly returns whether the reader has got its events. Like the packages, it continues after a refusal.
func readSlowly(ctx context.Context, it reader, read call) bool {
	for it.received < wanted && ctx.Err() == nil {
		once, cancel := context.WithCancel(ctx)
		err := read(once, it, func(events int) bool {
			time.Sleep(timePerEvent * time.Duration(min(events, wanted-it.received)))
			it.received += events
			return it.received < wanted
		})
		cancel()
		switch status.Code(err) {
		case codes.OK:
		case codes.Unavailable, codes.ResourceExhausted, codes.DeadlineExceeded:
			resumed.Add(1)
			time.Sleep(pause)
		default:
			fmt.Fprintln(os.Stderr, "reader", it.number, err)
			return false
		}
	}
	return it.received >= wanted
}

func stall(ctx context.Context, it reader, read call) {
	_ = read(ctx, it, func(int) bool { <-ctx.Done(); return false })
}

func cancelAgainAndAgain(ctx context.Context, it reader, read call) {
	for ctx.Err() == nil {
		once, cancel := context.WithTimeout(ctx, cancelAfter)
		stall(once, it, read)
		cancel()
		time.Sleep(10 * cancelAfter)
	}
}

// write returns the appends per second until the end of the context.
func write(ctx context.Context, conn *grpc.ClientConn) float64 {
	start := time.Now()
	appends := 0
	for ; ctx.Err() == nil; appends++ {
		appendEvents(conn, "writer", &pb.NewEvent{EventType: "T", Data: object(0, 200)})
	}
	return float64(appends) / time.Since(start).Seconds()
}

func appendEvents(conn *grpc.ClientConn, name string, events ...*pb.NewEvent) {
	expectation := &pb.Expectation{Kind: &pb.Expectation_Version{Version: anyVersion}}
	request := &pb.AppendRequest{Appends: []*pb.StreamAppend{{StreamId: name, Expectation: expectation, Events: events}}}
	must(pb.NewStreamsClient(conn).Append(context.Background(), request))
}

// fill writes what the readers read, and seals it.
func fill(conn *grpc.ClientConn, kindOf func(int) string) {
	ctx := context.Background()
	for part := range 10 {
		events := make([]*pb.NewEvent, wanted)
		for i := range events {
			version := part*wanted + i
			events[i] = &pb.NewEvent{EventId: new(eventID(version)), EventType: "T", Data: object(version%fields, eventBytes)}
		}
		appendEvents(conn, stream, events...)
	}
	for number := range 10 * wanted {
		appendEvents(conn, "watched-"+strconv.Itoa(number), &pb.NewEvent{EventType: "T"})
	}
	appendLinks(conn, 10*wanted)
	must(pb.NewSnapshotsClient(conn).Save(ctx, &pb.SaveSnapshotRequest{StreamId: stream, Data: object(0, 8*eventBytes)}))
	for number := range readers {
		if prepare := preparations[kindOf(number)]; prepare != nil {
			prepare(reader{conn: conn, number: number})
		}
	}
	must(pb.NewClusterClient(conn).Checkpoint(ctx, &pb.CheckpointRequest{Wait: true}))
}

func main() {
	kinds := slices.Sorted(maps.Keys(calls))
	kindOf := func(number int) string {
		if os.Args[2] == "all" {
			return kinds[number/3%len(kinds)]
		}
		return os.Args[2]
	}
	own := dial()
	fill(own, kindOf)
	alone, stopAlone := context.WithTimeout(context.Background(), timeAlone)
	defer stopAlone()
	rateAlone := write(alone, own)

	ctx, stop := context.WithTimeout(context.Background(), timeMax)
	conns := make([]*grpc.ClientConn, connections)
	for i := range conns {
		conns[i] = dial()
	}
	frozen := make([]*grpc.ClientConn, connections/10)
	for i := range frozen {
		frozen[i] = dialFrozen()
	}
	var slow sync.WaitGroup
	slow.Go(func() { time.Sleep(timeMin) })
	var finished atomic.Int64
	start := time.Now()
	for number := range readers {
		it := reader{conn: conns[number%connections], number: number}
		read := calls[kindOf(number)]
		switch number % 3 {
		case 0:
			slow.Go(func() {
				if readSlowly(ctx, it, read) {
					finished.Add(1)
				}
			})
		case 1:
			if number%2 == 0 {
				it.conn = frozen[number/6%len(frozen)]
			}
			go stall(ctx, it, read)
		default:
			go cancelAgainAndAgain(ctx, it, read)
		}
	}
	go func() { slow.Wait(); stop() }()
	rate := write(ctx, own)
	report := map[string]any{
		"slow": (readers + 2) / 3, "finished": finished.Load(), "resumed": resumed.Load(),
		"seconds": time.Since(start).Seconds(), "writer": rate / rateAlone,
	}
	must(os.Stdout.Write(must(json.Marshal(report))))
}

// dial opens a connection whose calls receive little more than their readers ask for.
func dial() *grpc.ClientConn {
	return must(grpc.NewClient(os.Args[1], grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(windowBytes), grpc.WithStaticConnWindowSize(16<<20),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(16<<20))))
}

// dialFrozen opens the connection of a process that has large windows, and is paused after the first answers.
func dialFrozen() *grpc.ClientConn {
	connect := func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		return &freezingConn{Conn: conn}, err
	}
	return must(grpc.NewClient(os.Args[1], grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(16<<20), grpc.WithStaticConnWindowSize(1<<30), grpc.WithContextDialer(connect)))
}

type freezingConn struct {
	net.Conn
	received int
}

func (conn *freezingConn) Read(buffer []byte) (int, error) {
	if conn.received > windowBytes {
		select {}
	}
	bytes, err := conn.Conn.Read(buffer)
	conn.received += bytes
	return bytes, err
}

// object returns JSON with one field of random text.
func object(field, bytes int) []byte {
	noise := must(io.ReadAll(io.LimitReader(rand.Reader, int64(bytes-12)/4*3)))
	return fmt.Appendf(nil, `{"f%d":"%s"}`, field, base64.StdEncoding.EncodeToString(noise))
}

func eventID(version int) string { return fmt.Sprintf("00000000-0000-4000-8000-%012d", version) }

func must[T any](value T, err error) T {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	return value
}
