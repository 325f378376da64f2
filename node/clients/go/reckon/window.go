package reckon

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// window decides what one call of Consume requests, handles and reports; consume-cases.json has examples. It has no
// clock or lock. Call advance after each change, and at least once per tick.
type window struct {
	// send ends the requests if it gets nil.
	send func(*reckonv1.ConsumeRequest)
	handling
	opened                            *reckonv1.ConsumerOpened
	definition                        *Subscription
	prefetchMax                       int
	ackTimeout, runMax, waitMax, tick time.Duration

	waiting      []arrival
	lanes        map[string]*lane
	finishedKeys []string
	revocations  map[string]revocation
	acks         []uint64
	acksDue      time.Time

	checkDue, waitingRenewed time.Time

	// demand is the unmet demand. No delivery id exceeds demandSum, the sum of all demands.
	demand      int
	demandSum   uint64
	demanded    time.Time
	acksInARow  int64
	handlerMean time.Duration
	// prefetchPause is the number of events to handle without prefetching or batches. The next call continues with it.
	prefetchPause int
	// hung has the retries for the handlers that are given up. The caller removes them, and must not pass on their results.
	hung []*reckonv1.Retry

	isDraining, isStopping, hasAbandoned, hasLeft bool
	// needsNewCall is true if events are delivered again. Only a new call reports again that it has caught up.
	needsNewCall bool
}

// handling says how a consumer runs its handler. Batches need a concurrency of 1.
type handling struct {
	concurrency, batchMax int
	extendFor             time.Duration
}

// arrival is a delivery that waits for a free handler. Its ack timeout may be running.
type arrival struct {
	delivery *reckonv1.Delivery
	at       time.Time
}

