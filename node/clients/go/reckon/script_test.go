package reckon

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"log"
	"net"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
)

// A step answers one call of a scripted node.
type step func(grpc.ServerStream) error

var errBroken = status.Error(codes.Unavailable, "broken")

// serve starts a node that answers its calls with one step each, and returns its address.
func serve(t *testing.T, steps []step, options ...grpc.ServerOption) string {
	var calls atomic.Int64
	server := grpc.NewServer(append(options, grpc.UnknownServiceHandler(func(_ any, call grpc.ServerStream) error {
		if index := int(calls.Add(1)) - 1; index < len(steps) {
			return steps[index](call)
		}
		return status.Error(codes.Unimplemented, "the script has ended")
	}))...)
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

func connect(t *testing.T, rest string) *Client {
	client := must(Connect("reckon://" + rest))
	// A stalled machine must not cause attempts that a script does not expect.
	client.attemptTimeout = client.settings.timeout
	t.Cleanup(func() { client.Close() })
	return client
}

func scripted(t *testing.T, steps ...step) *Client { return connect(t, serve(t, steps)+"?timeout=5m") }

// exchange expects the lines that start with ">" as requests, sends the others as responses, and ends with an error.
func exchange[Request, Response any](t *testing.T, end error, lines ...string) step {
	return func(call grpc.ServerStream) error {
		for _, line := range lines {
			if line == "> end" {
				equal(t, call.RecvMsg(parse[Request]("")), io.EOF)
			} else if text, isRequest := strings.CutPrefix(line, ">"); isRequest {
				got := parse[Request]("")
				if err := call.RecvMsg(got); err != nil || !proto.Equal(got, parse[Request](text)) {
					t.Errorf("got the request {%v} and the error %v, want {%s}", got, err, text)
				}
			} else if err := call.SendMsg(parse[Response](line)); err != nil {
				return err
			}
		}
		return end
	}
}

func parse[Message any](text string) proto.Message {
	message := any(new(Message)).(proto.Message)
	return must(message, prototext.Unmarshal([]byte(text), message))
}

func refuse(code codes.Code, reason Reason, values map[string]string) error {
	info := &errdetails.ErrorInfo{Domain: "reckon.dev", Reason: string(reason), Metadata: values}
	return must(status.New(code, "refused").WithDetails(info)).Err()
}

func fail(err error) step { return func(grpc.ServerStream) error { return err } }

// batch is a response whose events have these numbers as versions, and 100 more as positions.
func batch(versions ...int) (text string) {
	for _, version := range versions {
		text += fmt.Sprintf("events {version: %d position: %d}", version, 100+version)
	}
	return "events {" + text + "}"
}

func describe(events iter.Seq2[Event, error]) string {
	var items []string
	for event, err := range events {
		if lack := (*IncompleteError)(nil); errors.As(err, &lack) && lack.Overtaken {
			items = append(items, "overtaken")
		} else if err != nil {
			items = append(items, err.Error())
		} else {
			items = append(items, fmt.Sprint(event.Version))
		}
	}
	return strings.Join(items, " ")
}

func captureLog(t *testing.T) *strings.Builder {
	text, previous := &strings.Builder{}, log.Writer()
	log.SetOutput(text)
	t.Cleanup(func() { log.SetOutput(previous) })
	return text
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
