package reckon

import (
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

func TestOnlyLostValuesChangeAState(t *testing.T) {
	type seats struct {
		Taken map[int]bool `json:",omitempty"`
	}
	type promoted struct {
		time.Time
		Count int
	}
	type omitted struct {
		Count int `json:"-"`
	}
	type sparse struct {
		List []int   `json:",omitempty"`
		Zero float64 `json:"-"`
	}
	list := []int{1, 2}
	address := netip.MustParseAddr("127.0.0.1")
	for changes, states := range map[bool][]any{
		false: {time.Now(), big.NewInt(0), omitted{}, seats{}, &seats{map[int]bool{7: true}}, []any{"a", nil}, [2]int{1, 2},
			[]netip.Addr{address, address}, [][]int{nil, nil, {}, {}}, []*int{new(1), new(1)}, big.NewRat(2, 1)},
		true: {time.Now().In(time.FixedZone("CET", 3600)), seats{map[int]bool{}}, promoted{Count: 1}, omitted{1}, []any{1}, "\xff",
			sparse{List: []int{}}, sparse{Zero: math.Copysign(0, -1)}, []*int{&list[0], &list[0]}, [][]int{list[:1], list[1:]}},
	} {
		for _, state := range states {
			_, change, err := new(Client).encodeState(state, reflect.ValueOf(state))
			if err != nil || change != "" != changes {
				t.Errorf("%#v: %q, %v", state, change, err)
			}
		}
	}
}

func TestNodeWithoutRevisionsFoldsAllEvents(t *testing.T) {
	decider := counter
	decider.Upcast = true
	decider.SnapshotSchemaVersion = 1
	snapshot := exchange[any, reckonv1.LoadSnapshotResponse](t, nil, `snapshot {data: "7" metadata: '{"reckon.revisions":{"T":""}}'}`)
	history := read(t, nil, "header {last_version: 1}", batch(0, 1))
	equal(t, must(Decide(t.Context(), scripted(t, snapshot, history, history), "s", decider)).State, 2)
}

func TestUpcastChangedDuringAFoldRepeatsIt(t *testing.T) {
	decider := counter
	decider.Upcast = true
	client := scripted(t,
		read(t, errBroken, "header {last_version: 1}", `events {events {} upcast_revisions {revision: "a"}}`),
		read(t, nil, "header {last_version: 1}", `events {events {version: 1} upcast_revisions {revision: "b"}}`),
		read(t, nil, "header {last_version: 2}", batch(0, 1, 2)))
	equal(t, must(Decide(t.Context(), client, "s", decider)).State, 3)
}
