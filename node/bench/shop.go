// The load of `reckon bench commands` through the Go package, on the orders of `reckon bench orders`. It prints a
// report as JSON. A failed command ends it.
package main

import (
	"context"
	"crypto/sha1"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
	"uuid"

	"google.golang.org/grpc"

	"reckon.dev/reckon.git/node/clients/go/reckon"
)

const (
	// The same as in `reckon bench`.
	dataVariants, dataBytes = 4096, 224
	warmUpMax               = time.Second
)

var (
	node        = flag.String("node", "", "the address of the only node that the clients can reach")
	parameters  = flag.String("parameters", "", "the parameters of the URL")
	orders      = flag.Int("orders", 1, "the number of orders in the store")
	clients     = flag.Int("clients", 1, "the most concurrent commands")
	connections = flag.Int("connections", 1, "the number of connections that the clients share")
	duration    = flag.Duration("duration", time.Second, "the time to measure")
	rate        = flag.Int("rate", 0, "start this many commands per second, independent of the answers")
	last        = flag.Uint64("last", 0, "read only this many events, from the end of the order")
	reads       = flag.Bool("reads", true, "read the order before the append, and expect its version")
	journalFile = flag.String("journal", "", "write position and time of each acknowledgement to this file, as CSV")

	journal *log.Logger
	stores  []*reckon.Client
	data    [dataVariants][]byte
)

type report map[string]any

func main() {
	flag.Parse()
	*clients = min(*clients, *orders)
	for index := range data {
		data[index] = createData()
	}
	for range *connections {
		url := "reckon://" + *node + "?" + *parameters
		stores = append(stores, must(reckon.Connect(url, grpc.WithContextDialer(dial), reckon.WithMultiplexing(nil))))
	}
	if *journalFile != "" {
		journal = log.New(must(os.Create(*journalFile)), "", 0)
	}
	run := runClosedLoop
	if *rate > 0 {
		run = runOpenLoop
	}
	run(min(*duration/5, warmUpMax))
	fmt.Printf("%s\n", must(json.Marshal(run(*duration))))
}

// dial keeps the package at one node, as a network does that exposes only a Service.
func dial(ctx context.Context, address string) (net.Conn, error) {
	if address != *node {
		return nil, errors.New("the benchmark uses only " + *node)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

func createData() []byte {
	line := must(json.Marshal(map[string]any{
		"customerId": uuid.NewV4(), "productId": uuid.NewV4(), "addedAt": time.Now().UTC(), "currency": "EUR",
		"quantity": 1 + rand.N(9), "unitPrice": float64(rand.N(100_000)) / 100, "warehouse": fmt.Sprint("W-", rand.N(200)),
	}))
	return fmt.Appendf(nil, "%-*s", dataBytes, line)
}

// handleCommand uses a random order of the client's own share, so commands do not conflict.
func handleCommand(client int) {
	ctx, store, share := context.Background(), stores[client%len(stores)], *orders / *clients
	order := binary.LittleEndian.AppendUint64(nil, uint64(client*share+rand.N(share)))
	stream := "bench-" + deriveUUID(order).String()
	event := reckon.NewEvent{ID: uuid.NewV4().String(), Type: "Benched", Data: json.RawMessage(data[rand.N(dataVariants)])}
	appended := must(store.Append(ctx, stream, expect(ctx, store, stream), event))
	if journal != nil {
		journal.Printf("%d,%s", appended.LastPosition, time.Now().Format(time.RFC3339Nano))
	}
}

func expect(ctx context.Context, store *reckon.Client, stream string) reckon.Expectation {
	if !*reads {
		return reckon.AnyVersion
	}
	var version uint64
	for event, err := range store.Read(ctx, stream, &reckon.ReadOptions{Backward: *last > 0, Limit: *last}) {
		version = max(version, must(event, err).Version)
	}
	return reckon.AtVersion(version)
}

func runClients(work func(client int)) {
	var group sync.WaitGroup
	for client := range *clients {
		group.Go(func() { work(client) })
	}
	group.Wait()
}

func runClosedLoop(duration time.Duration) report {
	latencies, started := make([][]time.Duration, *clients), time.Now()
	runClients(func(client int) {
		for latencies[client] == nil || time.Since(started) < duration {
			sent := time.Now()
			handleCommand(client)
			latencies[client] = append(latencies[client], time.Since(sent))
		}
	})
	return summarize(slices.Concat(latencies...), time.Since(started))
}

// runOpenLoop counts each latency from the time at which the command was due. It also reports each second.
func runOpenLoop(duration time.Duration) report {
	latencies := make([]time.Duration, max(1, int(duration.Seconds()*float64(*rate))))
	lateness := make([]time.Duration, len(latencies) / *rate + 1)
	queue := make(chan int, len(latencies))
	started := time.Now()
	sinceDue := func(number int) time.Duration {
		return time.Since(started) - time.Duration(number)*time.Second/time.Duration(*rate)
	}
	go func() {
		defer close(queue)
		for number := range latencies {
			// time.Sleep can round up to a millisecond, which would raise the median.
			for early := -sinceDue(number); early > 0; early = -sinceDue(number) {
				_ = syscall.Nanosleep(new(syscall.NsecToTimespec(early.Nanoseconds())), nil)
			}
			second := number / *rate
			lateness[second] = max(lateness[second], sinceDue(number))
			queue <- number
		}
	}()
	runClients(func(client int) {
		for number := range queue {
			handleCommand(client)
			latencies[number] = sinceDue(number)
		}
	})
	took := time.Since(started)
	var seconds []report
	for part := range slices.Chunk(latencies, *rate) {
		second := computePercentiles(part)
		second["late"] = lateness[len(seconds)].Microseconds()
		seconds = append(seconds, second)
	}
	whole := summarize(latencies, took)
	whole["started"], whole["each_second_us"] = float64(started.UnixMicro())/1e6, seconds
	return whole
}

func summarize(latencies []time.Duration, took time.Duration) report {
	return report{
		"operations":            len(latencies),
		"operations_per_second": float64(len(latencies)) / took.Seconds(),
		"latency_us":            computePercentiles(latencies),
	}
}

func computePercentiles(latencies []time.Duration) report {
	slices.Sort(latencies)
	at := func(permille int) int64 { return latencies[(len(latencies)*permille-1)/1000].Microseconds() }
	return report{"p50": at(500), "p99": at(990), "p99.9": at(999), "max": at(1000)}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

var namespaceOID = uuid.MustParse("6ba7b812-9dad-11d1-80b4-00c04fd430c8")

// deriveUUID returns the UUID of version 5 for a name, as `reckon bench orders` does.
func deriveUUID(name []byte) uuid.UUID {
	sum := sha1.Sum(append(namespaceOID[:], name...))
	sum[6] = sum[6]&0x0f | 0x50
	sum[8] = sum[8]&0x3f | 0x80
	return uuid.UUID(sum[:16])
}
