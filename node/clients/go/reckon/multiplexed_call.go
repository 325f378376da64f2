package reckon

import (
	"runtime"
	"slices"
	"sync"

	rpc "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

type multiplexStream = reckonv1.Multiplexer_MultiplexClient

// multiplexedCall has the items of one call, from their submission to their answers.
type multiplexedCall struct {
	// turn is that of the client when the call was opened.
	turn int64
	// changed tells send about new items, or about the end.
	changed chan struct{}

	lock          sync.Mutex
	unsent        []*reckonv1.MultiplexedItem
	waiting       map[uint64]waitingItem
	nextNumber    uint64
	declinedReads int
	isClosed      bool
}

type waitingItem struct {
	isRead bool
	answer chan<- itemAnswer
}

type itemAnswer struct {
	result []byte
	err    error
}

func newMultiplexedCall(turn int64) *multiplexedCall {
	return &multiplexedCall{turn: turn, changed: make(chan struct{}, 1), waiting: map[uint64]waitingItem{}}
}

// submit returns nil if the call does not take the item.
func (c *multiplexedCall) submit(item *reckonv1.MultiplexedItem) <-chan itemAnswer {
	_, isRead := item.Request.(*reckonv1.MultiplexedItem_Read)
	answer := make(chan itemAnswer, 1)
	c.lock.Lock()
	defer c.lock.Unlock()
	if c.isClosed || len(c.waiting) >= itemsInFlightMax || isRead && c.declinedReads >= declinedReadsMax {
		return nil
	}
	c.waiting[c.nextNumber] = waitingItem{isRead, answer}
	c.nextNumber++
	c.unsent = append(c.unsent, item)
	c.notify()
	return answer
}

// close ends the requests after the submitted items.
func (c *multiplexedCall) close() {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.isClosed = true
	c.notify()
}

func (c *multiplexedCall) notify() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// send sends the items until the call is closed. receive reports the cause of a failure.
func (c *multiplexedCall) send(stream multiplexStream) {
	for isClosed := false; !isClosed; {
		<-c.changed
		// Goroutines that are ready add their items first.
		runtime.Gosched()
		c.lock.Lock()
		items := c.unsent
		c.unsent = nil
		isClosed = c.isClosed
		c.lock.Unlock()
		for part := range slices.Chunk(items, messageItemsMax) {
			if stream.Send(&reckonv1.MultiplexRequest{Items: part}) != nil {
				return
			}
		}
	}
	_ = stream.CloseSend()
}

// receive delivers the answers, and returns why the call has ended.
func (c *multiplexedCall) receive(stream multiplexStream, followLeader func(address string)) error {
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		followLeader(response.Leader)
		c.deliver(response)
	}
}

func (c *multiplexedCall) deliver(response *reckonv1.MultiplexResponse) {
	c.lock.Lock()
	defer c.lock.Unlock()
	for _, answer := range response.Answers {
		item, isWaiting := c.waiting[answer.Number]
		if !isWaiting {
			continue
		}
		delete(c.waiting, answer.Number)
		if item.isRead && answer.Outcome == nil {
			c.declinedReads++
		} else if item.isRead && c.declinedReads > 0 {
			c.declinedReads--
		}
		item.answer <- convertAnswer(answer)
	}
	if response.DeclinedFrom == nil {
		return
	}
	c.isClosed = true
	c.notify()
	for number, item := range c.waiting {
		if number >= *response.DeclinedFrom {
			delete(c.waiting, number)
			item.answer <- itemAnswer{err: errNeedsOwnCall}
		}
	}
}

func (c *multiplexedCall) hasUnanswered() bool {
	c.lock.Lock()
	defer c.lock.Unlock()
	return len(c.waiting) > 0
}

// abandon fails the unanswered items. The cause must not look like a refusal of an item, which may have taken effect.
func (c *multiplexedCall) abandon(cause error) {
	broken := status.Errorf(codes.Unavailable, "the multiplexed call broke: %s", status.Convert(cause).Message())
	c.lock.Lock()
	defer c.lock.Unlock()
	for _, item := range c.waiting {
		item.answer <- itemAnswer{err: broken}
	}
	clear(c.waiting)
}

func convertAnswer(answer *reckonv1.MultiplexedAnswer) itemAnswer {
	switch outcome := answer.Outcome.(type) {
	case *reckonv1.MultiplexedAnswer_Result:
		return itemAnswer{result: outcome.Result}
	case *reckonv1.MultiplexedAnswer_Failed:
		var refusal rpc.Status
		// Without valid details, the failure has no reason.
		_ = proto.Unmarshal(outcome.Failed.Details, &refusal)
		refusal.Code = outcome.Failed.Code
		refusal.Message = outcome.Failed.Message
		return itemAnswer{err: status.ErrorProto(&refusal)}
	}
	return itemAnswer{err: errNeedsOwnCall}
}
