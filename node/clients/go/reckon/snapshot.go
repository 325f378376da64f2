package reckon

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"reflect"
	"strings"

	"reckon.dev/reckon.git/node/clients/go/reckonv1"
)

// Snapshot is the state of a stream up to and including a version, with all fields of the protocol.
type Snapshot struct{ *reckonv1.Snapshot }

// Decode decodes the JSON data into target, like [Event.Decode]. It refuses a field that target lacks, because a part
// of the state would be lost.
func (s Snapshot) Decode(target any) error { return decode(s.Data, target, "snapshot", s) }

// SaveSnapshotOptions are the options of [Client.SaveSnapshot].
type SaveSnapshotOptions struct {
	// SchemaVersion numbers the form of the state. Default: 1.
	SchemaVersion uint32
	// Keep deletes all snapshots of the stream except this number with the highest versions. 0: none is deleted.
	Keep uint32
}

// LoadSnapshotOptions are the options of [Client.LoadSnapshot].
type LoadSnapshotOptions struct {
	// SchemaVersion ignores snapshots with another schema version. 0: any.
	SchemaVersion uint32
}

// SaveSnapshot saves the state that includes the events up to a version. It is encoded like [NewEvent.Data].
// If the JSON does not restore the state, [Decide] ignores the snapshot for a state of the same type.
func (c *Client) SaveSnapshot(
	ctx context.Context, stream string, version uint64, state any, options *SaveSnapshotOptions,
) error {
	request, change, err := c.encodeState(state, reflect.ValueOf(state), comparison{skipsOmitted: true})
	if err != nil {
		return err
	}
	if change != "" {
		request.Metadata, _ = json.Marshal(snapshotLoss{nameState(reflect.TypeOf(state)), change})
	}
	return c.sendSnapshot(ctx, stream, version, request, orDefault(options))
}

// LoadSnapshot returns the snapshot with the highest version, or [ErrSnapshotNotFound].
func (c *Client) LoadSnapshot(ctx context.Context, stream string, options *LoadSnapshotOptions) (Snapshot, error) {
	request := &reckonv1.LoadSnapshotRequest{StreamId: stream, SchemaVersion: optional(orDefault(options).SchemaVersion)}
	response, err := Call(ctx, c, c.snapshots.Load, request)
	return Snapshot{response.GetSnapshot()}, err
}

// snapshotLoss is the metadata of a snapshot that does not restore a state of the type from which it was saved.
type snapshotLoss struct {
	Type   string `json:"reckon.go.type"`
	Change string `json:"reckon.go.change"`
}

// snapshotOrigin is the metadata of an automatic snapshot.
type snapshotOrigin struct {
	Upcast bool `json:"reckon.upcast"`
}

// encodeState also returns how typed, which holds the state, differs after a round trip.
func (c *Client) encodeState(
	state any, typed reflect.Value, how comparison,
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
	// The text of the error can contain values, which do not belong in metadata.
	if (Snapshot{&reckonv1.Snapshot{Data: data}}).Decode(restored.Interface()) != nil {
		return request, "the state cannot be decoded from its JSON", nil
	}
	return request, how.findChange("state", typed, restored.Elem()), nil
}

func (c *Client) sendSnapshot(
	ctx context.Context, stream string, version uint64, request *reckonv1.SaveSnapshotRequest, o SaveSnapshotOptions,
) error {
	request.StreamId, request.Version = stream, version
	request.SchemaVersion, request.Keep = optional(o.SchemaVersion), optional(o.Keep)
	_, err := Call(ctx, c, c.snapshots.Save, request)
	return err
}

// restore replaces state by the latest snapshot, and returns the number of versions that this includes.
func (d Decider[State]) restore(ctx context.Context, c *Client, stream string, state *State) (uint64, error) {
	if d.SnapshotSchemaVersion == 0 && d.SnapshotEvery == 0 {
		return 0, nil
	}
	snapshot, err := c.LoadSnapshot(ctx, stream, &LoadSnapshotOptions{SchemaVersion: max(d.SnapshotSchemaVersion, 1)})
	if errors.Is(err, ErrSnapshotNotFound) || isAbsent(err) {
		return 0, nil
	} else if err != nil || isBlank(snapshot.GetData()) {
		return 0, err
	}
	origin := snapshotOrigin{d.Upcast}
	if json.Unmarshal(snapshot.Metadata, &origin) == nil && origin.Upcast != d.Upcast {
		warnThrottled("a snapshot is ignored", slog.String("stream", stream), "error", "it was folded with another value of Upcast")
		return 0, nil
	}
	var loss snapshotLoss
	if json.Unmarshal(snapshot.Metadata, &loss) == nil && loss.Type == nameState(reflect.TypeFor[State]()) {
		warnThrottled("a snapshot is ignored", slog.String("stream", stream), "error", loss.Change)
		return 0, nil
	}
	// Decoding would merge the snapshot with the initial state.
	*state = *new(State)
	return snapshot.Version + 1, snapshot.Decode(state)
}

// save only logs a failure, because the decision does not need the snapshot.
func (d Decider[State]) save(ctx context.Context, c *Client, stream string, version uint64, state State) {
	request, change, err := c.encodeState(state, reflect.ValueOf(&state).Elem(), comparison{})
	if change != "" {
		err = errors.New(change)
	} else if request.GetContentType() != "" {
		err = errors.New("the state is not JSON")
	} else if err == nil && !isBlank(request.Data) {
		request.Metadata, _ = json.Marshal(snapshotOrigin{d.Upcast})
		err = c.sendSnapshot(ctx, stream, version, request, SaveSnapshotOptions{d.SnapshotSchemaVersion, snapshotsKept})
	}
	if err != nil && ctx.Err() == nil {
		warnThrottled("a snapshot is not saved", slog.String("stream", stream), "error", err)
	}
}

func nameState(state reflect.Type) string { return strings.TrimLeft(state.String(), "*") }

// isBlank reports whether a snapshot replaces no events, as in the store.
func isBlank(data []byte) bool {
	data = bytes.TrimSpace(data)
	return len(data) == 0 || string(data) == "null"
}
