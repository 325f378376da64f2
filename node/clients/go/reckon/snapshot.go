package reckon

import (
	"context"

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
func (c *Client) SaveSnapshot(
	ctx context.Context, stream string, version uint64, state any, options *SaveSnapshotOptions,
) error {
	data, contentType, err := encode("state", state)
	if err != nil {
		return err
	}
	o := orDefault(options)
	_, err = Call(ctx, c, c.snapshots.Save, &reckonv1.SaveSnapshotRequest{
		StreamId: stream, Version: version, Data: data, ContentType: contentType,
		SchemaVersion: optional(o.SchemaVersion), Keep: optional(o.Keep),
	})
	return err
}

// LoadSnapshot returns the snapshot with the highest version, or [ErrSnapshotNotFound].
func (c *Client) LoadSnapshot(ctx context.Context, stream string, options *LoadSnapshotOptions) (Snapshot, error) {
	request := &reckonv1.LoadSnapshotRequest{StreamId: stream, SchemaVersion: optional(orDefault(options).SchemaVersion)}
	response, err := Call(ctx, c, c.snapshots.Load, request)
	return Snapshot{response.GetSnapshot()}, err
}
