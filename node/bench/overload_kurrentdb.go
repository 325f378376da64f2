// The readers of node/bench/overload that use the protocol of KurrentDB. Its own client would read ahead of them.
package main

import (
	"context"
	"fmt"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

const (
	streamsService = "event_store.client.streams.Streams"
	groupsService  = "event_store.client.persistent_subscriptions.PersistentSubscriptions"
	links          = "links"
)

var descriptors = readDescriptors(os.Args[5])

func readDescriptors(path string) *protoregistry.Files {
	var set descriptorpb.FileDescriptorSet
	must(0, proto.Unmarshal(must(os.ReadFile(path)), &set))
	return must(protodesc.NewFiles(&set))
}

func readKurrentDB(ctx context.Context, it reader, next func(int) bool) error {
	request := fmt.Sprintf(`options{stream{stream{name:%q} revision:%d} count:%d}`, stream, it.received, 10*wanted)
	return send(ctx, it.conn, streamsService, "Read", next, request)
}

func subscribeToLinks(ctx context.Context, it reader, next func(int) bool) error {
	request := fmt.Sprintf(`options{stream{stream{name:%q} revision:%d} subscription{} resolve_links:true}`, links, it.received)
	return send(ctx, it.conn, streamsService, "Read", next, request)
}

// The buffer has room for all events, so the consumer need not acknowledge any.
func consumeGroup(ctx context.Context, it reader, next func(int) bool) error {
	request := fmt.Sprintf(`open{stream{name:%q} group:%q buffer_size:1000}`, stream, it.name())
	return send(ctx, it.conn, groupsService, "Read", next, request)
}

func createGroup(it reader) {
	const settings = `settings{max_retry_count:10 message_timeout_ms:30000 checkpoint_after_ms:2000 live_buffer_size:500
		history_buffer_size:500 read_batch_size:20 min_checkpoint_count:10 max_checkpoint_count:1000 strategy_number:1}`
	request := fmt.Sprintf(`definition{group:%q stream{stream{name:%q} start{}} %s}`, it.name(), stream, settings)
	must(0, send(context.Background(), it.conn, groupsService, "Create", nil, request))
}

func appendLinks(conn *grpc.ClientConn, count int) {
	const properties = `properties{key:"type" value:"$>"} properties{key:"content-type" value:"application/octet-stream"}`
	requests := []string{fmt.Sprintf(`target{stream{name:%q} any{}}`, links)}
	for version := range count {
		const event = `event{id{text:%q} %s data:"%d@%s"}`
		requests = append(requests, fmt.Sprintf(event, eventID(count+version), properties, version, stream))
	}
	must(0, send(context.Background(), conn, streamsService, "Append", nil, requests...))
}

// send makes a call with requests in the text format. Without next, it waits for the only answer.
func send(ctx context.Context, conn *grpc.ClientConn, service, name string, next func(int) bool, requests ...string) error {
	method := must(descriptors.FindDescriptorByName(protoreflect.FullName(service + "." + name))).(protoreflect.MethodDescriptor)
	kind := &grpc.StreamDesc{ClientStreams: method.IsStreamingClient(), ServerStreams: method.IsStreamingServer()}
	answers, err := conn.NewStream(ctx, kind, "/"+service+"/"+name)
	if err != nil {
		return err
	}
	for _, text := range requests {
		request := dynamicpb.NewMessage(method.Input())
		must(0, prototext.Unmarshal([]byte(text), request))
		// RecvMsg has the cause of a failure.
		_ = answers.SendMsg(request)
	}
	answer := dynamicpb.NewMessage(method.Output())
	if next == nil {
		_ = answers.CloseSend()
		return answers.RecvMsg(answer)
	}
	event := method.Output().Fields().ByName("event")
	for {
		if err := answers.RecvMsg(answer); err != nil {
			return err
		}
		events := 0
		if answer.Has(event) {
			events = 1
		}
		if !next(events) {
			return nil
		}
	}
}
