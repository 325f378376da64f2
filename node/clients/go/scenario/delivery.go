package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"reckon.dev/reckon.git/node/clients/go/reckon"
	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

func checkFollowers() {
	equal(must(versions(store.Follow(ctx, &reckon.FollowOptions{Stream: "ticks", UntilCaughtUp: true}))), numbers(5))
	future := &reckon.FollowOptions{From: reckon.At(1 << 40), UntilCaughtUp: true}
	equal(as[*reckon.IncompleteError](failure(versions(store.Follow(ctx, future)))).FuturePositions > 0, true)
	future.Stream, future.From = "ticks", reckon.At(7)
	equal(as[*reckon.IncompleteError](failure(versions(store.Follow(ctx, future)))).FutureVersions, 2)
	running, stop := context.WithCancel(ctx)
	defer stop()
	is(failure(versions(store.Follow(running, &reckon.FollowOptions{From: reckon.End, OnCaughtUp: func(uint64) { stop() }}))), context.Canceled)
}

func checkConsumers() {
	retries := uint32(3)
	definition := &reckon.Subscription{Name: "ticks", Selector: reckon.SelectStream("ticks"), MaxRetries: &retries}
	definition.HoldKey = new(false)
	must(store.CreateSubscription(ctx, definition))
	equal(must(store.CreateSubscription(ctx, definition)).Created, false)
	for _, other := range []*reckonv1.Selector{reckon.SelectAll(), reckon.SelectTags("eu")} {
		is(failure(store.CreateSubscription(ctx, &reckon.Subscription{Name: "ticks", Selector: other})), reckon.ErrSubscriptionExists)
	}

	var handled []uint64
	handler := func(_ context.Context, delivery reckon.Delivery) error {
		if delivery.Version == 1 && delivery.Attempt == 1 || delivery.Version == 4 {
			return errors.New("intended")
		}
		if delivery.Version == 2 {
			return fmt.Errorf("%w: \xff", reckon.ErrPark)
		}
		handled = append(handled, delivery.Version)
		return nil
	}
	is(store.Consume(ctx, "unknown", handler, nil), reckon.ErrSubscriptionNotFound)
	is(store.Consume(ctx, "ticks", handler, &reckon.ConsumeOptions{UntilCaughtUp: true}), nil)
	// An election on an overloaded machine can repeat deliveries.
	equal(withoutRepeats(handled), []uint64{0, 1, 3})
	name := &reckonv1.SubscriptionRef{Kind: &reckonv1.SubscriptionRef_Name{Name: "ticks"}}
	list := reckonv1.NewSubscriptionsClient(store.Conn()).ListParked
	parked := must(reckon.Call(ctx, store, list, &reckonv1.ListParkedRequest{Subscription: name})).Events
	equal(len(parked), 2)
	equal(parked[0].Reason, "parked by the handler: ?")
	equal(parked[1].Version, 4)
}

func checkFailover() {
	// More than gRPC buffers for a call, so that the read is still open when the leader ends.
	const blobs = 48
	for range blobs {
		must(store.Append(ctx, "blobs", reckon.AnyVersion, reckon.NewEvent{Type: "Blob", Data: make([]byte, 512<<10)}))
	}
	must(store.CreateSubscription(ctx, &reckon.Subscription{Name: "live", Selector: reckon.SelectPattern("live*")}))

	var begun, ended sync.WaitGroup
	// start returns when the task has called ready.
	start := func(task func(ready func())) {
		begun.Add(1)
		ended.Go(func() { task(sync.OnceFunc(begun.Done)) })
		begun.Wait()
	}
	killed := make(chan struct{})
	var read, consumed []uint64
	var followed [2][]uint64
	var written uint64

	start(func(ready func()) {
		for event, err := range store.Read(ctx, "blobs", nil) {
			read = append(read, must(event, err).Version)
			ready()
			<-killed
		}
	})
	// The read must not return this event.
	must(store.Append(ctx, "blobs", reckon.AnyVersion, ticks(1)...))
	for index, stream := range []string{"live", ""} {
		start(func(ready func()) {
			options := &reckon.FollowOptions{Stream: stream, From: reckon.End, OnCaughtUp: func(uint64) { ready() }}
			for event, err := range store.Follow(ctx, options) {
				if must(event, err).EventType == "Last" {
					break
				}
				followed[index] = append(followed[index], event.Version)
			}
		})
	}
	ended.Go(func() {
		for left := 20; left > 0; written++ {
			// Without an expectation, only the ids prevent a duplicate.
			equal(must(store.Append(ctx, "live", reckon.AnyVersion, ticks(1)...)).Streams[0].LastVersion, written)
			select {
			case <-killed:
				left--
			default:
			}
		}
		must(store.Append(ctx, "live", reckon.AtVersion(written-1), reckon.NewEvent{Type: "Last"}))
	})
	start(func(ready func()) {
		running, stop := context.WithCancel(ctx)
		defer stop()
		is(store.Consume(running, "live", func(_ context.Context, delivery reckon.Delivery) error {
			consumed = append(consumed, delivery.Version)
			if delivery.Version == 10 {
				ready()
			} else if delivery.EventType == "Last" {
				stop()
			}
			return nil
		}, &reckon.ConsumeOptions{Concurrency: 4}), context.Canceled)
	})

	fmt.Println("kill the leader")
	must(bufio.NewReader(os.Stdin).ReadString('\n'))
	close(killed)
	ended.Wait()

	equal(read, numbers(blobs))
	equal(followed, [2][]uint64{numbers(written), numbers(written)})
	equal(withoutRepeats(consumed), numbers(written+1))
	equal(must(versions(store.Read(ctx, "live", nil))), numbers(written+1))
}

func withoutRepeats(all []uint64) (first []uint64) {
	for _, version := range all {
		if !slices.Contains(first, version) {
			first = append(first, version)
		}
	}
	return first
}
