//! Limits of imports.

use std::time::Duration;

/// The most removed events of a stream that an import reads, to learn that the store still knows all their ids.
pub const IMPORT_COMPARED_REMOVALS_MAX: u64 = 100_000;
/// How far the time of a source may be after the import of its event, because of a wrong clock or time zone.
pub const IMPORT_TIME_ERROR_MAX: Duration = Duration::from_hours(24);
