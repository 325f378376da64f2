package reckon

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

func TestFollowerPassesTheSharedCases(t *testing.T) {
	var file struct {
		Cases []struct {
			Name, Stream, Start, Outcome string
			Requests                     []string
			Answers                      [][]json.RawMessage
		}
	}
	equal(t, json.Unmarshal(must(os.ReadFile("../../follow-cases.json")), &file), nil)
	for _, test := range file.Cases {
		t.Run(test.Name, func(t *testing.T) {
			var steps []step
			for index, answers := range test.Answers {
				steps = append(steps, answerFollower(t, test.Requests[index], answers))
			}
			var words, doubts []string
			from := map[string]Start{"end": End, "time": AtTime(time.UnixMilli(9))}[test.Start]
			options := &FollowOptions{Stream: test.Stream, From: from, UntilCaughtUp: true}
			options.OnDoubt = func() { doubts = append(doubts, "doubt") }
			for event, err := range scripted(t, steps...).Follow(t.Context(), options) {
				switch lack := (*IncompleteError)(nil); {
				case errors.As(err, &lack) && lack.Overtaken:
					words = append(words, "overtaken")
				case lack != nil && lack.Removed != nil:
					words = append(words, "removed")
				case errors.Is(err, ErrHistoryChanged):
					words = append(words, "history-changed")
				default:
					words = append(words, fmt.Sprint(must(event, err).Version))
				}
			}
			equal(t, strings.Join(append(words, doubts...), " "), test.Outcome)
		})
	}
}

func answerFollower(t *testing.T, want string, answers []json.RawMessage) step {
	return func(call grpc.ServerStream) error {
		request := &reckonv1.FollowRequest{}
		got := must(request, call.RecvMsg(request)).GetSelector().GetStream()
		if from, isNumber := request.GetStartFrom().GetKind().(*reckonv1.ReadFrom_At); isNumber {
			got += fmt.Sprint("@", from.At)
		}
		for _, since := range metadata.ValueFromIncomingContext(call.Context(), "reckon-resumed") {
			got += " since " + since
		}
		equal(t, got, want)
		for _, text := range answers {
			answer := &reckonv1.FollowResponse{}
			if err := call.SendMsg(must(answer, protojson.Unmarshal(text, answer))); err != nil {
				return err
			}
		}
		return errBroken
	}
}
