// The load of node/bench/overload. Its arguments are the address, the kind of readers, their number, and the bytes of an event.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os"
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
	// A slow reader pauses after each message, and any reader after a failed call.
	pause       = 200 * time.Millisecond
	cancelAfter = time.Second
	timeMax     = 10 * time.Minute
	windowBytes = 64 << 10
)

var (
	readers    = must(strconv.Atoi(os.Args[3]))
	eventBytes = must(strconv.Atoi(os.Args[4]))
	// A slow reader needs these, and the stream has ten times as many.
	wanted  = uint64(max(2, min(500, 2_000_000/eventBytes)))
	resumed atomic.Int64
)

// A call passes the number of events in each message to next, until that returns false.
type call func(ctx context.Context, conn *grpc.ClientConn, reader int, from uint64, next func(int) bool) error

var kinds = []string{"follow", "read", "consume", "snapshot"}

var calls = map[string]call{
	"follow": func(ctx context.Context, conn *grpc.ClientConn, _ int, from uint64, next func(int) bool) error {
		request := &pb.FollowRequest{Selector: selector(), StartFrom: at(from)}
		answers, err := pb.NewSubscriptionsClient(conn).Follow(ctx, request)
		return receive(answers, err, func(it *pb.FollowResponse) bool { return next(len(it.GetEvents().GetEvents())) })
	},
	"read": func(ctx context.Context, conn *grpc.ClientConn, _ int, from uint64, next func(int) bool) error {
		answers, err := pb.NewStreamsClient(conn).Read(ctx, &pb.ReadRequest{StreamId: stream, StartFrom: at(from)})
		return receive(answers, err, func(it *pb.ReadResponse) bool { return next(len(it.GetEvents().GetEvents())) })
	},
	"consume": consume,
	"snapshot": func(ctx context.Context, conn *grpc.ClientConn, _ int, _ uint64, next func(int) bool) error {
		// As a stream, so that it can stall.
		method := pb.Snapshots_Load_FullMethodName
		answers, err := conn.NewStream(ctx, &grpc.StreamDesc{}, method)
		if err != nil {
			return err
		}
		// RecvMsg has the cause of a failure.
		_ = answers.SendMsg(&pb.LoadSnapshotRequest{StreamId: stream})
		next(0)
		if err = answers.RecvMsg(&pb.LoadSnapshotResponse{}); err == nil {
			next(int(wanted))
		}
		return err
	},
}

func consume(ctx context.Context, conn *grpc.ClientConn, reader int, _ uint64, next func(int) bool) error {
	answers, err := pb.NewSubscriptionsClient(conn).Consume(ctx)
	if err != nil {
		return err
	}
	name := &pb.SubscriptionRef{Kind: &pb.SubscriptionRef_Name{Name: subscription(reader)}}
	open := &pb.OpenConsumer{Subscription: name, KeyWindow: 1000}
	// Recv has the cause of a failure.
	_ = answers.Send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Open{Open: open}})
	return receive(answers, nil, func(it *pb.ConsumeResponse) bool {
		deliveries := it.GetDeliveries().GetDeliveries()
		goesOn := next(len(deliveries))
		if len(deliveries) > 0 {
			settle := &pb.Settle{AckUpto: deliveries[len(deliveries)-1].Id}
			_ = answers.Send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Settle{Settle: settle}})
		}
		return goesOn
	})
}

func receive[T any](answers interface{ Recv() (*T, error) }, err error, next func(*T) bool) error {
	for err == nil {
		var answer *T
		if answer, err = answers.Recv(); err == nil && !next(answer) {
			return nil
		}
	}
	return err
}

// readSlowly returns whether the reader has got its events. Like the packages, it continues after a refusal.
func readSlowly(ctx context.Context, conn *grpc.ClientConn, reader int, read call) bool {
	var received uint64
	for received < wanted && ctx.Err() == nil {
		once, cancel := context.WithCancel(ctx)
		err := read(once, conn, reader, received, func(events int) bool {
			received += uint64(events)
			time.Sleep(pause)
			return received < wanted
		})
		cancel()
		switch status.Code(err) {
		case codes.OK:
		case codes.Unavailable, codes.ResourceExhausted, codes.DeadlineExceeded:
			resumed.Add(1)
			time.Sleep(pause)
		default:
			fmt.Fprintln(os.Stderr, "reader", reader, err)
			return false
		}
	}
	return received >= wanted
}

