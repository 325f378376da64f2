package reckon

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// Reason says why the store refused a call. Each reason of the manual is a target for [errors.Is], also one without a
// constant: Reason("DISK_FULL").
type Reason string

// The common reasons.
const (
	ErrWrongExpectedVersion    Reason = "WRONG_EXPECTED_VERSION"
	ErrAppendConditionFailed   Reason = "APPEND_CONDITION_FAILED"
	ErrEventIDReused           Reason = "EVENT_ID_REUSED"
	ErrStreamNotFound          Reason = "STREAM_NOT_FOUND"
	ErrStreamDeleted           Reason = "STREAM_DELETED"
	ErrStreamTombstoned        Reason = "STREAM_TOMBSTONED"
	ErrSnapshotNotFound        Reason = "SNAPSHOT_NOT_FOUND"
	ErrSubscriptionNotFound    Reason = "SUBSCRIPTION_NOT_FOUND"
	ErrSubscriptionExists      Reason = "SUBSCRIPTION_EXISTS"
	ErrSchemaViolation         Reason = "SCHEMA_VIOLATION"
	ErrUpcastFailed            Reason = "UPCAST_FAILED"
	ErrInvalidField            Reason = "INVALID_FIELD"
	ErrLimitExceeded           Reason = "LIMIT_EXCEEDED"
	ErrInsufficientPermissions Reason = "INSUFFICIENT_PERMISSIONS"
	ErrExpired                 Reason = "EXPIRED"
	ErrEventsMissing           Reason = "EVENTS_MISSING"
	ErrSelectorChanged         Reason = "SELECTOR_CHANGED"
)

func (r Reason) Error() string { return string(r) }

// ErrClosed is the error of a call after [Client.Close].
var ErrClosed = errors.New("the client is closed")

// ErrHistoryChanged ends a follower or reader of changes whose last event is not in the history of the store, as after
// a restore.
var ErrHistoryChanged = errors.New("the store has another history, as after a restore")

// Error is a refusal by the store, or a failure to reach it.
type Error struct {
	// Reason is empty if the error does not come from the store.
	Reason  Reason
	Code    codes.Code
	Message string
	// Values belong to the reason, such as "limit" and "maximum".
	Values map[string]string

	retryAfter time.Duration
}

func (e *Error) Error() string {
	if e.Reason == "" {
		return e.Message
	}
	return fmt.Sprintf("%s [%s]", e.Message, e.Reason)
}

// Is reports whether target is the reason of the refusal.
func (e *Error) Is(target error) bool {
	return target == e.Reason || target == ErrHistoryChanged && e.Reason == "HISTORY_CHANGED"
}

// Retryable reports whether the same call may succeed later.
func (e *Error) Retryable() bool {
	if e.Reason == "" {
		// gRPC reports a stream that a proxy has reset as Internal or Canceled.
		isReset := strings.Contains(e.Message, "RST_STREAM")
		return isReset || slices.Contains([]codes.Code{codes.Unavailable, codes.DeadlineExceeded, codes.Canceled}, e.Code)
	}
	return e.Reason == "DAMAGED" || e.Reason == "FENCED" ||
		slices.Contains([]codes.Code{codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted}, e.Code)
}

// refusal lets a more specific error type wrap its *Error.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// WrongExpectedVersionError is the [Error] with the reason [ErrWrongExpectedVersion].
type WrongExpectedVersionError struct {
	refusal
	Stream string
	// Actual is the last version of the stream, or -1 if it has none.
	Actual int64
}

// AppendConditionFailedError is the [Error] with the reason [ErrAppendConditionFailed].
type AppendConditionFailedError struct {
	refusal
	// Position is that of the first event that matches the condition.
	Position uint64
}

// OutcomeUnknownError says that an append may or may not have taken effect. To find out, pass Appends and Condition
// to [Client.AppendMany]: the events have their ids, so they are stored once.
type OutcomeUnknownError struct {
	Appends   []StreamAppend
	Condition *Condition
	// Cause is the error of the last attempt.
	Cause error
}

func (e *OutcomeUnknownError) Error() string {
	return "the append may or may not have taken effect: " + e.Cause.Error()
}

