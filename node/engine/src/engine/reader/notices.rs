//! Reads the notices about streams, subscriptions, snapshots, links and schemas, in the order of positions.

use super::StateReader;
use super::visibility::Visibility;
use crate::engine::definition_notice::{
    DefinitionNotice, LINK_NOTICE_TYPES, LINKS_STREAM, SCHEMA_NOTICE_TYPES, SCHEMAS_STREAM,
};
use crate::engine::error::ReadError;
use crate::engine::head::StreamStatus;
use crate::engine::layer::{Layer, Posting, record_at};
use crate::engine::notice::{NOTICE_TYPES, NOTICES_STREAM, Notice, StreamNotice};
use crate::engine::page::{RecordedEvent, StreamSummary};
use crate::engine::page_work::PageWork;
use crate::engine::scavenging::{SCAVENGE_NOTICE_TYPE, ScavengeNotice};
use crate::engine::snapshots::{SNAPSHOT_NOTICE_TYPES, SNAPSHOTS_STREAM, SnapshotNotice};
use crate::engine::subscriptions::{
    SUBSCRIPTION_NOTICE_TYPES, SUBSCRIPTIONS_STREAM, SubscriptionNotice,
};
use crate::event::is_system_stream;
use crate::limits::NOTICES_PAGE_MAX;

/// Some notices, and where the next page starts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NoticePage {
    /// In the order of positions.
    pub notices: Vec<Notice>,
    /// The position at which the next page starts. Every notice below it was returned or skipped.
    pub next: u64,
    /// Whether more notices may follow immediately; otherwise the page ends with the newest one.
    pub more: bool,
}

/// Which notices to read besides those about users' streams and about subscriptions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct NoticeScope {
    /// Notices about system streams.
    pub system: bool,
    /// Notices about snapshots.
    pub snapshots: bool,
    /// Notices about links and schemas.
    pub definitions: bool,
}

impl StateReader {
    /// The status of a deleted or tombstoned stream, and the position of the notice about it.
    pub fn deletion(&self, stream_id: &str) -> Result<Option<(StreamStatus, u64)>, ReadError> {
        let head = self.head(stream_id)?.filter(|head| head.status != StreamStatus::Live);
        Ok(head.and_then(|head| Some((head.status, head.noticed_at?))))
    }

    /// Notices from a position on. The creation of a stream is reported only while the record that created it exists,
    /// and a saved snapshot only until it is replaced or deleted and its space is reclaimed. A call examines a bounded
    /// number of notices. A page may have one notice more than `notices_max`.
    pub fn notices(
        &self,
        from: u64,
        scope: NoticeScope,
        notices_max: usize,
    ) -> Result<NoticePage, ReadError> {
        let notices_max = notices_max.clamp(1, NOTICES_PAGE_MAX);
        let engine = self.engine.read();
        let mut page = NoticePage { next: from, ..NoticePage::default() };
        let mut work = PageWork::default();
        if engine.active.start() <= from {
            let visibility = Visibility::in_active(self, &engine.active);
            page.gather(&engine.active, &visibility, scope, notices_max, &mut work)?;
            return Ok(page);
        }
        let view = engine.view();
        drop(engine);
        let visibility = Visibility::below_active(self, &view.removals);
        for layer in view.layers.ascending().filter(|layer| layer.positions().end > from) {
            page.gather(layer, &visibility, scope, notices_max, &mut work)?;
            if page.more {
                return Ok(page);
            }
        }
        // The next page reads the active overlay, because it may have been replaced meanwhile.
        page.more = true;
        Ok(page)
    }
}

