package reckon

import (
	"log/slog"
	"sync"
	"time"
)

var (
	warningsDue  = map[[2]string]time.Time{}
	warningsLock sync.Mutex
)

// warnThrottled logs a problem that can occur for each event or call about a subject.
func warnThrottled(problem string, subject slog.Attr, example ...any) {
	key := [2]string{problem, subject.Value.String()}
	warningsLock.Lock()
	isDue := !time.Now().Before(warningsDue[key])
	if isDue {
		if len(warningsDue) >= warningsRemembered {
			clear(warningsDue)
		}
		warningsDue[key] = time.Now().Add(warningInterval)
	}
	warningsLock.Unlock()
	if isDue {
		slog.With(subject).Warn("reckon: "+problem, example...)
	}
}
