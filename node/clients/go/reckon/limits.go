package reckon

import "time"

const (
	portDefault = "7430"
	// Several times longer than the slowest failover.
	timeoutDefault = 10 * time.Second
	// A node delays an append by up to a second during an election. The timeout doubles each time that it passes, so
	// that a large append over a slow connection succeeds too.
	attemptTimeoutFirst = 2 * time.Second

	backoffFirst = 20 * time.Millisecond
	// With the jitter of gRPC, a node that has returned is found within a second.
	backoffMax    = 800 * time.Millisecond
	backoffJitter = 0.2

	connectTimeout = 3 * time.Second
	// A connection is pinged after the interval without a received byte, and closed after the timeout without one.
	keepAliveInterval = 2 * time.Second
	keepAliveTimeout  = 3 * time.Second
	// The shortest interval that grpc-go allows.
	grpcKeepAlive = 10 * time.Second
	// A ping also follows this many sent bytes: two seconds at 1 Mbit/s.
	pingDistanceBytes = 256 << 10

	// Twice the size of the largest append or snapshot.
	messageBytesMax = 16 << 20
	// The text of a handler's error is stored with a parked event.
	reasonCharsMax = 1000

	decideAttemptsDefault = 10
)
