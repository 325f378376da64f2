package reckon

import (
	"errors"
	"math"
	"testing"
	"time"
)

func TestReadByTimeTellsBoundsFromRemovals(t *testing.T) {
	const header, grown = "header {last_version: 9}", "header {last_version: 12}"
	const truncated = "header {first_version: 7 last_version: 9 removed {first_version: 7}}"
	const bounds = "> since_us: 1 until_us: 2 "
	const forward, backward = bounds + "direction: DIRECTION_FORWARD ", bounds + "direction: DIRECTION_BACKWARD "
	ended := func(lines ...string) step { return read(t, nil, lines...) }
	broken := func(lines ...string) step { return read(t, errBroken, lines...) }
	for want, test := range map[string]struct {
		backward bool
		calls    []step
	}{
		"3 4":           {false, []step{ended(forward, header, batch(3, 4)), ended(forward+"start_from {at: 5}", header)}},
		"8 9":           {false, []step{ended(header, batch(8, 9))}},
		"":              {false, []step{ended(header, batch())}},
		"4 5":           {false, []step{broken(header, batch(4)), ended(forward+"start_from {at: 5}", grown, batch(5)), ended(grown)}},
		"3 overtaken":   {false, []step{ended(header, batch(3)), ended(truncated)}},
		"3 overtaken 7": {false, []step{ended(header, batch(3), batch(7)), ended(header)}},
		"overtaken":     {false, []step{broken(header), ended(forward, truncated)}},
		"4 3":           {true, []step{ended(backward, header, batch(4, 3)), ended(backward+"start_from {at: 2}", header)}},
		"8 7 overtaken": {true, []step{ended(header, batch(8, 7)), ended(truncated)}},
		"9 8":           {true, []step{broken(header), ended(backward, grown, batch(10, 9, 8)), ended(grown)}},
	} {
		options := &ReadOptions{Since: time.UnixMicro(1), Until: time.UnixMicro(2), Backward: test.backward}
		equal(t, describe(scripted(t, test.calls...).Read(t.Context(), "", options)), want)
	}
}

func TestDistantTimesDoNotOverflow(t *testing.T) {
	equal(t, encodeStoredTime(time.Unix(-1<<60, 0)), 0)
	equal(t, encodeStoredTime(time.UnixMicro(-1)), 0)
	equal(t, encodeStoredTime(time.Unix(1, 1999)), 1_000_001)
	equal(t, encodeStoredTime(time.Unix(1<<60, 0)), math.MaxInt64)
	_, err := NewEvent{OccurredAt: time.Unix(1<<60, 0)}.message(nil)
	equal(t, errors.Is(err, ErrInvalidField), true)
}

func TestTimeOfOccurrenceKeepsItsMicroseconds(t *testing.T) {
	for _, at := range []time.Time{{}, time.UnixMicro(0), time.UnixMicro(-1), time.UnixMicro(math.MaxInt64)} {
		equal(t, MakeEvent(NewEvent{OccurredAt: at}).OccurredAt(), at)
	}
}
