//! Finds where an import continues. The store is its only state.

use std::collections::HashSet;

use futures::TryStreamExt as _;
use reckon_api::{Client, v1};
use reckon_import::ids::replaced_id;
use reckon_kurrentdb_api as api;

use super::database::{Database, Found};
use super::event::id_of;
use crate::failure::Failure;

/// An event that the database and the store both have.
#[derive(Debug, Clone, Copy)]
pub struct Common {
    pub position: api::Position,
    /// Its time in the store.
    pub epoch_us: u64,
}

/// The last event of the store that the database still shows. `None`: the import begins with the first event.
pub(crate) async fn last_common(
    client: &Client,
    database: &mut Database,
) -> Result<Option<Common>, Failure> {
    let request =
        v1::ReadAllRequest { direction: v1::Direction::Backward.into(), ..Default::default() };
    let (mut stored, mut hidden) = (client.read_all(request).await?, HashSet::new());
    while let Some(event) = stored.try_next().await? {
        if event.erased || hidden.contains(&event.stream_id) {
            continue;
        }
        let shown = match database.event_from(&event.stream_id, event.version).await? {
            Found::Events(events) => events.into_iter().find(|it| it.revision == event.version),
            Found::Hidden { .. } | Found::NoStream => None,
            Found::Tombstone => {
                hidden.insert(event.stream_id);
                continue;
            }
        };
        if let Some(shown) = shown {
            let id = id_of(&shown);
            if ![replaced_id(&id, &event.stream_id, event.version), id].contains(&event.event_id) {
                return Err(foreign(&event));
            }
            // Before version 22.10, the events of a stream have no positions.
            let position =
                api::Position { commit: shown.commit_position, prepare: shown.prepare_position };
            let has_position = (1..i64::MAX.cast_unsigned()).contains(&position.commit);
            return Ok(has_position.then_some(Common { position, epoch_us: event.epoch_us }));
        }
        // Only metadata hides events, and a deletion writes metadata.
        if matches!(
            database.event_from(&format!("$${}", event.stream_id), 0).await?,
            Found::NoStream
        ) {
            return Err(foreign(&event));
        }
        hidden.insert(event.stream_id);
    }
    Ok(None)
}

fn foreign(event: &v1::Event) -> Failure {
    Failure::Finding {
        message: format!(
            "version {} of stream `{}` is in the store, but not in this database",
            event.version, event.stream_id
        ),
        hint: "import into an empty store, and let no client write to it before `--finish`",
    }
}
