//! Waits after the faults until the link and the sweep of archives have nothing to write, and checks the final state.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::ensure;
use reckon_api::v1;
use reckon_node::engine::archives::JOURNAL_STREAM;

use super::caller::Caller;
use super::events::{
    Content, IMPORTED_STREAM, LINK_STREAM, LINKED_AMOUNT_MIN, Origin, PREFIX, amount,
};
use super::{Data, Effect, Stage};

/// The timeout of one call. It suffices for all archives of a stream on the slowest disks.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause before the state is read again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// One state of the store.
struct Contents {
    /// The archived and the remaining events of the link's source, by position.
    source: Vec<v1::Event>,
    derived: Vec<Origin>,
    link: v1::Link,
    notices: Vec<v1::Notice>,
    /// The number of archived events.
    archived: usize,
}

impl Data {
    /// Runs the audit on a simulated host, after all clients have ended.
    pub async fn audit(&self, host: &str, nodes: &[String]) {
        if self.scenario.data.is_none() {
            return;
        }
        let mut caller = self.caller(host, nodes, 706, CALL_TIMEOUT);
        let contents = loop {
            match Box::pin(caller.read_contents()).await {
                Ok(contents) => break contents,
                Err(error) => self.state.borrow_mut().pending = Some(format!("{error:#}")),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        };
        self.state.borrow_mut().pending = None;
        // The checks of the history compare these events with the acknowledged appends.
        for stream in streams_of(&contents.source) {
            self.check_versions(
                &stream,
                contents.source.iter().filter(|it| it.stream_id == stream),
            );
        }
        let source: Vec<_> = contents.source.iter().map(Origin::of).collect();
        self.check_link(&source, &contents.derived, &contents.link);
        self.check_notices(&contents.notices);
        self.check_forbidden(&source);
        self.check_imports(&source);
        self.count(Effect::Archived, contents.archived);
        self.count(Effect::Derived, contents.derived.len());
        self.search_volumes();
        self.search_objects().await;
    }

    fn check_link(&self, source: &[Origin], derived: &[Origin], link: &v1::Link) {
        let changes = self.changes();
        // The link skips the events of an erased stream from some event on.
        let was_readable = |event: &Origin| {
            changes.erasure(&event.stream) == Stage::Unsent
                || derived
                    .iter()
                    .any(|it| it.stream == event.stream && it.position >= event.position)
        };
        let expected: Vec<_> = source
            .iter()
            .filter(|it| amount(it.id) >= LINKED_AMOUNT_MIN && was_readable(it))
            .collect();
        let mut versions = 0..expected.len().max(derived.len());
        if let Some(at) = versions.find(|&at| expected.get(at).copied() != derived.get(at)) {
            let what = format!(
                "version {at} is derived from {:?}, not from {:?}",
                derived.get(at),
                expected.get(at)
            );
            self.add_violation("links-equal-their-source", what);
        }
        let (events, copies) = (source.len() as u64, derived.len() as u64);
        if (link.processed, link.skipped + copies) != (events, events) {
            let what =
                format!("{copies} events are derived from {events}, but the link is {link:?}");
            self.add_violation("links-count-each-once", what);
        }
    }

    fn check_forbidden(&self, source: &[Origin]) {
        let rejects_from = self.state.borrow().rejects_from.unwrap_or(u64::MAX);
        for event in source {
            let forbidden = self.state.borrow().forbidden.get(&event.id).copied();
            if let Some(check) = forbidden {
                self.add_violation(
                    check,
                    format!("{event:?} was sent after the change, and is stored"),
                );
            }
            if Content::of(event.id) == Some(Content::Invalid) && event.position >= rejects_from {
                let what =
                    format!("{event:?} is invalid, but `reject` was in force at {rejects_from}");
                self.add_violation("invalid-is-rejected", what);
            }
        }
    }

    fn check_imports(&self, source: &[Origin]) {
        let acknowledged = self.state.borrow().imported.clone();
        let stored: Vec<_> =
            source.iter().filter(|it| it.stream == IMPORTED_STREAM).map(|it| it.id).collect();
        // One import of unknown outcome may follow.
        if !stored.starts_with(&acknowledged) {
            let what = format!("{acknowledged:?} were imported, but the stream has {stored:?}");
            self.add_violation("imports-store-each-once", what);
        }
    }
}

impl Caller {
    /// Fails while the store still changes.
    async fn read_contents(&mut self) -> anyhow::Result<Contents> {
        self.create_link().await?;
        let request = v1::ReadAllRequest { include_system: true, ..v1::ReadAllRequest::default() };
        let (head, events) = self.read_all(request).await?;
        let link = self.start_link().await?;
        let (mut source, others): (Vec<_>, Vec<_>) =
            events.into_iter().partition(|event| event.stream_id.starts_with(PREFIX));
        let end = source.last().map_or(0, |event| event.position + 1);
        ensure!(link.next_position.unwrap_or_default() >= end, "{link:?} has not reached {end}");
        ensure!(
            others.iter().all(|event| event.stream_id != JOURNAL_STREAM),
            "the journal of archives is not swept"
        );
        let remaining = source.len();
        // Each scavenge leaves an event, so these are all streams.
        for stream in streams_of(&source) {
            source.extend(self.read_archives(&stream).await?);
        }
        let notices = self.read_notices().await?;
        let later = self.next_position().await?;
        ensure!(later == head, "the idle store went from position {head} to {later}");
        source.sort_by_key(|event| event.position);
        let derived =
            others.iter().filter(|it| it.stream_id == LINK_STREAM).map(Origin::of).collect();
        let archived = source.len() - remaining;
        Ok(Contents { source, derived, link, notices, archived })
    }
}

fn streams_of(events: &[v1::Event]) -> BTreeSet<String> {
    events.iter().map(|event| event.stream_id.clone()).collect()
}
