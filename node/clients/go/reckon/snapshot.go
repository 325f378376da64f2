package reckon

import (
	"bytes"
	"context"
	"log/slog"
	"reflect"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// Snapshot is the state of a stream up to and including a version, with all fields of the protocol.
type Snapshot struct{ *reckonv1.Snapshot }

// Decode decodes the JSON data into target, like [Event.Decode]. It refuses a field that target lacks, because a part
// of the state would be lost.
func (s Snapshot) Decode(target any) error { return decode(s.Data, target, "snapshot", s) }

// SaveSnapshotOptions are the options of [Client.SaveSnapshot].
type SaveSnapshotOptions struct {
	// SchemaVersion is the version of the fold. Default: 1.
	SchemaVersion uint32
	// Keep deletes all snapshots of the stream except this number with the highest versions. 0: none is deleted.
	Keep uint32
	// AcceptIncomplete saves a state that is known to lack values or events. Keep then deletes no snapshot.
	AcceptIncomplete bool
}

// LoadSnapshotOptions are the options of [Client.LoadSnapshot].
type LoadSnapshotOptions struct {
	// SchemaVersion ignores snapshots with another schema version. 0: any.
	SchemaVersion uint32
}

// SaveSnapshot saves the state that includes the events up to a version. It is encoded like [NewEvent.Data].
// A scavenge relies on the snapshot, so it refuses a state that its JSON does not restore, or that lacks events.
func (c *Client) SaveSnapshot(
	ctx context.Context, stream string, version uint64, state any, options *SaveSnapshotOptions,
) error {
	request, change, err := c.encodeState(state, reflect.ValueOf(state))
	if err != nil {
		return err
	}
	settings := orDefault(options)
	record := snapshotRecord{Revisions: c.recent.find(stream, version)}
	loss := ""
	if c.recent.isIncomplete(stream, version) {
		loss = "its state lacks removed or erased events"
	}
	if change != "" {
		// An erasure leaves the metadata, and the name of a lost field would show that it had a value.
		record.Change = "its JSON does not restore the saved state"
		record.Type = c.nameLostType(state)
		decided := c.recent.states.get(stateKey{stream, max(settings.SchemaVersion, 1)})
		if !isUntyped(record.Type) || decided != nil && record.check(decided, false) != nil {
			loss = change
		}
	} else if state != nil && request.ContentType == "" {
		record.Checked = nameChecked(reflect.TypeOf(state))
	}
	if loss != "" {
		if !settings.AcceptIncomplete {
			return invalidField("state", "cannot replace its events: %s; correct that, or set AcceptIncomplete", loss)
		}
		warnThrottled("a snapshot cannot replace its events, so keep them", slog.String("stream", stream), "error", loss)
		settings.Keep = 0
	}
	request.Metadata = record.encode()
	return c.sendSnapshot(ctx, stream, version, request, settings)
}

// LoadSnapshot returns the snapshot with the highest version, or [ErrSnapshotNotFound].
func (c *Client) LoadSnapshot(ctx context.Context, stream string, options *LoadSnapshotOptions) (Snapshot, error) {
	snapshot, err := c.findSnapshot(ctx, stream, options)
	if err == nil {
		c.recent.forgetRevisions(stream, snapshot.GetVersion())
	}
	return snapshot, err
}

func (c *Client) findSnapshot(ctx context.Context, stream string, options *LoadSnapshotOptions) (Snapshot, error) {
	request := &reckonv1.LoadSnapshotRequest{StreamId: stream, SchemaVersion: optional(orDefault(options).SchemaVersion)}
	response, err := Call(ctx, c, c.snapshots.Load, request)
	return Snapshot{response.GetSnapshot()}, err
}

// encodeState also returns how typed, which holds the state, differs after a round trip.
func (c *Client) encodeState(
	state any, typed reflect.Value,
) (_ *reckonv1.SaveSnapshotRequest, change string, _ error) {
	data, contentType, err := c.encoder.encode("state", state, "a snapshot")
	if err != nil {
		return nil, "", err
	}
	request := &reckonv1.SaveSnapshotRequest{Data: data, ContentType: contentType}
	if isBlank(data) || contentType != "" {
		return request, "", nil
	}
	restored := reflect.New(typed.Type())
	// The text of the error can contain values, which do not belong in logs.
	if (Snapshot{&reckonv1.Snapshot{Data: data}}).Decode(restored.Interface()) != nil {
		return request, "the state cannot be decoded from its JSON", nil
	}
	return request, findChange(typed, restored.Elem()), nil
}

// nameLostType names the type of a state that is not restored. In an untyped slice or map, it prefers an item that its
// own type does not restore either.
func (c *Client) nameLostType(state any) string {
	value := reflect.Indirect(reflect.ValueOf(state))
	name := nameState(reflect.TypeOf(state))
	if isUntyped(name) && (value.Kind() == reflect.Slice || value.Kind() == reflect.Map) {
		for _, item := range value.Seq2() {
			if _, change, _ := c.encodeState(item.Interface(), reflect.ValueOf(item.Interface())); change != "" {
				if inner := c.nameLostType(item.Interface()); !isUntyped(inner) {
					return inner
				}
			}
		}
	}
	return name
}

func (c *Client) sendSnapshot(
	ctx context.Context, stream string, version uint64, request *reckonv1.SaveSnapshotRequest, o SaveSnapshotOptions,
) error {
	request.StreamId, request.Version = stream, version
	request.SchemaVersion, request.Keep = optional(o.SchemaVersion), optional(o.Keep)
	_, err := Call(ctx, c, c.snapshots.Save, request)
	return err
}

// isBlank reports whether a snapshot replaces no events, as in the store.
func isBlank(data []byte) bool {
	data = bytes.TrimSpace(data)
	return len(data) == 0 || string(data) == "null"
}
