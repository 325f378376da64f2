package reckon

import (
	"math"
	"time"
)

// The protocol has times in microseconds since 1970. Outside of this range, [time.Time.UnixMicro] overflows.
var (
	earliestTime = time.UnixMicro(math.MinInt64)
	latestTime   = time.UnixMicro(math.MaxInt64)
)

// encodeStoredTime converts a time by which a call selects events. The store has recorded all events after 1970, so 0
// selects the same ones as any earlier time.
func encodeStoredTime(at time.Time) uint64 {
	switch {
	case at.Unix() < 0:
		return 0
	case at.Unix() >= latestTime.Unix():
		return math.MaxInt64
	}
	return uint64(at.UnixMicro())
}

// encodeTimeBound converts the zero time to an absent field.
func encodeTimeBound(at time.Time) *uint64 {
	if at.IsZero() {
		return nil
	}
	return new(encodeStoredTime(at))
}
