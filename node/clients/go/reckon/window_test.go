package reckon

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

func TestWindowPassesTheSharedCases(t *testing.T) {
	var shared struct {
		Defaults map[string]int
		Cases    []struct {
			Name           string
			Definition     map[string]int
			Concurrency    int
			BatchMax       int
			CanExtend      bool
			ReportsUpdates bool
			ExtendForMs    *int
			KeyWindow      uint32
			NeedsNewCall   bool
			Steps          []string
		}
	}
	equal(t, json.Unmarshal(must(os.ReadFile("../../consume-cases.json")), &shared), nil)
	for _, c := range shared.Cases {
		t.Run(c.Name, func(t *testing.T) {
			fields, definition := maps.Clone(shared.Defaults), &reckonv1.SubscriptionDefinition{}
			maps.Copy(fields, c.Definition)
			equal(t, protojson.Unmarshal(must(json.Marshal(fields)), definition), nil)
			var run windowRun
			how := handling{c.Concurrency, max(c.BatchMax, 1), time.Duration(*cmp.Or(c.ExtendForMs, new(600_000))) * time.Millisecond}
			opened := &reckonv1.ConsumerOpened{CanExtend: c.CanExtend, ReportsUpdates: c.ReportsUpdates}
			opened.Subscription = &reckonv1.Subscription{Definition: definition}
			run.window = newWindow(opened, how, run.record)
			for _, step := range c.Steps {
				given, _, _ := strings.Cut(step, ">")
				run.words = nil
				run.apply(strings.Fields(given))
				starts := run.advance(run.now)
				for len(run.hung) > 0 {
					run.words = append(run.words, fmt.Sprint("cancel ", shift(&run.hung).Id))
				}
				for _, delivery := range starts {
					run.words = append(run.words, "start "+strings.Trim(fmt.Sprint(appendIDs(nil, run.batchOf(delivery))), "[]"))
				}
				equal(t, strings.TrimSpace(given+"> "+strings.Join(run.words, ", ")), step)
			}
			equal(t, run.needsNewCall, c.NeedsNewCall)
			equal(t, chooseKeyWindow(run.definition, c.Concurrency), c.KeyWindow)
		})
	}
}

type windowRun struct {
	*window
	now        time.Time
	deliveries []*reckonv1.Delivery
	words      []string
}

func (r *windowRun) apply(input []string) {
	number, _ := strconv.ParseUint(input[len(input)-1], 10, 64)
	switch input[0] {
	case "wait":
		r.now = r.now.Add(time.Duration(number) * time.Millisecond)
	case "receive":
		for _, key := range input[1:] {
			index := len(r.deliveries)
			r.deliveries = append(r.deliveries, &reckonv1.Delivery{Id: uint64(index + 1), Key: key[:1], Epoch: uint64(len(key) - 1), Attempt: uint32(len(key))})
			r.receive(r.deliveries[index:], r.now)
		}
	case "update":
		change := &Subscription{}
		must(change, protojson.Unmarshal(fmt.Appendf(nil, "{%q: %s}", input[1], input[2]), change))
		definition := proto.CloneOf(r.definition)
		proto.Merge(definition, change)
		r.update(definition, r.now)
	case "standby":
		r.answerStandby()
	case "drain":
		r.drain()
	case "stop":
		r.stop()
	case "abandon":
		r.abandon(r.deliveries[number-1])
	default:
		failures := map[string]*reckonv1.Settle{"retry": {Retry: []*reckonv1.Retry{{Id: number}}}, "park": {Park: []*reckonv1.Park{{Id: number}}}}
		r.finish(r.deliveries[number-1], failures[input[0]], r.now)
	}
}

func (r *windowRun) record(request *reckonv1.ConsumeRequest) {
	note := func(applies bool, parts ...any) {
		if applies {
			r.words = append(r.words, fmt.Sprint(parts...))
		}
	}
	demand, settle := request.GetDemand(), request.GetSettle()
	note(request == nil, "end")
	_, isAdd := demand.GetKind().(*reckonv1.Demand_Add)
	note(isAdd, "add ", demand.GetAdd())
	note(demand != nil && !isAdd, "set ", demand.GetSet())
	note(len(settle.GetAck()) > 0, "ack ", strings.Trim(fmt.Sprint(settle.GetAck()), "[]"))
	for _, retry := range settle.GetRetry() {
		note(true, "retry ", retry.Id)
	}
	for _, park := range settle.GetPark() {
		note(true, "park ", park.Id)
	}
	note(len(settle.GetExtend()) > 0, "extend ", strings.Trim(fmt.Sprint(settle.GetExtend()), "[]"))
	note(settle.GetRestIsUnhandled(), "unhandled")
}
