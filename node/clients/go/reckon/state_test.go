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
	for changes, states := range map[bool][]any{
		false: {time.Now(), big.NewInt(0), seats{}, &seats{map[int]bool{7: true}}, []any{"a", nil}, [2]int{1, 2}},
		true:  {time.Now().In(time.FixedZone("CET", 3600)), seats{map[int]bool{}}, promoted{Count: 1}, []any{1}, "\xff"},
	} {
		for _, state := range states {
			if _, change, err := new(Client).encodeState(state, reflect.ValueOf(state)); err != nil || change != "" != changes {
				t.Errorf("%#v: %q, %v", state, change, err)
			}
		}
	}
}
