// The load of node/bench/removals. Its arguments are the URL, the job, the number of courses, and the seconds.
// A report of missing events ends it.
package main

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"reckon.dev/reckon.git/node/clients/go/reckon"
	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

const (
	courseEvents, otherEvents = 15, 5
	coursesPerAppend          = 10
	callers, deleters         = 8, 256
)

var (
	ctx      = context.Background()
	store    = must(reckon.Connect(os.Args[1]))
	streams  = reckonv1.NewStreamsClient(store.Conn())
	courses  = must(strconv.Atoi(os.Args[3]))
	enrolled = []string{"Enrolled"}
)

// calls get the name of a random course, which is also the tag of its events.
var calls = map[string]func(course string){
	"read-stream": func(course string) { take(courseEvents, store.Read(ctx, course, nil)) },
	"read-tag": func(course string) {
		take(courseEvents, store.ReadAll(ctx, reckon.Filter{Tags: []string{course}}, nil))
	},
	"read-prefix": func(string) {
		options := &reckon.ReadOptions{From: reckon.At(uint64(rand.N(courses * courseEvents))), Limit: 100}
		take(100, store.ReadAll(ctx, reckon.Filter{StreamPrefix: "course-"}, options))
	},
	"decide": func(course string) {
		must(reckon.DecideByQuery(ctx, store, reckon.Query{{Types: enrolled, Tags: []string{course}}}, "decisions", reckon.Decider[int]{
			Evolve: func(seats int, _ reckon.Event) (int, error) { return seats + 1, nil },
			Decide: func(int) ([]reckon.NewEvent, error) { return []reckon.NewEvent{{Type: "Decided"}}, nil },
		}))
	},
	"count-type": func(string) {
		term := &reckonv1.FilterTerm{Kind: &reckonv1.FilterTerm_Types{Types: &reckonv1.EventTypes{Types: enrolled}}}
		answer := must(streams.Count(ctx, &reckonv1.CountRequest{Filter: &reckonv1.Filter{Terms: []*reckonv1.FilterTerm{term}}}))
		if answer.Events != uint64(courses*courseEvents) || answer.Removed != nil || answer.Doubt {
			panic(answer)
		}
	},
	"follow-type": func(string) {
		take(1, store.Follow(ctx, &reckon.FollowOptions{Filter: reckon.Filter{Types: enrolled}}))
	},
	"follow-tag": func(course string) {
		take(1, store.Follow(ctx, &reckon.FollowOptions{Filter: reckon.Filter{Tags: []string{course}}, From: reckon.At(1)}))
	},
}

func main() {
	switch job := os.Args[2]; job {
	case "fill":
		repeat(callers, func(number int) bool { return number < courses/coursesPerAppend }, fill)
	case "delete":
		repeat(deleters, func(number int) bool { return number < courses/2 }, func(number int) {
			must(reckon.Call(ctx, store, streams.Delete, &reckonv1.DeleteRequest{StreamId: fmt.Sprint("cart-", 2*number)}))
		})
	default:
		end := time.Now().Add(must(time.ParseDuration(os.Args[4] + "s")))
		repeat(callers, func(number int) bool { return number == 0 || time.Now().Before(end) }, func(int) { calls[job](fmt.Sprint("course-", rand.N(courses))) })
	}
}

func fill(number int) {
	request := &reckonv1.AppendRequest{}
	add := func(stream, eventType string, count int) {
		event := &reckonv1.NewEvent{EventType: eventType, Tags: []string{stream}, Data: fmt.Append(nil, rand.Int())}
		events := slices.Repeat([]*reckonv1.NewEvent{event}, count)
		request.Appends = append(request.Appends, &reckonv1.StreamAppend{StreamId: stream, Events: events})
	}
	for course := number * coursesPerAppend; course < (number+1)*coursesPerAppend; course++ {
		add(fmt.Sprint("course-", course), enrolled[0], courseEvents)
		add(fmt.Sprint([]string{"cart-", "log-"}[course%2], course), "Noted", otherEvents)
	}
	must(reckon.Call(ctx, store, streams.Append, request))
}

// repeat runs numbered operations in parallel, and prints their rate.
func repeat(workers int, continues func(int) bool, operation func(int)) {
	var group sync.WaitGroup
	var next atomic.Int64
	started := time.Now()
	for range workers {
		group.Add(1)
		go func() {
			defer group.Done()
			for number := int(next.Add(1) - 1); continues(number); number = int(next.Add(1) - 1) {
				operation(number)
			}
		}()
	}
	group.Wait()
	fmt.Printf(`{"operations_per_second": %f}`, float64(next.Load()-int64(workers))/time.Since(started).Seconds())
}

func take(count int, events iter.Seq2[reckon.Event, error]) {
	for event, err := range events {
		must(event, err)
		if count--; count == 0 {
			return
		}
	}
	panic("too few events")
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
