//! The table `messages` of Message DB.

use super::Selection;
use super::catalogue::{FoundTable, Layout};

pub const LAYOUT: Layout = Layout {
    name: "messages",
    columns: &[
        "global_position",
        "position",
        "time",
        "stream_name",
        "type",
        "data",
        "metadata",
        "id",
    ],
};

/// Eventide names a cause by its stream and position, and a correlation by a stream.
pub fn select(table: &FoundTable) -> Selection {
    let path = &table.path;
    let query = format!(
        "SELECT m.global_position AS position, m.stream_name AS stream, m.position AS version, m.type, m.id,
            m.time AT TIME ZONE 'UTC' AS time, m.data, m.metadata,
            m.metadata ->> 'correlationStreamName' AS correlation_id,
            CASE WHEN m.metadata ->> 'causationMessagePosition' ~ '^[0-9]{{1,18}}$' THEN (
                SELECT cause.id FROM {path} cause
                WHERE cause.stream_name = m.metadata ->> 'causationMessageStreamName'
                AND cause.position = (m.metadata ->> 'causationMessagePosition')::bigint
                AND cause.global_position < m.global_position
            ) END AS causation_id
        FROM {path} m"
    );
    Selection { query, first_version: Some(0), ..Selection::default() }
}
