package reckon

import (
	"encoding/json"
	"reflect"
	"strings"
)

// snapshotRecord is the metadata of a snapshot, which says what its state was and how it was folded.
type snapshotRecord struct {
	Revisions revisions `json:"reckon.revisions"`
	// Upcast is the option of the decision. Only automatic snapshots have it.
	Upcast *bool `json:"reckon.upcast,omitempty"`
	// Checked is the language and type in which the state was compared with its data.
	Checked string `json:"reckon.checked,omitempty"`
	// Change says that the JSON differs from the saved state if it is decoded into the same Type.
	Change string `json:"reckon.go.change,omitempty"`
	Type   string `json:"reckon.go.type,omitempty"`
}

// isForeign reports whether another program or an earlier package has saved the snapshot.
func (r snapshotRecord) isForeign() bool { return r.Revisions == nil }

func (r snapshotRecord) encode() []byte {
	if data, _ := json.Marshal(r.Revisions); len(data) > revisionsBytesMax {
		summary := unrecorded()
		for _, revision := range r.Revisions {
			if !isSameRevision(revision, new("")) {
				summary[allTypes] = nil
			}
		}
		r.Revisions = summary
	}
	data, _ := json.Marshal(r)
	return data
}

// check returns a mismatchError if the snapshot does not restore the saved state.
func (r snapshotRecord) check(state reflect.Type, upcast bool) error {
	if r.isForeign() && r.Upcast != nil && *r.Upcast != upcast {
		return mismatchError("it was folded with another value of Upcast")
	}
	if r.Change != "" && (!isUntyped(r.Type) || r.Type == nameState(state)) {
		return mismatchError(r.Change)
	}
	return nil
}

// isUntyped reports whether the type of a decision may restore what the type with this name does not.
func isUntyped(name string) bool {
	return strings.HasSuffix(name, "interface {}") || name == nameState(reflect.TypeFor[json.RawMessage]())
}

func nameChecked(state reflect.Type) string { return "go " + nameState(state) }

func nameState(state reflect.Type) string { return strings.TrimLeft(state.String(), "*") }
