// Package reckon is the client of Reckon, a replicated event store.
//
// [Connect] returns a [Client]. Its calls retry until the timeout of the URL passes or their context ends. A pointer to
// options may always be nil. Test errors with [errors.Is] for a [Reason], or with [errors.As] for an error type.
package reckon

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/attributes"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// Version is the version of this module.
const Version = "0.3.0"

// Client is a connection to a store. It is safe for concurrent use, so a program needs only one.
type Client struct {
	settings       settings
	attemptTimeout time.Duration
	dialOptions    []grpc.DialOption
	encoder        Encoder
	conn           *grpc.ClientConn
	streams        reckonv1.StreamsClient
	snapshots      reckonv1.SnapshotsClient
	subscriptions  reckonv1.SubscriptionsClient
	changes        reckonv1.ChangesClient
	recent         *recentFolds
	unanswered     boundedMap[requestKey, attemptCounter]
	// multiplexer is nil if each request has its own call.
	multiplexer *multiplexer

	resolver *manual.Resolver
	// turn rises when the client leaves a node, and selects the next one. turnLock protects it and leaderProbedAt.
	turn           atomic.Int64
	turnLock       sync.Mutex
	leaderProbedAt time.Time
}

// Connect returns a client for reckon://host[:7430][,host...], or for reckons://... with TLS. The URL can have the
// parameters ca_file, token_file, certificate_file, key_file, server_name and store, which imply TLS, timeout and
// multiplex.
//
// Connect checks the URL and its files; the first call opens the connection. The options are for additions such as
// tracing, [WithEncoder] and [WithMultiplexing].
func Connect(url string, options ...grpc.DialOption) (*Client, error) {
	settings, err := parseURL(url)
	if err != nil {
		return nil, fmt.Errorf("invalid URL of the store: %w", err)
	}
	defaults, err := credentialOptions(settings)
	if err != nil {
		return nil, err
	}
	c := &Client{settings: settings, attemptTimeout: attemptTimeoutFirst, resolver: manual.NewBuilderWithScheme("reckon")}
	c.recent = &recentFolds{}
	c.multiplexer = newMultiplexer(c, options)
	c.resolver.InitialState(c.orderAddresses(0))
	delays := backoff.Config{BaseDelay: backoffFirst, Multiplier: 2, Jitter: backoffJitter, MaxDelay: backoffMax}
	defaults = append(defaults,
		grpc.WithResolvers(c.resolver),
		grpc.WithUserAgent("reckon-go/"+Version),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: delays, MinConnectTimeout: connectTimeout}),
		// For a caller that replaces the transport credentials, and with them the faster check of keptAlive.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: grpcKeepAlive, Timeout: grpcKeepAlive}),
		// gRPC would size its windows with a ping and a window update for each answer.
		grpc.WithStaticStreamWindowSize(callWindowBytes),
		grpc.WithStaticConnWindowSize(connectionWindowBytes),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(messageBytesMax)),
	)
	for _, option := range options {
		if option, isEncoder := option.(encoderOption); isEncoder {
			c.encoder = option.encoder
		}
	}
	c.dialOptions = append(defaults, options...)
	if c.conn, err = grpc.NewClient("reckon:///"+settings.addresses[0], c.dialOptions...); err != nil {
		return nil, err
	}
	c.streams = reckonv1.NewStreamsClient(c.conn)
	c.snapshots = reckonv1.NewSnapshotsClient(c.conn)
	c.subscriptions = reckonv1.NewSubscriptionsClient(c.conn)
	c.changes = reckonv1.NewChangesClient(c.conn)
	return c, nil
}

// Close closes the connection. Running and later calls fail with [ErrClosed].
func (c *Client) Close() error { return c.conn.Close() }

// Conn returns the connection with its credentials, for the stubs of all services:
//
//	reckonv1.NewSchemasClient(client.Conn())
//
// Stubs do not retry. [Call] adds retries and typed errors.
func (c *Client) Conn() grpc.ClientConnInterface { return c.conn }

// leaveNode sends later calls over a new connection, beginning with the next address. Open calls continue. gRPC does
// this itself only if the connection breaks, and not for a node that hangs or is cut off from the leader.
func (c *Client) leaveNode(turn int64, hasTimedOut bool) {
	c.turnLock.Lock()
	defer c.turnLock.Unlock()
	// A paused node accepts a connection, but does not complete its handshake.
	state := c.conn.GetState()
	if c.turn.Load() == turn && (state == connectivity.Ready || hasTimedOut && state == connectivity.Connecting) {
		c.resolver.UpdateState(c.orderAddresses(turn + 1))
		c.turn.Add(1)
	}
}

func (c *Client) orderAddresses(turn int64) (state resolver.State) {
	// gRPC keeps its connection unless the address differs in some attribute.
	mark := attributes.New("turn", turn)
	all := c.settings.addresses
	for index := range all {
		address := all[(int(turn)+index)%len(all)]
		state.Addresses = append(state.Addresses, resolver.Address{Addr: address, ServerName: address, Attributes: mark})
	}
	return state
}
