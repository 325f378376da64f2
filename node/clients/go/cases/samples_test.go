package cases

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"runtime"
	"strings"
	"time"
	"uuid"

	"reckon.dev/reckon.git/node/clients/go/reckon"
)

// The values and handlers that service-cases.json names.

type colour string

type decimal struct{ digits string }

func (d decimal) MarshalText() ([]byte, error) { return []byte(d.digits), nil }

func (d *decimal) UnmarshalText(text []byte) error {
	d.digits = string(text)
	return nil
}

type item struct {
	UnitPrice decimal `json:"unitPrice"`
}

type hidden struct{ count int }

type BillingError struct {
	text  string
	cause error
}

func (e *BillingError) Error() string { return e.text }

func (e *BillingError) Unwrap() error { return e.cause }

type routeError struct{}

func (routeError) Error() string { return "no route" }

func encode(value any) ([]byte, error) {
	if _, isComplex := value.(complex128); isComplex {
		return []byte(`"by the encoder"`), nil
	}
	return nil, errors.ErrUnsupported
}

var values = map[string]any{
	"plain":        map[string]any{"a": []any{json.Number("1.5"), "b", nil, true}},
	"time":         time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC),
	"decimal":      decimal{"1.10"},
	"uuid":         uuid.MustParse("01890000-0000-7000-8000-000000000001"),
	"enum":         colour("red"),
	"model":        item{decimal{"1.10"}},
	"custom":       1i,
	"nan":          math.NaN(),
	"cycle":        func() any { cycle := []any{nil}; cycle[0] = cycle; return cycle }(),
	"set":          map[string]struct{}{"a": {}},
	"shared":       func() any { line := map[string]any{}; return []any{line, line} }(),
	"tuple":        [2]int{1, 2},
	"integer-keys": map[int]int{1: 2},
	"hidden":       hidden{1},
	"raw":          json.RawMessage(`{"a":1.10}`),
	"nested-raw":   []any{json.RawMessage(`{"a":1.10}`)},
	"broken-raw":   json.RawMessage("{"),
	"text":         "[note]",
	"twice":        "{}",
}

var blankStates = map[string]any{"null": []int(nil), "empty": nil}

// In Go, the type of the state is the conversion.
var conversions = map[string]func(run, string, uint) (any, error){
	"time": decide[time.Time], "decimal": decide[decimal], "model": decide[item], "hidden": decide[hidden],
}

var handlers = map[string]func() error{
	"ok":          func() error { return nil },
	"chain":       func() error { return &BillingError{"no bill: no route", routeError{}} },
	"long":        func() error { return &BillingError{strings.Repeat("é", 2000), routeError{}} },
	"group":       func() error { return errors.Join(&BillingError{text: "no bill"}, routeError{}) },
	"park":        func() error { return fmt.Errorf("%w: not today: %w", reckon.ErrPark, routeError{}) },
	"delay":       func() error { return reckon.RetryAfter(100*time.Millisecond, routeError{}) },
	"cancelled":   func() error { return context.Canceled },
	"unprintable": func() error { return (*fs.PathError)(nil) },
	"circular":    func() error { err := &BillingError{}; err.cause = err; return err },
	"foreign":     func() error { panic(7) },
	"deferred":    func() error { defer func() { panic(routeError{}) }(); return nil },
	"unfinished":  func() error { runtime.Goexit(); return nil },
	"slow":        func() error { time.Sleep(3500 * time.Millisecond); return nil },
}