func stall(ctx context.Context, conn *grpc.ClientConn, reader int, read call) {
	_ = read(ctx, conn, reader, 0, func(int) bool { <-ctx.Done(); return false })
}

func cancelAgainAndAgain(ctx context.Context, conn *grpc.ClientConn, reader int, read call) {
	for ctx.Err() == nil {
		once, cancel := context.WithTimeout(ctx, cancelAfter)
		stall(once, conn, reader, read)
		cancel()
		time.Sleep(10 * cancelAfter)
	}
}

// write returns the appends per second until the end of the context.
func write(ctx context.Context, conn *grpc.ClientConn) float64 {
	start, appends := time.Now(), 0
	for ; ctx.Err() == nil; appends++ {
		appendEvents(conn, "writer", 1, 200)
	}
	return float64(appends) / time.Since(start).Seconds()
}

func appendEvents(conn *grpc.ClientConn, name string, count, bytes int) {
	events := make([]*pb.NewEvent, count)
	for i := range events {
		events[i] = &pb.NewEvent{EventType: "T", Data: noise(bytes), DataContentType: "application/octet-stream"}
	}
	expectation := &pb.Expectation{Kind: &pb.Expectation_Version{Version: anyVersion}}
	request := &pb.AppendRequest{Appends: []*pb.StreamAppend{{StreamId: name, Expectation: expectation, Events: events}}}
	must(pb.NewStreamsClient(conn).Append(context.Background(), request))
}

func fill(conn *grpc.ClientConn, kindOf func(int) string) {
	ctx := context.Background()
	for range 10 {
		appendEvents(conn, stream, int(wanted), eventBytes)
	}
	snapshot := &pb.SaveSnapshotRequest{StreamId: stream, Data: noise(8 * eventBytes)}
	must(pb.NewSnapshotsClient(conn).Save(ctx, snapshot))
	for reader := range readers {
		if kindOf(reader) == "consume" {
			definition := &pb.SubscriptionDefinition{Name: subscription(reader), Selector: selector()}
			must(pb.NewSubscriptionsClient(conn).Create(ctx, &pb.CreateSubscriptionRequest{Definition: definition}))
		}
	}
	must(pb.NewClusterClient(conn).Checkpoint(ctx, &pb.CheckpointRequest{Wait: true}))
}

func main() {
	kindOf := func(reader int) string {
		if os.Args[2] == "all" {
			return kinds[reader%len(kinds)]
		}
		return os.Args[2]
	}
	own := dial()
	fill(own, kindOf)
	alone, stopAlone := context.WithTimeout(context.Background(), 2*time.Second)
	defer stopAlone()
	rateAlone := write(alone, own)

	ctx, stop := context.WithTimeout(context.Background(), timeMax)
	conns := make([]*grpc.ClientConn, connections)
	for i := range conns {
		conns[i] = dial()
	}
	var slow sync.WaitGroup
	var finished atomic.Int64
	start := time.Now()
	for reader := range readers {
		conn, read := conns[reader%connections], calls[kindOf(reader)]
		switch reader % 3 {
		case 0:
			slow.Go(func() {
				if readSlowly(ctx, conn, reader, read) {
					finished.Add(1)
				}
			})
		case 1:
			go stall(ctx, conn, reader, read)
		default:
			go cancelAgainAndAgain(ctx, conn, reader, read)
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

func noise(bytes int) []byte { return must(io.ReadAll(io.LimitReader(rand.Reader, int64(bytes)))) }

func selector() *pb.Selector { return &pb.Selector{Kind: &pb.Selector_Stream{Stream: stream}} }

func at(version uint64) *pb.ReadFrom { return &pb.ReadFrom{Kind: &pb.ReadFrom_At{At: version}} }

func subscription(reader int) string { return "reader-" + strconv.Itoa(reader) }

func must[T any](value T, err error) T {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	return value
}