impl NoticePage {
    /// Adds the notices of one layer, until `notices_max` were examined or the work is spent.
    fn gather(
        &mut self,
        layer: &dyn Layer,
        visibility: &Visibility<'_>,
        scope: NoticeScope,
        notices_max: usize,
        work: &mut PageWork,
    ) -> Result<(), ReadError> {
        let created = (Posting::Created, layer.posting_from(Posting::Created, self.next)?);
        let mut sources = vec![created];
        let snapshots = SNAPSHOT_NOTICE_TYPES.into_iter().filter(|_| scope.snapshots);
        let definitions = LINK_NOTICE_TYPES.into_iter().chain(SCHEMA_NOTICE_TYPES);
        let optional = snapshots.chain(definitions.filter(|_| scope.definitions));
        let streams = NOTICE_TYPES.into_iter().chain([SCAVENGE_NOTICE_TYPE]);
        for name in streams.chain(SUBSCRIPTION_NOTICE_TYPES).chain(optional) {
            let posting = Posting::Type(name);
            sources.push((posting, layer.posting_from(posting, self.next)?));
        }
        let mut looked_at: usize = self.notices.iter().map(size).sum();
        let mut at_last = None;
        loop {
            let next =
                sources.iter_mut().filter_map(|(posting, at)| (*at).zip(Some((posting, at))));
            let Some((position, (posting, at))) = next.min_by_key(|(position, _)| *position) else {
                self.next = self.next.max(layer.positions().end);
                return Ok(());
            };
            // Two notices can have the same position: the first notice ever also creates the stream `$streams`.
            if (looked_at >= notices_max || work.is_spent()) && at_last != Some(position) {
                self.next = position;
                self.more = true;
                return Ok(());
            }
            looked_at += 1;
            at_last = Some(position);
            let created = *posting == Posting::Created;
            *at = layer.posting_from(*posting, position + 1)?;
            let Some(stored) = record_at(layer, position)? else { continue };
            work.add_bytes(stored.record.bytes().len());
            let readable = created || visibility.first_readable(&stored)?.is_some();
            let read_notice = |notice: fn(&RecordedEvent) -> Option<Notice>| {
                RecordedEvent::of(&stored).find_map(|event| notice(&event)).filter(|_| readable)
            };
            let notice = match stored.record.stream_id() {
                _ if created => Some(Notice::Stream(StreamNotice::of_creation(&stored))),
                NOTICES_STREAM => read_notice(|event| {
                    let scavenge = || ScavengeNotice::of_event(event).map(Notice::Scavenge);
                    StreamNotice::of_event(event).map(Notice::Stream).or_else(scavenge)
                }),
                SUBSCRIPTIONS_STREAM => read_notice(|event| {
                    SubscriptionNotice::of_event(event).map(Notice::Subscription)
                }),
                SNAPSHOTS_STREAM => SnapshotNotice::of(&stored).map(Notice::Snapshot),
                LINKS_STREAM | SCHEMAS_STREAM => {
                    read_notice(|event| DefinitionNotice::of_event(event).map(Notice::Definition))
                }
                _ => None,
            };
            looked_at += notice.as_ref().map_or(0, |notice| size(notice) - 1);
            self.notices.extend(notice.and_then(|notice| within_scope(notice, scope)));
        }
    }
}

/// How many notices this one counts as on a page: as many as it names streams, at least 1.
fn size(notice: &Notice) -> usize {
    match notice {
        Notice::Scavenge(notice) => notice.streams.len().max(1),
        Notice::Stream(_)
        | Notice::Subscription(_)
        | Notice::Snapshot(_)
        | Notice::Definition(_) => 1,
    }
}

/// The notice without system streams, unless the scope includes them; `None` if nothing remains.
fn within_scope(notice: Notice, scope: NoticeScope) -> Option<Notice> {
    let is_included = |stream: &StreamSummary| scope.system || !is_system_stream(&stream.stream_id);
    match notice {
        Notice::Stream(notice) => is_included(&notice.stream).then_some(Notice::Stream(notice)),
        Notice::Scavenge(mut notice) => {
            notice.streams.retain(is_included);
            (!notice.streams.is_empty()).then_some(Notice::Scavenge(notice))
        }
        Notice::Subscription(_) | Notice::Snapshot(_) | Notice::Definition(_) => Some(notice),
    }
}
