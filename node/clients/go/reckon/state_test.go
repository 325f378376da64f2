package reckon

import (
	"math/big"
	"reflect"
	"testing"
	"time"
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
	for changes, states := range map[bool][]any{
		false: {time.Now(), big.NewInt(0), omitted{}, seats{}, &seats{map[int]bool{7: true}}, []any{"a", nil}, [2]int{1, 2}},
		true:  {time.Now().In(time.FixedZone("CET", 3600)), seats{map[int]bool{}}, promoted{Count: 1}, omitted{1}, []any{1}, "\xff"},
	} {
		for _, state := range states {
			_, change, err := new(Client).encodeState(state, reflect.ValueOf(state), comparison{})
			if err != nil || change != "" != changes {
				t.Errorf("%#v: %q, %v", state, change, err)
			}
		}
	}
}
