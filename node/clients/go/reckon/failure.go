package reckon

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// ErrPark makes a consumer park an event without retries:
//
//	return fmt.Errorf("%w: unknown currency", reckon.ErrPark)
var ErrPark = errors.New("parked by the handler")

// RetryAfter makes a consumer get its event again after a delay of at most 24 hours. It uses up one retry.
func RetryAfter(delay time.Duration, cause error) error {
	return &delayedRetry{min(max(delay, 0), retryDelayMax), cause}
}

type delayedRetry struct {
	delay time.Duration
	cause error
}

func (r *delayedRetry) Error() string { return fmt.Sprintf("retry after %v: %v", r.delay, r.cause) }

func (r *delayedRetry) Unwrap() error { return r.cause }

type handlerPanic struct{ value any }

func (p *handlerPanic) Error() string { return fmt.Sprint("the handler panicked: ", p.value) }

// encodeFailure returns one retry or park. It is intended if the handler has asked for it.
func encodeFailure(id uint64, err error) (_ *reckonv1.Settle, isIntended bool) {
	retry := &reckonv1.Retry{Id: id, Reason: explainFailure(err)}
	if _, isPanic := err.(*handlerPanic); !isPanic {
		for _, link := range listCauses(err, causesMax) {
			if matcher, ok := link.(interface{ Is(error) bool }); link == ErrPark || ok && !isNil(link) && matcher.Is(ErrPark) {
				return &reckonv1.Settle{Park: []*reckonv1.Park{{Id: id, Reason: retry.Reason}}}, true
			} else if delayed, ok := link.(*delayedRetry); ok {
				retry.AfterMs = cmp.Or(retry.AfterMs, new(uint64((delayed.delay + time.Millisecond - 1).Milliseconds())))
			}
		}
	}
	return &reckonv1.Settle{Retry: []*reckonv1.Retry{retry}}, retry.AfterMs != nil
}

// explainFailure returns the type and message of an error, and of its causes.
func explainFailure(err error) string {
	const separator = "; caused by "
	var parts []string
	chain := listCauses(err, reasonErrorsMax)
	for index, link := range chain {
		if index > 0 && link == ErrPark {
			continue
		}
		// Unlike a call of Error, fmt survives a nil pointer. A message usually ends with that of its cause.
		text := fmt.Sprint(link)
		if index+1 < len(chain) && chain[index+1] != ErrPark {
			text = strings.TrimSuffix(text, fmt.Sprint(": ", chain[index+1]))
		}
		parts = append(parts, strings.ToValidUTF8(nameError(link)+text, "?"))
	}
	if len(strings.Join(parts, separator)) > reasonBytesMax {
		// A long message must not displace its causes.
		share := (reasonBytesMax - len(separator)*(len(parts)-1)) / len(parts)
		for index, part := range parts {
			parts[index] = strings.ToValidUTF8(part[:min(len(part), share)], "")
		}
	}
	return strings.Join(parts, separator)
}

// nameError omits the types that only carry a text.
func nameError(err error) string {
	switch err.(type) {
	case *handlerPanic, *delayedRetry:
		return ""
	}
	if name := fmt.Sprintf("%T: ", err); !strings.HasPrefix(name, "*fmt.") && !strings.HasPrefix(name, "*errors.") {
		return name
	}
	return ""
}

// listCauses begins with err. Unlike [errors.Is], it survives a cycle and a nil pointer.
func listCauses(err error, limit int) []error {
	chain := []error{err}
	for index := 0; index < len(chain); index++ {
		if isNil(chain[index]) {
			continue
		}
		causes := []error{errors.Unwrap(chain[index])}
		switch link := chain[index].(type) {
		case interface{ Unwrap() []error }:
			causes = link.Unwrap()
		case *handlerPanic:
			causes[0], _ = link.value.(error)
		}
		for _, cause := range causes {
			if cause != nil && len(chain) < limit {
				chain = append(chain, cause)
			}
		}
	}
	return chain
}

func isNil(err error) bool {
	value := reflect.ValueOf(err)
	return value.Kind() == reflect.Pointer && value.IsNil()
}