// lane is a key that occupies a handler. The ack timeouts of the events behind the handler have not begun.
type lane struct {
	running, behind []*reckonv1.Delivery
	// renewed is when the ack timeout last began. The handler counts as hanging after runMax.
	began, renewed    time.Time
	runMax            time.Duration
	isLate, mayBeLate bool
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

func newWindow(opened *reckonv1.ConsumerOpened, how handling, send func(*reckonv1.ConsumeRequest)) *window {
	w := &window{send: send, handling: how, opened: opened, lanes: map[string]*lane{}, revocations: map[string]revocation{}}
	w.define(opened.GetSubscription().GetDefinition())
	return w
}

// update follows a changed definition. The store does not shorten running ack timeouts.
func (w *window) update(definition *Subscription, now time.Time) {
	for _, lane := range w.lanes {
		w.renew(lane, now)
	}
	w.checkDue = now
	w.waitingRenewed = now
	if chooseKeyWindow(definition, w.concurrency) != chooseKeyWindow(w.definition, w.concurrency) {
		w.handBack()
	}
	w.define(definition)
	for _, lane := range w.lanes {
		lane.runMax = max(lane.runMax, w.runMax)
	}
}

func (w *window) define(definition *Subscription) {
	w.definition = definition
	w.ackTimeout = cmp.Or(time.Duration(definition.GetAckTimeoutMs())*time.Millisecond, math.MaxInt64)
	w.runMax = w.ackTimeout + min(max(w.extendFor, 0), math.MaxInt64-w.ackTimeout)
	w.waitMax = min(w.ackTimeout/ackTimeoutDivisor, prefetchWaitMax)
	w.tick = min(w.waitMax/2, consumerTickMax)
	w.prefetchMax = 0
	// Without retries, a frozen process would let the store park all prefetched events.
	if definition.GetMaxRetries() > 0 && w.batchMax == 1 {
		share := int(definition.GetMaxInFlight() / max(definition.GetPoolSize(), 1))
		w.prefetchMax = max(0, min(share-w.concurrency, prefetchEventsMax))
	}
}

func (w *window) isDone() bool { return w.hasLeft && len(w.lanes) == 0 }

func (w *window) receive(deliveries []*reckonv1.Delivery, now time.Time) {
	w.demand = max(w.demand-len(deliveries), 0)
	w.enqueue(deliveries, now)
}

// batchOf returns all deliveries for the handler that starts with this one.
func (w *window) batchOf(first *reckonv1.Delivery) []*reckonv1.Delivery {
	return w.lanes[keyOf(first)].running
}

// finish records the result of a handler. A failure has one retry or park; nil acknowledges the event.
func (w *window) finish(delivery *reckonv1.Delivery, failure *reckonv1.Settle, now time.Time) (isLate bool) {
	key, isRetry := keyOf(delivery), len(failure.GetRetry()) > 0
	w.finishedKeys = append(w.finishedKeys, key)
	lane := w.lanes[key]
	took, renewed := now.Sub(lane.began), lane.renewed
	w.renew(lane, now)
	isLate = lane.isLate
	if len(lane.running) > 1 && lane.mayBeLate {
		w.handBack()
	}
	if len(lane.running) > 1 && failure != nil {
		// The events run again one by one, so that only the failing ones use up retries.
		later := w.waiting
		w.waiting, w.prefetchPause = nil, len(lane.running)
		w.enqueue(lane.running, renewed)
		w.waiting = append(w.waiting, later...)
		return isLate
	}
	w.acksInARow++
	w.prefetchPause = max(w.prefetchPause-1, 0)
	w.handlerMean += (took - w.handlerMean) / time.Duration(min(w.acksInARow, handlerSamples))
	if failure != nil {
		w.settle(failure)
		if !isRetry && w.opened.GetReportsUpdates() && !w.definition.GetHoldKey() && !lane.mayBeLate {
			return false
		}
	} else {
		w.acks = appendIDs(w.acks, lane.running)
		if took >= ackDelay {
			w.acksDue = now
		}
		if !lane.mayBeLate {
			return false
		}
	}
	w.acksInARow, w.needsNewCall = 0, w.needsNewCall || isRetry
	if isLate {
		// A handler that blocks the whole process lets prefetched events time out. They must not time out again.
		w.needsNewCall, w.prefetchPause = true, prefetchPauseEvents
	}
	// A late ack may have missed its timeout. The effect of a park depends on hold_key, which can change.
	w.revocations[key] = revocation{delivery.Epoch, w.demandSum, isRetry}
	if len(w.revocations) > revokedKeysMax {
		w.handBack()
	}
	return isLate
}

// abandon stops because a handler has ended without a result.
func (w *window) abandon(delivery *reckonv1.Delivery) {
	w.finishedKeys = append(w.finishedKeys, keyOf(delivery))
	w.isStopping, w.hasAbandoned = true, true
}

// answerStandby answers the message that the consumer is on standby. After an ack timeout, the store waits for a request.
func (w *window) answerStandby() {
	if !w.hasLeft {
		w.sendDemand(&reckonv1.Demand{Kind: &reckonv1.Demand_Add{}})
	}
}

// drain requests no more events, and leaves after the received ones.
func (w *window) drain() { w.isDraining = true }

// stop leaves after the running handlers.
func (w *window) stop() { w.isStopping = true }

// handBack replaces the call. Only the end of a call returns events without counting a failure.
func (w *window) handBack() { w.isStopping, w.needsNewCall = true, true }

// advance sends the requests that are due, and returns the deliveries whose handlers must start.
func (w *window) advance(now time.Time) []*reckonv1.Delivery {
	isCheckDue := !now.Before(w.checkDue)
	if isCheckDue {
		w.checkDue = now.Add(w.waitMax)
		w.giveUpHanging(now)
	}
	var waited time.Duration
	if len(w.waiting) > 0 {
		waited = now.Sub(w.waiting[0].at)
	}
	silence := min(waited, now.Sub(w.waitingRenewed))
	// A new call would wait for the slowest handler, and no other consumer could take the events.
	mayWait := w.opened.GetCanExtend() && w.concurrency > 1 && w.definition.GetPoolSize() == 1 && silence < w.ackTimeout/2
	if waited > w.waitMax && !mayWait {
		w.handBack()
	}
	starts := w.assignWaiting(w.continueLanes(now), now)
	switch isEnding := w.isStopping || w.isDraining; {
	case w.hasLeft:
	case isEnding && len(w.lanes) == 0 || silence > w.ackTimeout-w.waitMax:
		w.settle(&reckonv1.Settle{RestIsUnhandled: len(w.lanes) == 0 && !w.hasAbandoned})
		w.send(nil)
		w.isStopping, w.hasLeft = true, true
	default:
		if isCheckDue && w.opened.GetCanExtend() {
			w.extend(now)
		}
		freeHandlers := w.concurrency - len(w.lanes)
		if isEnding {
			freeHandlers = 0
		}
		w.request(freeHandlers*w.batchSize(), len(starts) > 0, now)
	}
	return starts
}

func (w *window) renew(l *lane, now time.Time) {
	silence := now.Sub(l.renewed)
	l.isLate = l.isLate || silence > w.ackTimeout
	l.mayBeLate = l.mayBeLate || silence >= w.ackTimeout-2*w.waitMax
	l.renewed = now
}

func (w *window) giveUpHanging(now time.Time) {
	var hanging []*lane
	for key, lane := range w.lanes {
		if now.Sub(lane.began) >= lane.runMax && !slices.Contains(w.finishedKeys, key) {
			hanging = append(hanging, lane)
		}
	}
	slices.SortFunc(hanging, func(a, b *lane) int { return cmp.Compare(a.running[0].Id, b.running[0].Id) })
	for _, lane := range hanging {
		reason := fmt.Sprintf("the handler did not end within %d ms", lane.runMax.Milliseconds())
		retry := &reckonv1.Retry{Id: lane.running[0].Id, Reason: reason}
		w.finish(lane.running[0], &reckonv1.Settle{Retry: []*reckonv1.Retry{retry}}, now)
		w.hung = append(w.hung, retry)
	}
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
			next := shift(&lane.behind)
			starts = append(starts, w.openLane(next, lane.behind, now))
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
		if busy := w.lanes[key]; busy != nil && w.batchMax == 1 {
			if len(busy.behind) > 0 && busy.behind[0].Epoch < delivery.Epoch {
				busy.behind = nil
			}
			busy.behind = append(busy.behind, delivery)
		} else if !w.isRevoked(key, delivery) {
			if !w.isStopping && len(w.lanes) < w.concurrency {
				starts = append(starts, w.openLane(delivery, nil, now))
			} else if w.isStopping || len(starts) == 0 || !w.joinBatch(starts[0], delivery) {
				break
			}
		}
	}
	return starts
}

