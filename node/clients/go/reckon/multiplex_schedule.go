package reckon

import "time"

// multiplexSchedule decides when a client opens a multiplexed call.
type multiplexSchedule struct {
	periodEnd   time.Time
	requests    int
	pausedUntil time.Time
	pause       time.Duration
}

// countRequest counts a short request, and returns whether a new call is due.
func (s *multiplexSchedule) countRequest(now time.Time) bool {
	if !now.Before(s.periodEnd) {
		s.periodEnd = now.Add(multiplexPeriod)
		s.requests = 0
	}
	s.requests++
	return s.requests == multiplexRequestsMin && !s.isPaused(now)
}

func (s *multiplexSchedule) isPaused(now time.Time) bool { return now.Before(s.pausedUntil) }

// recordFailure follows a call that was refused, has broken, or has not answered in time.
func (s *multiplexSchedule) recordFailure(now time.Time) {
	if !s.isPaused(now) {
		s.pause = min(max(2*s.pause, multiplexPauseFirst), multiplexPauseMax)
		s.pausedUntil = now.Add(s.pause)
	}
}

// recordSuccess follows a call that has answered all its items.
func (s *multiplexSchedule) recordSuccess(now time.Time) {
	if !s.isPaused(now) {
		s.pause = 0
	}
}
