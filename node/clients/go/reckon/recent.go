package reckon

import (
	"maps"
	"reflect"
	"sync"
)

// recentFolds is what a client remembers of its latest decisions.
type recentFolds struct {
	// lock makes add atomic.
	lock   sync.Mutex
	folds  boundedMap[foldKey, revisions]
	states boundedMap[stateKey, reflect.Type]
	// incomplete is true if the state of a decision has lacked removed or erased events.
	incomplete boundedMap[foldKey, bool]
	// verified has the snapshots that need no further comparison with their events.
	verified boundedMap[snapshotKey, verification]
}

type verification int

const (
	snapshotNotCompared verification = iota
	snapshotEqualsEvents
	snapshotLacksEvents
)

type stateKey struct {
	stream        string
	schemaVersion uint32
}

type snapshotKey struct {
	stream             string
	version, savedAtUs uint64
	state              reflect.Type
}

type foldKey struct {
	stream  string
	version uint64
	// isAppended is true if the version includes new events, which the application may fold itself.
	isAppended bool
}

func (f *recentFolds) add(key foldKey, folded revisions) {
	f.lock.Lock()
	defer f.lock.Unlock()
	merged := maps.Clone(folded)
	for eventType, earlier := range f.folds.get(key) {
		// The application may save the state of either decision.
		if revision, isFolded := folded[eventType]; isFolded && !isSameRevision(earlier, revision) {
			earlier = nil
		}
		merged[eventType] = earlier
	}
	f.folds.set(key, merged, foldsRemembered)
}

// addDecision also records whether the state includes all events.
func (f *recentFolds) addDecision(key foldKey, folded revisions, isWhole bool) {
	f.add(key, folded)
	if !isWhole || f.isIncomplete(key.stream, key.version) {
		f.incomplete.set(foldKey{stream: key.stream, version: key.version}, !isWhole, foldsRemembered)
	}
}

// forgetRevisions notes that the application has loaded a snapshot, and may save it again in another form.
func (f *recentFolds) forgetRevisions(stream string, version uint64) {
	for _, isAppended := range []bool{false, true} {
		key := foldKey{stream, version, isAppended}
		if known := f.folds.get(key); len(known) > 0 {
			f.add(key, known.unknown())
		}
	}
}

func (f *recentFolds) isIncomplete(stream string, version uint64) bool {
	return f.incomplete.get(foldKey{stream: stream, version: version})
}

func (f *recentFolds) find(stream string, version uint64) revisions {
	if f.isIncomplete(stream, version) {
		return revisions{allTypes: nil}
	}
	for _, isAppended := range []bool{false, true} {
		if found := f.folds.get(foldKey{stream, version, isAppended}); len(found) > 0 {
			return found
		}
	}
	return unrecorded()
}

// boundedMap keeps the entries that were set last.
type boundedMap[K comparable, V any] struct {
	lock sync.Mutex
	// A full newer generation replaces the older one.
	newer, older map[K]V
}

func (m *boundedMap[K, V]) get(key K) V {
	m.lock.Lock()
	defer m.lock.Unlock()
	if found, isNew := m.newer[key]; isNew {
		return found
	}
	return m.older[key]
}

func (m *boundedMap[K, V]) isEmpty() bool {
	m.lock.Lock()
	defer m.lock.Unlock()
	return len(m.newer)+len(m.older) == 0
}

// take removes an entry, and returns it.
func (m *boundedMap[K, V]) take(key K) (value V, isFound bool) {
	m.lock.Lock()
	defer m.lock.Unlock()
	if value, isFound = m.newer[key]; !isFound {
		value, isFound = m.older[key]
	}
	delete(m.newer, key)
	delete(m.older, key)
	return value, isFound
}

func (m *boundedMap[K, V]) set(key K, value V, generationSize int) {
	m.lock.Lock()
	defer m.lock.Unlock()
	if m.newer == nil || len(m.newer) >= generationSize {
		m.older = m.newer
		m.newer = make(map[K]V, len(m.older))
	}
	m.newer[key] = value
}
