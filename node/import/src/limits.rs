//! The limits of an import. A test of the node checks that those of events equal its own.

use std::time::Duration;

/// The most events in one request.
pub const REQUEST_EVENTS_MAX: usize = 1_000;
/// A request takes no further event once its data, metadata and tags have this size.
pub const REQUEST_BYTES: usize = 1 << 20;

pub const EVENT_BYTES_MAX: usize = 1 << 20;
/// For the name of a stream, a type, and the id of a cause, a correlation or an actor.
pub const NAME_BYTES_MAX: usize = 512;
pub const TAGS_MAX: usize = 64;
pub const TAG_BYTES_MAX: usize = 256;

/// The most versions in a gap that is filled.
pub const GAP_VERSIONS_MAX: u64 = 10_000_000;
/// In a table, a version may have a position that is this much above that of a later version of its stream.
pub const OVERTAKING_POSITIONS_MAX: u64 = 10_000;
/// How far the clock of a source may be ahead of that of the store.
pub const CLOCK_ERROR_MAX: Duration = Duration::from_mins(1);
/// How far the time of a line may be before that of an earlier one. More means that the file is not sorted by time.
pub const FILE_STEP_BACK_MAX: Duration = Duration::from_mins(1);
/// The same for a database. Its order is that of the writes, and a transaction may take long.
pub const DATABASE_STEP_BACK_MAX: Duration = Duration::from_hours(1);
/// The pause before an event is sent again whose time the store has not reached.
pub const CLOCK_PAUSE: Duration = Duration::from_millis(200);

/// The events that a dry run shows.
pub const SAMPLE_EVENTS: usize = 3;
/// A dry run divides ids and versions into this many parts, and has one part in memory at a time.
pub const SURVEY_PARTS: usize = 256;
/// The entries of a part that are written to the temporary file together.
pub const SURVEY_CHUNK_ENTRIES: usize = 1_024;

/// A comparison divides the streams into this many groups, and has one digest for each.
pub const COMPARED_GROUPS: usize = 1 << 16;
/// The differing groups whose streams one further pass compares.
pub const GROUPS_PER_PASS: usize = 512;
/// The differing streams that a comparison describes.
pub const DESCRIBED_STREAMS_MAX: usize = 3;
