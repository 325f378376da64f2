package cases

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"testing"
	"time"

	"reckon.dev/reckon.git/node/clients/go/reckon"
	"reckon.dev/reckon.git/node/clients/go/reckontest"
	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

const historySteps = 14

// account omits a field from its JSON.
type account struct {
	decimal
	omitted int
}

type entry struct {
	Number      *big.Int
	At          time.Time
	Account     account
	Any, Rest   any
	Locked      bool    `json:"-"`
	Float       float64 `json:",omitempty"`
	List        []int   `json:",omitempty"`
	Tail        []int
	Seats, Held map[int]int
}

// The first three kinds are restored.
var kinds = []func(n int) entry{
	func(n int) entry { return entry{Number: big.NewInt(int64(n % 3))} },
	func(n int) entry { return entry{At: time.Unix(int64(n), 0).UTC()} },
	func(n int) entry { return entry{List: []int{n}, Seats: map[int]int{}} },
	func(n int) entry { return entry{At: time.Unix(int64(n), 0).In(time.FixedZone("ACT", 60))} },
	func(n int) entry { return entry{Account: account{omitted: n}} },
	func(n int) entry { return entry{Any: n} },
	func(n int) entry { return entry{Locked: n%2 == 0} },
	func(int) entry { return entry{Float: math.Copysign(0, -1), List: []int{}} },
	func(n int) entry { list := []int{n, n}; return entry{List: list, Tail: list[1:]} },
	func(n int) entry { seats := map[int]int{n: 1}; return entry{Seats: seats, Held: seats} },
}

func TestSnapshotsNeverChangeAGeneratedDecision(t *testing.T) {
	store := must(reckon.Connect(reckontest.StartNode(t) + "?timeout=1m"))
	defer store.Close()
	for seed := range 2 * len(kinds) {
		r := run{T: t, store: store, name: fmt.Sprint("seed-", seed)}
		if replaced := r.checkHistory(seed); replaced == 0 && seed%len(kinds) < 3 {
			t.Errorf("seed %d has used no snapshot", seed)
		}
	}
}

// checkHistory returns the number of events that snapshots have replaced.
func (r run) checkHistory(seed int) (replaced int) {
	ctx := r.Context()
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	upcasts := map[string]uint64{}
	foldVersion := uint32(1)
	folded := 0
	plain := reckon.Decider[[]entry]{Upcast: true, Decide: func([]entry) ([]reckon.NewEvent, error) { return nil, nil }}
	plain.Evolve = func(state []entry, event reckon.Event) ([]entry, error) {
		folded++
		for _, it := range state {
			clear(it.Tail)
			clear(it.Held)
		}
		var data struct{ N int }
		err := event.Decode(&data)
		added := kinds[seed%len(kinds)](data.N + int(foldVersion))
		added.Rest = generateJSON(rand.New(rand.NewPCG(uint64(data.N), 0)), 2)
		return append(state, added), err
	}
	for step := range historySteps {
		eventType := fmt.Sprint(r.name, "-", random.IntN(2))
		switch action := random.IntN(10); {
		case step == 0 || action > 4:
			event := reckon.NewEvent{Type: eventType, Data: map[string]int{"n": random.IntN(99)}}
			must(r.store.Append(ctx, r.name, reckon.AnyVersion, event))
		case action < 2:
			upcasts[eventType]++
			must(r.registerSchema(eventType, upcasts[eventType]+1, fmt.Sprint("event.data.n + ", 1+random.IntN(8))))
		case action == 2:
			delete(upcasts, eventType)
			must(r.deleteSchema(eventType))
		case action == 3:
			plain.Upcast = !plain.Upcast
		default:
			foldVersion++
		}
		expected := must(reckon.Decide(ctx, r.store, r.name, plain)).State
		cached := plain
		cached.SnapshotSchemaVersion = foldVersion
		cached.SnapshotEvery = random.UintN(3)
		folded = 0
		actual := must(reckon.Decide(ctx, r.store, r.name, cached)).State
		if fmt.Sprintf("%#v", actual) != fmt.Sprintf("%#v", expected) {
			r.Fatalf("seed %d, step %d: got %#v, want %#v", seed, step, actual, expected)
		}
		replaced += len(expected) - folded
		if cached.SnapshotEvery == 0 {
			options := &reckon.SaveSnapshotOptions{SchemaVersion: foldVersion, AcceptIncomplete: true}
			must("", r.store.SaveSnapshot(ctx, r.name, uint64(len(actual)-1), actual, options))
		}
	}
	return replaced
}

func generateJSON(random *rand.Rand, depth int) any {
	if depth == 0 || random.IntN(3) == 0 {
		return []any{nil, true, "", "é"}[random.IntN(4)]
	}
	items := []any{}
	members := map[string]any{}
	for index := range random.IntN(4) {
		items = append(items, generateJSON(random, depth-1))
		members[fmt.Sprint(index)] = items[index]
	}
	return []any{items, members}[random.IntN(2)]
}

func (r run) registerSchema(eventType string, version uint64, value string) (any, error) {
	definition := &reckonv1.SchemaDefinition{}
	for index := range uint32(version - 1) {
		step := &reckonv1.UpcastStep{FromVersion: index + 1, Transform: `{"data": {"n": ` + value + `}}`}
		definition.Upcasts = append(definition.Upcasts, step)
	}
	request := &reckonv1.RegisterSchemaRequest{EventType: eventType, Version: uint32(version), Definition: definition}
	return silently(reckon.Call(r.Context(), r.store, reckonv1.NewSchemasClient(r.store.Conn()).Register, request))
}

func (r run) deleteSchema(eventType string) (any, error) {
	request := &reckonv1.UnregisterSchemaRequest{EventType: eventType}
	return silently(reckon.Call(r.Context(), r.store, reckonv1.NewSchemasClient(r.store.Conn()).Unregister, request))
}
