// The readers of node/bench/overload that use the protocol of KurrentDB. Its own client would read ahead of them.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"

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
	return begin(ctx, it.conn, streamsService+"/Read", request).receive(func([]byte) bool { return next(1) })
}

func subscribeToLinks(ctx context.Context, it reader, next func(int) bool) error {
	request := fmt.Sprintf(`options{stream{stream{name:%q} revision:%d} subscription{} resolve_links:true}`, links, it.received)
	return begin(ctx, it.conn, streamsService+"/Read", request).receive(func([]byte) bool { return next(1) })
}

func consumeGroup(ctx context.Context, it reader, next func(int) bool) error {
	request := fmt.Sprintf(`open{stream{name:%q} group:%q buffer_size:100}`, stream, it.name())
	group := begin(ctx, it.conn, groupsService+"/Read", request)
	return group.receive(func(encoded []byte) bool {
		goesOn := next(1)
		event := dynamicpb.NewMessage(must(descriptors.FindDescriptorByName("messages.ReadEvent")).(protoreflect.MessageDescriptor))
		must(0, proto.Unmarshal(encoded, event))
		id := field(field(event, "event").Message(), "id").Message().Interface()
		group.send(fmt.Sprintf(`ack{ids{%s}}`, prototext.Format(id)))
		return goesOn
	})
}

func createGroup(it reader) {
	const settings = `settings{max_retry_count:10 message_timeout_ms:30000 checkpoint_after_ms:2000 live_buffer_size:500
		history_buffer_size:500 read_batch_size:20 min_checkpoint_count:10 max_checkpoint_count:1000 strategy_number:1}`
	request := fmt.Sprintf(`definition{group:%q stream{stream{name:%q} start{}} %s}`, it.name(), stream, settings)
	begin(context.Background(), it.conn, groupsService+"/Create", request).finish()
}

func appendLinks(conn *grpc.ClientConn, count int) {
	const properties = `properties{key:"type" value:"$>"} properties{key:"content-type" value:"application/octet-stream"}`
	upload := begin(context.Background(), conn, streamsService+"/Append", fmt.Sprintf(`target{stream{name:%q} any{}}`, links))
	for version := range count {
		upload.send(fmt.Sprintf(`event{id{text:%q} %s data:"%d@%s"}`, eventID(count+version), properties, version, stream))
	}
	upload.finish()
}

// A dynamicCall takes its requests in the text format.
type dynamicCall struct {
	stream grpc.ClientStream
	method protoreflect.MethodDescriptor
	// Why the call has not begun.
	err error
}

func begin(ctx context.Context, conn *grpc.ClientConn, path, request string) dynamicCall {
	name := protoreflect.FullName(strings.Replace(path, "/", ".", 1))
	call := dynamicCall{method: must(descriptors.FindDescriptorByName(name)).(protoreflect.MethodDescriptor)}
	kind := &grpc.StreamDesc{ClientStreams: call.method.IsStreamingClient(), ServerStreams: call.method.IsStreamingServer()}
	if call.stream, call.err = conn.NewStream(ctx, kind, "/"+path); call.err == nil {
		call.send(request)
	}
	return call
}

func (call dynamicCall) send(text string) {
	request := dynamicpb.NewMessage(call.method.Input())
	must(0, prototext.Unmarshal([]byte(text), request))
	// RecvMsg has the cause of a failure.
	_ = call.stream.SendMsg(request)
}

// finish waits for the only answer.
func (call dynamicCall) finish() {
	must(0, call.err)
	must(0, call.stream.CloseSend())
	must(0, call.stream.RecvMsg(dynamicpb.NewMessage(call.method.Output())))
}

// receive passes each encoded event to next, until that returns false.
func (call dynamicCall) receive(next func([]byte) bool) error {
	answer := dynamicpb.NewMessage(call.method.Output())
	for call.err == nil {
		call.err = call.stream.RecvMsg(answer)
		if event := field(answer, "event").Bytes(); call.err == nil && len(event) > 0 && !next(event) {
			return nil
		}
	}
	return call.err
}

func field(message protoreflect.Message, name protoreflect.Name) protoreflect.Value {
	return message.Get(message.Descriptor().Fields().ByName(name))
}
