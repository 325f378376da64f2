package reckon

import (
	"errors"
	"fmt"
	"net"
	"runtime"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// multiplexed returns a client with a confirmed call, which continues with onItem. Single calls get the steps.
func multiplexed(t *testing.T, onItem step, steps ...step) *Client {
	return confirmed(t, func(call grpc.ServerStream) error {
		if err := call.RecvMsg(&reckonv1.MultiplexRequest{}); err != nil {
			return err
		}
		return onItem(call)
	}, steps...)
}

// confirmed is like multiplexed, but the call continues with rest before its first item.
func confirmed(t *testing.T, rest step, steps ...step) *Client {
	confirm := func(call grpc.ServerStream) error {
		_ = exchange[reckonv1.MultiplexRequest, reckonv1.MultiplexResponse](t, nil, ">", "")(call)
		return rest(call)
	}
	client := scripted(t, append([]step{confirm}, steps...)...)
	for range multiplexRequestsMin {
		client.multiplexer.findCall()
	}
	for !isConfirmed(client.multiplexer) {
		runtime.Gosched()
	}
	return client
}

func isConfirmed(m *multiplexer) bool {
	m.lock.Lock()
	defer m.lock.Unlock()
	return m.current != nil || !m.schedule.pausedUntil.IsZero()
}

func answerItem(t *testing.T, end error, response string) step {
	return exchange[any, reckonv1.MultiplexResponse](t, end, response)
}

func appendOne(t *testing.T, client *Client) (*Appended, error) {
	return client.Append(t.Context(), "s", AnyVersion, NewEvent{Type: "T"})
}

func TestBrokenCallLeavesOutcomeUnknown(t *testing.T) {
	denied := refuse(codes.PermissionDenied, ErrInsufficientPermissions, nil)
	_, err := appendOne(t, multiplexed(t, fail(denied), fail(denied)))
	equal(t, errors.As(err, new(*OutcomeUnknownError)), true)

	appended, err := appendOne(t, multiplexed(t, fail(nil), exchange[any, Appended](t, nil, "last_position: 7")))
	equal(t, fmt.Sprint(appended.GetLastPosition(), err), "7 <nil>")
}

func TestDeclinedItemHasHadNoEffect(t *testing.T) {
	denied := refuse(codes.PermissionDenied, ErrInsufficientPermissions, nil)
	for _, response := range []string{"answers {}", "declined_from: 0"} {
		_, err := appendOne(t, multiplexed(t, answerItem(t, errBroken, response), fail(denied)))
		equal(t, errors.Is(err, ErrInsufficientPermissions), true)
	}
}

func TestUnansweredItemIsRetriedAlone(t *testing.T) {
	hang := func(call grpc.ServerStream) error { <-call.Context().Done(); return nil }
	client := multiplexed(t, hang)
	item := &reckonv1.MultiplexedItem{}
	_, err := client.multiplexer.exchange(t.Context(), item, time.Millisecond)
	equal(t, status.Code(err), codes.DeadlineExceeded)
	_, err = client.multiplexer.exchange(t.Context(), item, time.Hour)
	equal(t, err, errNeedsOwnCall)
}

func TestHeadersAndLargeRequestsNeedOwnCall(t *testing.T) {
	m := multiplexed(t, fail(nil)).multiplexer
	_, err := m.exchange(metadata.AppendToOutgoingContext(t.Context(), "authorization", "a"), &reckonv1.MultiplexedItem{}, time.Hour)
	equal(t, err, errNeedsOwnCall)
	large := &reckonv1.MultiplexedItem_Append{Append: make([]byte, itemBytesMax+1)}
	_, err = m.exchange(t.Context(), &reckonv1.MultiplexedItem{Request: large}, time.Hour)
	equal(t, err, errNeedsOwnCall)
}

func TestOlderNodeGetsSingleCalls(t *testing.T) {
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, call grpc.ServerStream) error {
		if method, _ := grpc.MethodFromServerStream(call); method != reckonv1.Streams_Append_FullMethodName {
			return status.Error(codes.Unimplemented, "")
		}
		return call.SendMsg(&Appended{})
	}))
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go server.Serve(listener)
	defer server.Stop()
	client := connect(t, listener.Addr().String()+"?timeout=5m")
	for !isConfirmed(client.multiplexer) {
		must(appendOne(t, client))
	}
	must(appendOne(t, client))
	equal(t, client.turn.Load(), 0)
}

func TestForeignOptionsTurnMultiplexingOff(t *testing.T) {
	isOn := func(query string, options ...grpc.DialOption) bool {
		client := must(Connect("reckon://a"+query, options...))
		defer client.Close()
		return client.multiplexer != nil
	}
	foreign := grpc.WithUserAgent("shop")
	equal(t, []bool{isOn("", WithEncoder(nil)), isOn("", foreign, WithMultiplexing(nil))}, []bool{true, true})
	equal(t, []bool{isOn("", foreign), isOn("?multiplex=false", WithMultiplexing(nil))}, []bool{false, false})
	_, err := Connect("reckon://a?multiplex=no")
	equal(t, err.Error(), `invalid URL of the store: multiplex is "no", but must be true or false`)
}

func TestPauseDoublesUntilACallSucceeds(t *testing.T) {
	var schedule multiplexSchedule
	var opened []int64
	for second := range int64(40) {
		now := time.Unix(second, 0)
		for range 100 {
			if !schedule.countRequest(now) {
				continue
			}
			opened = append(opened, second)
			if second == 30 {
				schedule.recordSuccess(now)
			} else {
				schedule.recordFailure(now)
			}
		}
	}
	equal(t, opened, []int64{0, 2, 6, 14, 30, 31, 33, 37})
}
