package reckon

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// recordAttempt is a step that records the header of the attempt, and ends with an error or an empty answer.
func recordAttempt(attempts chan<- string, end error) step {
	return func(call grpc.ServerStream) error {
		attempts <- strings.Join(metadata.ValueFromIncomingContext(call.Context(), "reckon-attempt"), ",")
		if end != nil {
			return end
		}
		return call.SendMsg(&Appended{})
	}
}

// receiveRetriedCall checks the two attempts of a call, and returns its id.
func receiveRetriedCall(t *testing.T, attempts <-chan string) string {
	first := <-attempts
	equal(t, regexp.MustCompile(`^[0-9a-f]{16}-1$`).MatchString(first), true)
	callID := strings.TrimSuffix(first, "-1")
	equal(t, <-attempts, callID+"-2")
	return callID
}

func TestEachCallNumbersItsAttempts(t *testing.T) {
	attempts := make(chan string, 4)
	broken := recordAttempt(attempts, errBroken)
	answered := recordAttempt(attempts, nil)
	client := scripted(t, broken, answered, broken, answered)
	must(appendOne(t, client))
	inherited := metadata.AppendToOutgoingContext(t.Context(), attemptHeader, "of another call")
	must(Call(inherited, client, client.streams.Delete, &reckonv1.DeleteRequest{StreamId: "s"}))
	ofAppend := receiveRetriedCall(t, attempts)
	if receiveRetriedCall(t, attempts) == ofAppend {
		t.Error("two calls have the same id")
	}
}

func TestRepeatedAppendContinuesTheNumbers(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	attempts := make(chan string, 3)
	cancelled := func(call grpc.ServerStream) error {
		defer cancel()
		return recordAttempt(attempts, errBroken)(call)
	}
	client := scripted(t, cancelled, recordAttempt(attempts, nil), recordAttempt(attempts, nil))
	_, err := client.Append(ctx, "s", AnyVersion, NewEvent{Type: "T"})
	unknown, _ := errors.AsType[*OutcomeUnknownError](err)
	unknown.Appends[0].Events[0].Tags = []string{"rebuilt"}
	must(client.AppendMany(t.Context(), unknown.Appends, nil))
	receiveRetriedCall(t, attempts)

	must(client.AppendMany(t.Context(), unknown.Appends, nil))
	equal(t, strings.HasSuffix(<-attempts, "-1"), true)
}

func TestRefusedRetryKeepsTheNumbers(t *testing.T) {
	attempts := make(chan string, 3)
	refused := recordAttempt(attempts, status.Error(codes.PermissionDenied, "revoked"))
	client := scripted(t, recordAttempt(attempts, errBroken), refused, recordAttempt(attempts, nil))
	request := &reckonv1.DeleteRequest{StreamId: "s"}
	if _, err := Call(t.Context(), client, client.streams.Delete, request); err == nil {
		t.Fatal("the retry was not refused")
	}
	must(Call(t.Context(), client, client.streams.Delete, request))
	callID := receiveRetriedCall(t, attempts)
	equal(t, <-attempts, callID+"-3")
}

func TestRetryOfItemHasTheNextNumber(t *testing.T) {
	attempts := make(chan string, 2)
	client := confirmed(t, func(call grpc.ServerStream) error {
		request := &reckonv1.MultiplexRequest{}
		attempts <- must(request, call.RecvMsg(request)).Items[0].Attempt
		return errBroken
	}, recordAttempt(attempts, nil))
	must(appendOne(t, client))
	receiveRetriedCall(t, attempts)
}