// Unwrap returns Cause, unless that is a permanent refusal, which a caller would take for a certain failure.
func (e *OutcomeUnknownError) Unwrap() error {
	if cause := asError(e.Cause); cause != nil && !cause.Retryable() {
		return nil
	}
	return e.Cause
}

// IncompleteError says what an answer lacks. It is the only error after which an iterator continues, if its loop does.
// [Client.Changes] does not continue after [ErrEventsMissing].
type IncompleteError struct {
	// Removed is set if a truncation, scavenge or deletion has removed selected events.
	Removed *reckonv1.RemovedEvents
	// Overtaken is true if the store has found such events after the beginning of the call.
	Overtaken bool
	// FuturePositions is the distance from the end of the store to the start of a follower. These events are skipped.
	FuturePositions uint64
	// FutureVersions is the same from the end of the stream, for a follower of one stream.
	FutureVersions uint64
	// FilterFailures counts the events for which the expression of a filter could not be evaluated.
	FilterFailures *reckonv1.FilterFailures
	// Erased is an event whose data was needed, but is erased.
	Erased *reckonv1.Event
}

func (e *IncompleteError) Error() string {
	var parts []string
	add := func(applies bool, format string, values ...any) {
		if applies {
			parts = append(parts, fmt.Sprintf(format, values...))
		}
	}
	first := e.Removed.GetFirstVersion()
	add(first > 0, "the events below version %d were removed", first)
	hasPosition := e.Removed != nil && e.Removed.Position != nil
	add(hasPosition, "selected events were removed, such as the one at position %d", e.Removed.GetPosition())
	add(e.Removed != nil && first == 0 && !hasPosition,
		"a stream has removed events, and the store cannot tell whether they were selected")
	add(e.Overtaken, "events were removed before the call has reached them")
	add(e.FuturePositions > 0, "the start is after the end of the store (skipped positions: %d)", e.FuturePositions)
	add(e.FutureVersions > 0, "the start is after the end of the stream (skipped versions: %d)", e.FutureVersions)
	add(e.FilterFailures != nil, "the filter could not be evaluated for %d events", e.FilterFailures.GetEvents())
	add(e.Erased != nil, "the data of version %d of %q is erased", e.Erased.GetVersion(), e.Erased.GetStreamId())
	return "the events are incomplete: " + strings.Join(parts, "; ")
}

// convertStatus converts an error of gRPC, and returns any other error unchanged.
func convertStatus(err error) error {
	answer, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	base := &Error{Code: answer.Code(), Message: answer.Message()}
	for _, detail := range answer.Details() {
		switch detail := detail.(type) {
		case *errdetails.ErrorInfo:
			if detail.Domain == "reckon.dev" {
				base.Reason, base.Values = Reason(detail.Reason), detail.Metadata
			}
		case *errdetails.RetryInfo:
			base.retryAfter = detail.RetryDelay.AsDuration()
		}
	}
	switch base.Reason {
	case ErrWrongExpectedVersion:
		if actual, err := strconv.ParseInt(base.Values["actual"], 10, 64); err == nil {
			return &WrongExpectedVersionError{refusal{base}, base.Values["stream"], actual}
		}
	case ErrEventsMissing:
		removed := &reckonv1.RemovedEvents{}
		removed.FirstVersion, _ = strconv.ParseUint(base.Values["first_version"], 10, 64)
		if position, err := strconv.ParseUint(base.Values["position"], 10, 64); err == nil {
			removed.Position = &position
		}
		return fmt.Errorf("%w: %w", &IncompleteError{Removed: removed}, base)
	case ErrAppendConditionFailed:
		if position, err := strconv.ParseUint(base.Values["position"], 10, 64); err == nil {
			return &AppendConditionFailedError{refusal{base}, position}
		}
	}
	return base
}

func asError(err error) (found *Error) {
	errors.As(err, &found)
	return found
}

// invalidField refuses an argument in the same form as the store.
func invalidField(field, format string, values ...any) error {
	message := field + " " + fmt.Sprintf(format, values...)
	named := map[string]string{"field": field}
	return &Error{Reason: ErrInvalidField, Code: codes.InvalidArgument, Message: message, Values: named}
}
