package reckon

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// leaderHeader has the client address of the leader, in the answer to a forwarded append.
const leaderHeader = "reckon-leader"

// followLeader moves later calls to the leader if the URL has its address. It does not wait for the move.
func (c *Client) followLeader(address string) {
	index := slices.Index(c.settings.addresses, address)
	if index < 0 {
		return
	}
	c.turnLock.Lock()
	defer c.turnLock.Unlock()
	if time.Since(c.leaderProbedAt) >= leaderProbeInterval {
		c.leaderProbedAt = time.Now()
		go c.moveIfReachable(index, c.turn.Load())
	}
}

func (c *Client) moveIfReachable(index int, turn int64) {
	if c.probe(c.settings.addresses[index]) != nil {
		return
	}
	c.turnLock.Lock()
	defer c.turnLock.Unlock()
	if c.turn.Load() == turn {
		count := int64(len(c.settings.addresses))
		next := (turn/count+1)*count + int64(index)
		c.resolver.UpdateState(c.orderAddresses(next))
		c.turn.Store(next)
	}
}

// probe makes a call that has no effect and needs no right, on a connection of its own.
func (c *Client) probe(address string) error {
	conn, err := grpc.NewClient("passthrough:///"+address, c.dialOptions...)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), c.attemptTimeout)
	defer cancel()
	_, err = reckonv1.NewStreamsClient(conn).CheckExpression(ctx, &reckonv1.CheckExpressionRequest{Expression: "true"})
	return err
}
