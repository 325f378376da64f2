//! Repeats the deletions of the database in the store, which then accepts no further import.

use std::collections::BTreeSet;

use futures::TryStreamExt as _;
use reckon_api::{Client, v1};
use reckon_import::{PLACEHOLDER_TYPE, fill_gap};
use reckon_kurrentdb_api::{METADATA_TYPE, TOMBSTONE_TYPE};

use super::Copy;
use super::database::{Database, Found};
use super::event::metadata_field;
use crate::failure::Failure;
use crate::output::progress::ProgressLine;
use crate::output::words::count;

/// The streams from which the database may have removed events, according to the imported events.
#[derive(Debug, Default)]
pub struct Removals {
    /// The database has deleted these at some time.
    pub deleted: BTreeSet<String>,
    /// The metadata of these can hide even their last event.
    limited: BTreeSet<String>,
    /// The number of events that this run and earlier ones have replaced by placeholders.
    pub placeholders: u64,
}

impl Removals {
    pub async fn find(client: &Client) -> Result<Self, Failure> {
        let types = v1::EventTypes {
            types: [METADATA_TYPE, TOMBSTONE_TYPE, PLACEHOLDER_TYPE].map(str::to_owned).into(),
        };
        let terms =
            vec![v1::FilterTerm { negate: false, kind: Some(v1::filter_term::Kind::Types(types)) }];
        let request = v1::ReadAllRequest {
            include_system: true,
            filter: Some(v1::Filter { terms }),
            ..Default::default()
        };
        let (mut events, mut found) = (client.read_all(request).await?, Self::default());
        while let Some(event) = events.try_next().await? {
            let described = event.stream_id.strip_prefix("$$").map(str::to_owned);
            match metadata_field(&event, "$tb").or_else(|| metadata_field(&event, "$maxAge")) {
                Some(first) if first == i64::MAX => found.deleted.extend(described),
                Some(_) => found.limited.extend(described),
                None if event.event_type == TOMBSTONE_TYPE && !event.stream_id.starts_with('$') => {
                    found.deleted.insert(event.stream_id);
                }
                None => found.placeholders += u64::from(event.event_type == PLACEHOLDER_TYPE),
            }
        }
        Ok(found)
    }
}

impl Copy<'_> {
    pub(super) async fn repeat_removals(
        &mut self,
        database: &mut Database,
        removals: Removals,
    ) -> Result<(), Failure> {
        let Removals { mut deleted, limited, .. } = removals;
        let (mut progress, mut unknown) = (ProgressLine::start(), Vec::new());
        for stream_id in limited {
            if keep_last_revision(self.client, database, &stream_id).await? {
                deleted.insert(stream_id);
            }
            progress.show(|| self.text());
        }
        for stream_id in deleted {
            let stored = stream(self.client, &stream_id).await?;
            if stored.exists {
                self.deleted_streams +=
                    u64::from(repeat_deletion(self.client, database, stored).await?);
            } else if stored.last_version < 0 {
                unknown.push(stream_id);
            }
            progress.show(|| self.text());
        }
        let Some(example) = unknown.first() else { return Ok(()) };
        self.output.notice(&format!(
            "the database shows no revision of {}, such as `{example}`; an append begins again at revision 0",
            count(unknown.len() as u64, "deleted stream")
        ))
    }
}

/// Stores placeholders up to the last revision of a stream whose events the database has all removed. Otherwise `$tb`
/// would hide the next appends. Returns whether it has stored any.
async fn keep_last_revision(
    client: &Client,
    database: &mut Database,
    stream_id: &str,
) -> Result<bool, Failure> {
    let Found::Hidden { last } = database.event_from(stream_id, 0).await? else { return Ok(false) };
    let stored = u64::try_from(stream(client, stream_id).await?.last_version).ok();
    if stored >= Some(last) {
        return Ok(false);
    }
    let direction = v1::Direction::Backward.into();
    let latest =
        v1::ReadAllRequest { direction, limit: 1, include_system: true, ..Default::default() };
    let next = v1::Event {
        event_id: stream_id.to_owned(),
        stream_id: stream_id.to_owned(),
        version: last.saturating_add(1),
        epoch_us: client.read_all(latest).await?.try_next().await?.map_or(1, |it| it.epoch_us),
        ..v1::Event::default()
    };
    fill_gap(client, stored.map_or(last, |it| it + 1), &next).await?;
    Ok(true)
}

/// Gives a stream the state that it has in the database. Returns whether it has removed events.
async fn repeat_deletion(
    client: &Client,
    database: &mut Database,
    stored: v1::StreamInfo,
) -> Result<bool, Failure> {
    let v1::StreamInfo { stream_id, first_version, last_version, .. } = stored;
    let expectation =
        Some(v1::Expectation { kind: Some(v1::expectation::Kind::Version(last_version)) });
    let before_version = match database.event_from(&stream_id, 0).await? {
        Found::Tombstone => {
            client.tombstone(v1::TombstoneRequest { stream_id, expectation }).await?;
            return Ok(true);
        }
        Found::NoStream => {
            client.delete(v1::DeleteRequest { stream_id, expectation }).await?;
            return Ok(true);
        }
        Found::Hidden { last } => last.saturating_add(1),
        // An append has opened the stream again.
        Found::Events(events) => events.first().map_or(0, |first| first.revision),
    };
    if before_version <= first_version.cast_unsigned() {
        return Ok(false);
    }
    client.truncate(v1::TruncateRequest { stream_id, before_version, expectation }).await?;
    Ok(true)
}

async fn stream(client: &Client, stream_id: &str) -> Result<v1::StreamInfo, Failure> {
    let request = v1::GetStreamRequest { stream_id: stream_id.to_owned(), consistency: None };
    Ok(client.get_stream(request).await?)
}
