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

	// The shortest time between two attempts to move to the leader.
	leaderProbeInterval = 10 * time.Second

	// A client opens a multiplexed call in each period in which it has this many short requests. A new call has the
	// current token, and proxies choose its node anew.
	multiplexPeriod      = time.Second
	multiplexRequestsMin = 16
	// A call without a successor takes items for this time.
	multiplexLifetime = 2 * time.Second
	// After a failure, the client makes only single calls for a time that doubles with each further failure.
	multiplexPauseFirst = 2 * time.Second
	multiplexPauseMax   = time.Minute
	// A larger request has its own call, so that its transfer delays no other.
	itemBytesMax = 8 << 10
	// The items of one message. A node accepts twice their bytes.
	messageItemsMax = 64
	// The unanswered items of a call. A node would read no further one.
	itemsInFlightMax = 1024
	// A call takes no more reads when the node has declined this many more than it has recently answered.
	declinedReadsMax = 8

	// A reader of changes pauses for the interval between two reports, and waits for each at most for the timeout.
	reportInterval = time.Second
	reportTimeout  = time.Second

	connectTimeout = 3 * time.Second
	// A connection is pinged after the interval without a received byte, and closed after the timeout without one.
	keepAliveInterval = 2 * time.Second
	keepAliveTimeout  = 3 * time.Second
	// The shortest interval that grpc-go allows.
	grpcKeepAlive = 10 * time.Second
	// A ping also follows this many sent bytes: two seconds at 1 Mbit/s.
	pingDistanceBytes = 256 << 10

	// A consumer prefetches the events that its handlers process in this time, which is many round trips.
	prefetchWork      = 20 * time.Millisecond
	prefetchEventsMax = 256
	// It hands events back that have waited for a free handler for this time, or for this part of their ack timeout.
	prefetchWaitMax   = time.Second
	ackTimeoutDivisor = 8
	consumerTickMax   = 100 * time.Millisecond
	// After an ack timeout, it handles this many events without prefetching.
	prefetchPauseEvents = 1000
	// The mean time of a handler reflects about this many events.
	handlerSamples = 16
	// The acks of faster handlers share a message.
	ackDelay = 5 * time.Millisecond
	// A consumer remembers this many keys with a failed event. Then it opens a new call.
	revokedKeysMax = 10_000
	// The highest max_in_flight of a subscription.
	concurrencyMax = 100_000

	// The bytes that a node may send ahead, for one call and for all calls of a connection.
	callWindowBytes       = 4 << 20
	connectionWindowBytes = 16 << 20
	// A token file that seems unchanged is read again after this time. It is also the coarsest step of a file's time.
	tokenAgeMax = time.Second

	// Twice the size of the largest append or snapshot.
	messageBytesMax = 16 << 20
	// The store keeps this much of the reason for a retry or a parked event. It names at most this many errors.
	reasonBytesMax  = 1024
	reasonErrorsMax = 8
	// The search for ErrPark ends after this many wrapped errors.
	causesMax = 1000
	// The store shortens a longer delay.
	retryDelayMax = 24 * time.Hour
	// A cancelled handler that runs for longer has overlapped its retry under the default backoff.
	cancellationGrace = 100 * time.Millisecond
	// An update of a subscription begins again after a concurrent one.
	updateAttemptsMax = 10
	// A handler may run for this time beyond the ack timeout.
	extendDefault      = 10 * time.Minute
	batchEventsDefault = 100

	// The repetition of this many calls without an answer continues the numbers of their attempts.
	unansweredCallsRemembered = 10_000

	// An equal warning is repeated after this time, or after this many other ones.
	warningInterval    = time.Minute
	warningsRemembered = 1000

	// SnapshotEvery keeps this many snapshots of a stream.
	snapshotsKept = 3
	// Half of the metadata of a snapshot.
	revisionsBytesMax = 32 << 10
	// SaveSnapshot knows the upcasts of at least this many states. A decision has up to two.
	foldsRemembered             = 2000
	verifiedSnapshotsRemembered = 10_000
	// The comparison of two states gives up at a longer path of fields.
	statePathBytesMax     = 4096
	decideAttemptsDefault = 10
)
