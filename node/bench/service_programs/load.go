// The load of ../service in Go. Its argument is a task as JSON. It also fills the stores.
// No two callers share an order, so a conflict means a wrong read, and ends the program.
package main

import (
	"context"
	"crypto/md5"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"reckon.dev/reckon.git/node/clients/go/reckon"
)

const (
	eventsPerOrder  = 10
	ordersPerAppend = 100
	fillers         = 4
)

const (
	warmingUp = iota
	measuring
	ended
)

var (
	task struct {
		// One of both is set.
		Reckon, Postgres        string
		Orders, Clients, Rate   int
		WarmUpMs                int `json:"warm_up_ms"`
		MeasuredMs              int `json:"measured_ms"`
		Fill, Locked, Scattered bool
	}
	ctx = context.Background()
)

type store interface {
	handleCommand(stream string)
	// fill appends count events to each stream, from this version on.
	fill(streams []string, version, count int)
}

type itemAdded struct {
	CustomerID string  `json:"customerId"`
	ProductID  string  `json:"productId"`
	Quantity   int     `json:"quantity"`
	UnitPrice  float64 `json:"unitPrice"`
	Currency   string  `json:"currency"`
	Warehouse  string  `json:"warehouse"`
	AddedAt    string  `json:"addedAt"`
}

type order struct{ events, quantity int }

func main() {
	check(json.Unmarshal([]byte(os.Args[1]), &task))
	var target store
	if task.Reckon != "" {
		target = eventStore{must(reckon.Connect(task.Reckon))}
	} else {
		target = connectTable()
	}
	if task.Fill {
		fill(target)
		return
	}
	latencies := measure(target)
	must(io.ReadAll(os.Stdin))
	check(json.NewEncoder(os.Stdout).Encode(latencies))
}

// measure returns the latencies in milliseconds.
func measure(target store) []float64 {
	var phase atomic.Int32
	var callers sync.WaitGroup
	latencies := make([][]float64, task.Clients)
	began := time.Now()
	for client := range task.Clients {
		callers.Go(func() {
			for turn := client; phase.Load() != ended; turn += task.Clients {
				due := time.Now()
				if task.Rate > 0 {
					due = began.Add(time.Duration(turn) * time.Second / time.Duration(task.Rate))
					time.Sleep(time.Until(due))
				}
				target.handleCommand(nameOrder(rand.N(task.Orders/task.Clients)*task.Clients + client))
				if phase.Load() == measuring {
					latencies[client] = append(latencies[client], 1000*time.Since(due).Seconds())
				}
			}
		})
	}
	for _, milliseconds := range []int{task.WarmUpMs, task.MeasuredMs} {
		time.Sleep(time.Duration(milliseconds) * time.Millisecond)
		fmt.Println(phase.Add(1))
	}
	callers.Wait()
	return append([]float64{}, slices.Concat(latencies...)...)
}

func fill(target store) {
	count := eventsPerOrder
	if task.Scattered {
		count = 1
	}
	for version := 0; version < eventsPerOrder; version += count {
		var streams []string
		for _, number := range rand.Perm(task.Orders) {
			streams = append(streams, nameOrder(number))
		}
		var running sync.WaitGroup
		for share := range slices.Chunk(streams, max(1, len(streams)/fillers)) {
			running.Go(func() {
				for part := range slices.Chunk(share, ordersPerAppend) {
					target.fill(part, version, count)
				}
			})
		}
		running.Wait()
	}
}

func nameOrder(number int) string {
	return fmt.Sprintf("order-%x", md5.Sum([]byte(strconv.Itoa(number))))
}

func addItem() itemAdded {
	return itemAdded{
		CustomerID: uuid.NewV4().String(), ProductID: uuid.NewV4().String(), Quantity: 1 + rand.N(9),
		UnitPrice: float64(rand.N(50_000)) / 100, Currency: "EUR", Warehouse: fmt.Sprint("W-", rand.N(200)),
		AddedAt: time.Now().Format(time.RFC3339Nano),
	}
}

func (o order) evolve(decode func(any) error) (order, error) {
	var added struct{ Quantity int }
	err := decode(&added)
	return order{o.events + 1, o.quantity + added.Quantity}, err
}

type eventStore struct{ client *reckon.Client }

func (s eventStore) handleCommand(stream string) {
	must(reckon.Decide(ctx, s.client, stream, reckon.Decider[order]{
		Attempts: 1,
		Initial:  func() order { return order{} },
		Evolve:   func(state order, event reckon.Event) (order, error) { return state.evolve(event.Decode) },
		Decide: func(state order) ([]reckon.NewEvent, error) {
			checkOrder(state)
			return []reckon.NewEvent{{Type: "ItemAdded", Data: addItem()}}, nil
		},
	}))
}

func (s eventStore) fill(streams []string, version, count int) {
	var appends []reckon.StreamAppend
	for _, stream := range streams {
		part := reckon.StreamAppend{Stream: stream, Expect: reckon.NoStream}
		if version > 0 {
			part.Expect = reckon.AtVersion(uint64(version - 1))
		}
		for range count {
			part.Events = append(part.Events, reckon.NewEvent{Type: "ItemAdded", Data: addItem()})
		}
		appends = append(appends, part)
	}
	must(s.client.AppendMany(ctx, appends, nil))
}

// table checks the expected version by its unique index on stream and version. pgx prepares each statement.
type table struct{ pool *pgxpool.Pool }

const insert = "insert into events (type, id, stream, version, data) select 'ItemAdded', "

func connectTable() table {
	size := max(task.Clients, fillers)
	pool := must(pgxpool.New(ctx, fmt.Sprintf("%s&pool_min_conns=%d&pool_max_conns=%[2]d", task.Postgres, size)))
	for check(pool.Ping(ctx)); pool.Stat().ConstructingConns() > 0; {
		time.Sleep(10 * time.Millisecond)
	}
	return table{pool}
}

func (t table) handleCommand(stream string) {
	var state order
	var version int
	var eventType string
	var data []byte
	decode := func(target any) error { return json.Unmarshal(data, target) }
	rows := must(t.pool.Query(ctx, "select version, type, data from events where stream = $1 order by version", stream))
	must(pgx.ForEachRow(rows, []any{&version, &eventType, &data}, func() (err error) {
		state, err = state.evolve(decode)
		return err
	}))
	checkOrder(state)
	statement := insert + "$1, $2, $3, $4"
	if task.Locked {
		statement += " from pg_advisory_xact_lock(1)"
	}
	must(t.pool.Exec(ctx, statement, createID(), stream, version+1, must(json.Marshal(addItem()))))
}

func (t table) fill(streams []string, version, count int) {
	var ids [][16]byte
	var names, data []string
	var versions []int32
	for _, stream := range streams {
		for number := range count {
			ids = append(ids, createID())
			names = append(names, stream)
			versions = append(versions, int32(version+number))
			data = append(data, string(must(json.Marshal(addItem()))))
		}
	}
	const rows = "new.* from unnest($1::uuid[], $2::text[], $3::int[], $4::text[]) new"
	must(t.pool.Exec(ctx, insert+rows, ids, names, versions, data))
}

// createID returns an id of version 7, like those that Reckon's packages create.
func createID() [16]byte { return uuid.NewV7() }

func checkOrder(state order) {
	if state.events < eventsPerOrder {
		log.Fatalf("an order has only %d events", state.events)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
