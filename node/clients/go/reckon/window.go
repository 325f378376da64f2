package reckon

import (
	"cmp"
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// window decides what one call of Consume requests, handles and reports; consume-cases.json has examples. It has no
// clock or lock. Call advance after each change, and at least once per tick.
type window struct {
	// send ends the requests if it gets nil.
	send                      func(*reckonv1.ConsumeRequest)
	concurrency, prefetchMax  int
	ackTimeout, waitMax, tick time.Duration

	waiting      []arrival
	lanes        map[string]*lane
	finishedKeys []string
	revocations  map[string]revocation
	acks         []uint64
	acksDue      time.Time
	// demand is the unmet demand. No delivery id exceeds demandSum, the sum of all demands.
	demand      int
	demandSum   uint64
	demanded    time.Time
	acksInARow  int64
	handlerMean time.Duration
	// prefetchPause is the number of events to handle without prefetching. The next call continues with it.
	prefetchPause int

	isDraining, isStopping, hasAbandoned, hasLeft bool
	// needsNewCall is true if events are delivered again. Only a new call reports again that it has caught up.
	needsNewCall bool
}

// arrival is a delivery that waits for a free handler. Its ack timeout may be running.
type arrival struct {
	delivery *reckonv1.Delivery
	at       time.Time
}

// lane is a key that occupies a handler. The ack timeouts of the events behind the handler have not begun.
type lane struct {
	began  time.Time
	behind []*reckonv1.Delivery
}

// revocation says that the store has taken back the deliveries of a key up to an epoch and id, or may have.
type revocation struct {
	epoch, lastID uint64
	isCertain     bool
}

// chooseKeyWindow leaves room for the keys of other handlers under a low max_in_flight.
func chooseKeyWindow(definition *reckonv1.SubscriptionDefinition, concurrency int) uint32 {
	handlers := definition.GetPoolSize() * uint32(concurrency)
	if handlers <= 1 || definition.GetMaxInFlight() >= definition.GetBufferSize() {
		return prefetchEventsMax
	}
	return max(1, min(definition.GetMaxInFlight()/handlers, prefetchEventsMax))
}

func newWindow(definition *reckonv1.SubscriptionDefinition, concurrency int, send func(*reckonv1.ConsumeRequest)) *window {
	w := &window{send: send, concurrency: concurrency, lanes: map[string]*lane{}, revocations: map[string]revocation{}}
	w.ackTimeout = cmp.Or(time.Duration(definition.GetAckTimeoutMs())*time.Millisecond, math.MaxInt64)
	w.waitMax = min(w.ackTimeout/ackTimeoutDivisor, prefetchWaitMax)
	w.tick = min(w.waitMax/2, consumerTickMax)
	// Without retries, a frozen process would let the store park all prefetched events.
	if definition.GetMaxRetries() > 0 {
		share := int(definition.GetMaxInFlight() / max(definition.GetPoolSize(), 1))
		w.prefetchMax = max(0, min(share-concurrency, prefetchEventsMax))
	}
	return w
}

func (w *window) isDone() bool { return w.hasLeft && len(w.lanes) == 0 }

func (w *window) receive(deliveries []*reckonv1.Delivery, now time.Time) {
	w.demand = max(w.demand-len(deliveries), 0)
	w.enqueue(deliveries, now)
}

// finish records the result of a handler. A failure has one retry or park; nil acknowledges the event.
func (w *window) finish(delivery *reckonv1.Delivery, failure *reckonv1.Settle, now time.Time) {
	key, isRetry := keyOf(delivery), len(failure.GetRetry()) > 0
	w.finishedKeys = append(w.finishedKeys, key)
	took := now.Sub(w.lanes[key].began)
	w.acksInARow++
	w.prefetchPause = max(w.prefetchPause-1, 0)
	w.handlerMean += (took - w.handlerMean) / time.Duration(min(w.acksInARow, handlerSamples))
	if failure != nil {
		w.settle(failure)
	} else {
		w.acks = append(w.acks, delivery.Id)
		if took >= ackDelay {
			w.acksDue = now
		}
		if took < w.ackTimeout-2*w.waitMax {
			return
		}
	}
	w.acksInARow, w.needsNewCall = 0, w.needsNewCall || isRetry
	if took > w.ackTimeout {
		// A handler that blocks the whole process lets prefetched events time out. They must not time out again.
		w.needsNewCall, w.prefetchPause = true, prefetchPauseEvents
	}
	// A late ack may have missed its timeout. The effect of a park depends on hold_key, which can change.
	w.revocations[key] = revocation{delivery.Epoch, w.demandSum, isRetry}
	if len(w.revocations) > revokedKeysMax {
		w.handBack()
	}
}

// abandon stops because a handler has ended without a result.
func (w *window) abandon(delivery *reckonv1.Delivery) {
	w.finishedKeys = append(w.finishedKeys, keyOf(delivery))
	w.isStopping, w.hasAbandoned = true, true
}

// drain requests no more events, and leaves after the received ones.
func (w *window) drain() { w.isDraining = true }

// stop leaves after the running handlers.
func (w *window) stop() { w.isStopping = true }

// handBack replaces the call. Only the end of a call returns events without counting a failure.
func (w *window) handBack() { w.isStopping, w.needsNewCall = true, true }

// advance sends the requests that are due, and returns the deliveries whose handlers must start.
func (w *window) advance(now time.Time) []*reckonv1.Delivery {
	var waited time.Duration
	if len(w.waiting) > 0 {
		waited = now.Sub(w.waiting[0].at)
	}
	if waited > w.waitMax {
		w.handBack()
	}
	starts := w.assignWaiting(w.continueLanes(now), now)
	switch isEnding := w.isStopping || w.isDraining; {
	case w.hasLeft:
	case isEnding && len(w.lanes) == 0 || waited > w.ackTimeout-w.waitMax:
		w.settle(&reckonv1.Settle{RestIsUnhandled: len(w.lanes) == 0 && !w.hasAbandoned})
		w.send(nil)
		w.isStopping, w.hasLeft = true, true
	case isEnding:
		w.request(0, len(starts) > 0, now)
	default:
		w.request(w.concurrency-len(w.lanes), len(starts) > 0, now)
	}
	return starts
}

func (w *window) enqueue(deliveries []*reckonv1.Delivery, now time.Time) {
	for _, delivery := range deliveries {
		w.waiting = append(w.waiting, arrival{delivery, now})
	}
}

func (w *window) continueLanes(now time.Time) (starts []*reckonv1.Delivery) {
	for _, key := range w.finishedKeys {
		lane := w.lanes[key]
		for len(lane.behind) > 0 && w.isRevoked(key, lane.behind[0]) {
			shift(&lane.behind)
		}
		if len(lane.behind) > 0 && !w.isStopping {
			lane.began, starts = now, append(starts, shift(&lane.behind))
		} else {
			w.enqueue(lane.behind, now)
			delete(w.lanes, key)
		}
	}
	w.finishedKeys = w.finishedKeys[:0]
	return starts
}

// assignWaiting keeps the order of arrival, so that a sole handler sees the order of the store.
func (w *window) assignWaiting(starts []*reckonv1.Delivery, now time.Time) []*reckonv1.Delivery {
	for ; len(w.waiting) > 0; shift(&w.waiting) {
		delivery := w.waiting[0].delivery
		key := keyOf(delivery)
		if busy := w.lanes[key]; busy != nil {
			if len(busy.behind) > 0 && busy.behind[0].Epoch < delivery.Epoch {
				busy.behind = nil
			}
			busy.behind = append(busy.behind, delivery)
		} else if !w.isRevoked(key, delivery) {
			if w.isStopping || len(w.lanes) == w.concurrency {
				break
			}
			w.lanes[key], starts = &lane{began: now}, append(starts, delivery)
		}
	}
	return starts
}

// isRevoked hands all events back if only the store knows the answer.
func (w *window) isRevoked(key string, delivery *reckonv1.Delivery) bool {
	revoked, isKnown := w.revocations[key]
	if !isKnown || delivery.Epoch > revoked.epoch || delivery.Id > revoked.lastID {
		delete(w.revocations, key)
		return false
	}
	if !revoked.isCertain {
		w.handBack()
	}
	return revoked.isCertain
}

// request asks for events only if a handler is free. Between two batches, other consumers can take over the keys.
func (w *window) request(freeHandlers int, hasStarted bool, now time.Time) {
	if len(w.acks) > 0 && (!hasStarted || !now.Before(w.acksDue)) {
		w.settle(&reckonv1.Settle{})
		w.acksDue = now.Add(ackDelay)
	}
	if w.demand < freeHandlers {
		affordable := int64(time.Duration(w.concurrency) * prefetchWork / max(w.handlerMean, 1))
		events := freeHandlers - w.demand
		if w.prefetchPause == 0 {
			events += int(min(affordable, w.acksInARow, int64(w.prefetchMax)))
		}
		w.sendDemand(&reckonv1.Demand{Kind: &reckonv1.Demand_Add{Add: uint64(events)}})
		w.demand, w.demanded = w.demand+events, now
	} else if w.demand > freeHandlers && now.Sub(w.demanded) >= w.tick {
		// With unmet demand, the store would repeat the event of a hanging handler until it is parked.
		w.sendDemand(&reckonv1.Demand{Kind: &reckonv1.Demand_Set{Set: uint64(freeHandlers)}})
		w.demand = freeHandlers
	}
}

func (w *window) sendDemand(demand *reckonv1.Demand) {
	w.demandSum += demand.GetAdd() + demand.GetSet()
	w.send(&reckonv1.ConsumeRequest{Message: &reckonv1.ConsumeRequest_Demand{Demand: demand}})
}

func (w *window) settle(settle *reckonv1.Settle) {
	settle.Ack, w.acks = w.acks, nil
	if !w.hasLeft && proto.Size(settle) > 0 {
		w.send(&reckonv1.ConsumeRequest{Message: &reckonv1.ConsumeRequest_Settle{Settle: settle}})
	}
}

func keyOf(delivery *reckonv1.Delivery) string {
	return cmp.Or(delivery.Key, delivery.Event.GetStreamId())
}

// shift removes the first item, and releases its memory.
func shift[Item any](queue *[]Item) Item {
	first := (*queue)[0]
	clear((*queue)[:1])
	*queue = (*queue)[1:]
	return first
}