func (w *window) openLane(first *reckonv1.Delivery, behind []*reckonv1.Delivery, now time.Time) *reckonv1.Delivery {
	w.lanes[keyOf(first)] = &lane{running: []*reckonv1.Delivery{first}, behind: behind, began: now, renewed: now, runMax: w.runMax}
	return first
}

func (w *window) batchSize() int {
	if w.prefetchPause > 0 {
		return 1
	}
	return w.batchMax
}

// joinBatch lets a retried event run alone, because it may fail again.
func (w *window) joinBatch(first, delivery *reckonv1.Delivery) (fits bool) {
	lane := w.lanes[keyOf(first)]
	if fits = len(lane.running) < w.batchSize() && max(first.Attempt, delivery.Attempt) <= 1; fits {
		lane.running = append(lane.running, delivery)
	}
	return fits
}

// extend restarts the ack timeouts of slow handlers, and of the events that wait for them.
func (w *window) extend(now time.Time) {
	var ids []uint64
	for _, lane := range w.lanes {
		if now.Sub(lane.began) >= w.waitMax {
			w.renew(lane, now)
			ids = appendIDs(ids, lane.running)
		}
	}
	if len(ids) > 0 {
		w.waitingRenewed = now
		for _, waiting := range w.waiting {
			ids = append(ids, waiting.delivery.Id)
		}
	}
	for _, lane := range w.lanes {
		// The store has taken back the handler's event, so the timeout of the next delivery is running.
		if len(lane.behind) > 0 && lane.behind[0].Epoch > lane.running[0].Epoch {
			ids = append(ids, lane.behind[0].Id)
		}
	}
	if len(ids) > 0 {
		slices.Sort(ids)
		w.settle(&reckonv1.Settle{Extend: ids})
	}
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
func (w *window) request(capacity int, hasStarted bool, now time.Time) {
	if len(w.acks) > 0 && (!hasStarted || !now.Before(w.acksDue)) {
		w.settle(&reckonv1.Settle{})
		w.acksDue = now.Add(ackDelay)
	}
	if w.demand < capacity {
		affordable := int64(time.Duration(w.concurrency) * prefetchWork / max(w.handlerMean, 1))
		events := capacity - w.demand
		if w.prefetchPause == 0 {
			events += int(min(affordable, w.acksInARow, int64(w.prefetchMax)))
		}
		w.sendDemand(&reckonv1.Demand{Kind: &reckonv1.Demand_Add{Add: uint64(events)}})
		w.demand, w.demanded = w.demand+events, now
	} else if w.demand > capacity && now.Sub(w.demanded) >= w.tick {
		// With unmet demand, further events would wait here for a slow handler.
		w.sendDemand(&reckonv1.Demand{Kind: &reckonv1.Demand_Set{Set: uint64(capacity)}})
		w.demand = capacity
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

func appendIDs(ids []uint64, deliveries []*reckonv1.Delivery) []uint64 {
	for _, delivery := range deliveries {
		ids = append(ids, delivery.Id)
	}
	return ids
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
