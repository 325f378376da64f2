package reckon

import "reckon.dev/reckon.git/node/clients/go/reckonv1"

// revisions says which upcasts a state was folded with, by event type. Empty text: its events were not converted.
// Nil: unknown.
type revisions map[string]*string

// allTypes stands for the types of a state that [Decide] has not folded.
const allTypes = "$all"

func unrecorded() revisions { return revisions{allTypes: new("")} }

// unknown returns the same types without their revisions.
func (r revisions) unknown() revisions {
	unknown := revisions{}
	for eventType := range r {
		unknown[eventType] = nil
	}
	return unknown
}

// mismatchError says why a snapshot has another state than its events would give.
type mismatchError string

func (e mismatchError) Error() string { return string(e) }

// uncheckedError says why it may have another state.
type uncheckedError string

func (e uncheckedError) Error() string { return string(e) }

// readRevisions are the revisions of one read.
type readRevisions struct {
	upcast   bool
	reported map[string]*reckonv1.UpcastRevision
	// hasChanged is true if a continued read has met other upcasts.
	hasChanged bool
}

func (r *readRevisions) report(batch *reckonv1.EventBatch) {
	for _, it := range batch.GetUpcastRevisions() {
		if known := r.reported[it.EventType]; known != nil && known.Revision != it.Revision {
			r.hasChanged = true
		}
		r.reported[it.EventType] = it
	}
}

func (r *readRevisions) get(eventType string) *string {
	if !r.upcast {
		return new("")
	}
	if reported := r.reported[eventType]; reported != nil {
		return &reported.Revision
	}
	return nil
}

// compare returns a mismatchError, an uncheckedError or nil for the revisions of a snapshot.
func (r *readRevisions) compare(saved revisions, savedAtUs uint64) (doubt error) {
	for eventType, revision := range saved {
		switch current := r.get(eventType); {
		case current == nil:
			doubt = uncheckedError("nodes before version 0.2.5 do not report their upcasts")
		case isSameRevision(revision, current):
		case revision != nil && eventType != allTypes:
			return mismatchError("it was folded with other upcasts of " + eventType)
		case r.reported[eventType].GetRegisteredAtUs() > savedAtUs:
			return mismatchError("it does not record its upcasts, and is older than the newest one")
		default:
			doubt = uncheckedError("it does not record the upcasts that it was folded with; SnapshotEvery does")
		}
	}
	return doubt
}

// include adds a type to the revisions of a state.
func (r *readRevisions) include(state revisions, eventType string) {
	if state[eventType] == nil {
		state[eventType] = r.get(eventType)
	}
}

func isSameRevision(one, other *string) bool { return one != nil && other != nil && *one == *other }
