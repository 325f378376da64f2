package reckon

import (
	"math/big"
	"strings"
	"testing"
	"time"
)

func TestUnexportedValuesAreRefused(t *testing.T) {
	type hidden struct{ count int }
	type shown struct {
		At    time.Time
		Total big.Int
		cache int `json:"-"`
	}
	for name, value := range map[string]any{
		"count":       hidden{5},
		"Items.count": &struct{ Items map[string][]any }{map[string][]any{"a": {nil, &hidden{5}}}},
	} {
		if _, _, err := Encoder(nil).encode("state", value, ""); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, _, err := Encoder(nil).encode("state", &struct{ shown }{shown{time.Now(), *big.NewInt(7), 1}}, ""); err != nil {
		t.Error(err)
	}
}
