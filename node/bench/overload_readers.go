// The kinds of readers of node/bench/overload.
package main

import (
	"context"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "reckon.dev/reckon.git/node/clients/go/reckonv1"
)

type reader struct {
	conn   *grpc.ClientConn
	number int
	// The events of its earlier calls.
	received int
}

// A call passes the number of events in each message to next, until that returns false.
type call func(ctx context.Context, it reader, next func(int) bool) error

var calls = map[string]call{
	"follow": func(ctx context.Context, it reader, next func(int) bool) error {
		request := &pb.FollowRequest{Selector: selector(), StartFrom: it.from()}
		answers, err := pb.NewSubscriptionsClient(it.conn).Follow(ctx, request)
		return receive(answers, err, func(it *pb.FollowResponse) bool { return next(len(it.GetEvents().GetEvents())) })
	},
	"read": func(ctx context.Context, it reader, next func(int) bool) error {
		answers, err := pb.NewStreamsClient(it.conn).Read(ctx, &pb.ReadRequest{StreamId: stream, StartFrom: it.from()})
		return receive(answers, err, func(it *pb.ReadResponse) bool { return next(len(it.GetEvents().GetEvents())) })
	},
	"search": func(ctx context.Context, it reader, next func(int) bool) error {
		filter := &pb.Filter{Terms: []*pb.FilterTerm{{Kind: &pb.FilterTerm_Expression{Expression: "has(event.data.f1)"}}}}
		answers, err := pb.NewStreamsClient(it.conn).ReadAll(ctx, &pb.ReadAllRequest{Filter: filter, StartFrom: it.from()})
		return receive(answers, err, func(it *pb.ReadAllResponse) bool { return next(len(it.GetEvents().GetEvents())) })
	},
	"consume": consume,
	"changes": func(ctx context.Context, it reader, next func(int) bool) error {
		answers, err := pb.NewChangesClient(it.conn).Follow(ctx, &pb.FollowChangesRequest{Subscription: it.subscription()})
		return receive(answers, err, func(it *pb.ChangeBatch) bool { return next(len(it.Changes)) })
	},
	"watch": func(ctx context.Context, it reader, next func(int) bool) error {
		answers, err := pb.NewStreamsClient(it.conn).Watch(ctx, &pb.WatchRequest{FromPosition: new(uint64(0))})
		return receive(answers, err, func(*pb.WatchResponse) bool { return next(1) })
	},
	"snapshot": askOnce(pb.Snapshots_Load_FullMethodName, &pb.LoadSnapshotRequest{StreamId: stream}),
	"event":    askOnce(pb.Streams_GetEvent_FullMethodName, &pb.GetEventRequest{EventId: eventID(0)}),
	"fold": askOnce(pb.Aggregates_Aggregate_FullMethodName, &pb.AggregateRequest{
		Events: &pb.EventSelection{Source: &pb.EventSelection_Stream{Stream: &pb.StreamSelection{StreamId: stream}}},
	}),
	"kurrentdb-read":  readKurrentDB,
	"kurrentdb-links": subscribeToLinks,
	"kurrentdb-group": consumeGroup,
}

// What must exist for one reader of a kind.
var preparations = map[string]func(reader){
	"consume": createSubscription, "changes": createSubscription, "kurrentdb-group": createGroup,
}

// askOnce makes a call with one answer as a stream, so that it can stall.
func askOnce(method string, request proto.Message) call {
	return func(ctx context.Context, it reader, next func(int) bool) error {
		answers, err := it.conn.NewStream(ctx, &grpc.StreamDesc{}, method)
		if err != nil {
			return err
		}
		// RecvMsg has the cause of a failure.
		_ = answers.SendMsg(request)
		next(0)
		// A message without fields accepts any answer.
		if err = answers.RecvMsg(&pb.CheckMemoryRequest{}); err == nil {
			next(wanted)
		}
		return err
	}
}

func consume(ctx context.Context, it reader, next func(int) bool) error {
	answers, err := pb.NewSubscriptionsClient(it.conn).Consume(ctx)
	if err != nil {
		return err
	}
	open := &pb.OpenConsumer{Subscription: it.subscription(), KeyWindow: 1000}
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

func createSubscription(it reader) {
	request := &pb.CreateSubscriptionRequest{Definition: &pb.SubscriptionDefinition{Name: it.name(), Selector: selector()}}
	must(pb.NewSubscriptionsClient(it.conn).Create(context.Background(), request))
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

func selector() *pb.Selector { return &pb.Selector{Kind: &pb.Selector_Stream{Stream: stream}} }

func (it reader) from() *pb.ReadFrom {
	return &pb.ReadFrom{Kind: &pb.ReadFrom_At{At: uint64(it.received)}}
}

func (it reader) name() string { return "reader-" + strconv.Itoa(it.number) }

func (it reader) subscription() *pb.SubscriptionRef {
	return &pb.SubscriptionRef{Kind: &pb.SubscriptionRef_Name{Name: it.name()}}
}
