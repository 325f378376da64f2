//! Why an import ends.

use reckon_api::Reason;
use reckon_api::client::Error;

use super::gaps::gap_start;
use super::mend::{is_content_refused, is_stream_refused};
use crate::limits::GAP_VERSIONS_MAX;
use crate::row::{Place, Row};

/// The remedies for [`Stop::UnsortedTime`].
pub const SORT_HINT: &str = "sort the source by time; --redate keeps its order, records such an event at the latest time so \
                             far, and keeps its own time as occurred_at_us";

/// The row at which an import has ended. All rows before it are stored.
#[derive(Debug, thiserror::Error)]
#[error("{row}: {stop}")]
pub struct ImportError {
    pub place: Place,
    /// Describes the row.
    pub row: String,
    pub stop: Stop,
    /// An option or a step with which the import continues.
    pub hint: Option<&'static str>,
}

/// Why a row is not stored.
#[derive(Debug, thiserror::Error)]
pub enum Stop {
    /// The store has refused the row, or is unavailable.
    #[error(transparent)]
    Store(Box<Error>),
    /// The source has failed while it looked for an earlier version.
    #[error(transparent)]
    Source(Box<dyn std::error::Error + Send + Sync>),
    #[error("its time is more than a minute in the future")]
    FutureTime,
    #[error("its time is long before that of an earlier event, so reads by time would miss it")]
    UnsortedTime,
    #[error("a change of the clocks has repeated or skipped its local time")]
    GuessedTime,
    #[error("stream `{stream}` lacks {versions} versions, at most {GAP_VERSIONS_MAX} are filled")]
    GapTooLarge { stream: String, versions: u64 },
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Store(Box::new(error))
    }
}

impl ImportError {
    pub(super) fn of(row: &Row, stop: impl Into<Stop>) -> Self {
        let stop = stop.into();
        let hint = match &stop {
            Stop::Store(error) => hint_for(row, error),
            Stop::Source(_) => None,
            Stop::FutureTime => Some(
                "check the clocks; --skip-unstorable gives the event the time of the one before it, and keeps its own \
                 as occurred_at_us",
            ),
            Stop::UnsortedTime => Some(SORT_HINT),
            Stop::GuessedTime => Some(
                "give such times their offset in the query; --redate takes the later of the two instants",
            ),
            Stop::GapTooLarge { .. } => Some("import a new export into an empty store"),
        };
        Self { place: row.place, row: row.describe(), stop, hint }
    }
}

fn hint_for(row: &Row, error: &Error) -> Option<&'static str> {
    let is_version = error.value("next_version").is_some();
    Some(match error.reason() {
        Some(Reason::EventIdReused) if error.value("stream").is_some() => {
            "if the source has changed the event since it was copied, begin again with an empty store; if two events \
             share an id, --replace-reused-ids gives the later one another id"
        }
        Some(Reason::EventIdReused) => {
            "Reckon needs ids that are unique over all streams; use --replace-reused-ids"
        }
        Some(Reason::StoreNotEmpty) => {
            "a store keeps old times only until its first other write; use an empty store"
        }
        _ if is_stream_refused(error) || (is_content_refused(error) && !row.event.erased) => {
            "the events before it are stored; --skip-unstorable continues without it"
        }
        _ if gap_start(error, &row.event).is_some() => {
            "the source lacks versions of this stream, or has them later; --dry-run tells which, and --fill-gaps \
             accepts missing ones"
        }
        _ if is_version && matches!(row.place, Place::Position(_)) => {
            "the stream already has this version; if the positions do not follow the versions, leave out `position` \
             and move again into an empty store; otherwise check that no two streams share a name"
        }
        _ if is_version => {
            "the stream already has this version; sort the source by version, and check that no two streams share a name"
        }
        _ if error.value("field") == Some("epoch_us") => "check the clock of the store",
        _ => return None,
    })
}
