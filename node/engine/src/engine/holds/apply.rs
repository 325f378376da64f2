//! Begins and releases holds.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{Claim, Hold, Release, Skipped, StreamRelease};
use crate::engine::links::LINK_STREAM_PREFIX;
use crate::engine::notice::notice_id;
use crate::engine::{Dropped, Engine, FeatureLevel, Head, Outcome, ReadError, Refusal};
use crate::event::{EventDraft, encode_record, is_system_stream};

const RELEASES_STREAM: &str = "$releases";
const TYPE_RELEASED: &str = "$EventsReleased";

impl Engine {
    /// Records that a subscription or link is created now, and returns its claim.
    pub(in crate::engine) fn add_holder(&mut self) -> Claim {
        if self.state.level >= FeatureLevel::HOLDS {
            self.state.newest_claim = Claim(self.state.next_position);
        }
        self.state.newest_claim
    }

    /// Holds the events that a removal has just taken from a head. The notice of the removal must be the next record.
    /// `may_be_needed` is false if the leader has checked that no holder needs them.
    pub(in crate::engine) fn hold(
        &mut self,
        stream_id: &str,
        head: &mut Head,
        events: u64,
        may_be_needed: bool,
    ) {
        let (state, first_version) = (&mut self.state, head.first_version - events);
        if let Some((hold, noticed_at)) = head.hold.as_mut().zip(head.noticed_at) {
            if state.newest_claim.0 > noticed_at {
                (hold.late_from, hold.late_version) = (noticed_at + 1, first_version);
            }
            return;
        }
        let has_holders = !state.subscriptions.is_empty() || !state.links.is_empty();
        let is_of_users = !is_system_stream(stream_id) || stream_id.starts_with(LINK_STREAM_PREFIX);
        if state.level >= FeatureLevel::HOLDS
            && may_be_needed
            && has_holders
            && is_of_users
            && events > 0
        {
            let began_at = state.next_position;
            head.hold = Some(Hold { first_version, began_at, late_from: 0, late_version: 0 });
            state.held_streams += 1;
            self.active.add_hold(began_at, stream_id);
        }
    }

    pub(in crate::engine) fn release(&mut self, release: Release) -> Result<Outcome, ReadError> {
        if release.subscription_changes != self.state.subscriptions.changes() {
            return Ok(Outcome::Refused(Refusal::SubscriptionsChanged));
        }
        // One entry in a journal for each stream could take more space than the release frees.
        let (mut streams, mut sums) = (0, BTreeMap::new());
        for StreamRelease { stream_id, versions, skipped } in release.streams {
            if !self.release_stream(&stream_id, versions)? {
                continue;
            }
            streams += 1;
            for Skipped { holder, events } in skipped {
                let sum = sums.entry(holder).or_insert(Dropped { events: 0, ..events });
                sum.first_position = sum.first_position.min(events.first_position);
                sum.last_position = sum.last_position.max(events.last_position);
                sum.events = sum.events.saturating_add(events.events);
            }
        }
        for (holder, events) in sums {
            if self.state.subscriptions.get(&holder).is_some() {
                self.count_dropped(&holder, events)?;
            } else if let Some(link) = holder.strip_prefix(LINK_STREAM_PREFIX) {
                self.count_lost_sources(link, events.events);
            }
        }
        // A seal writes an overlay only if it has a record.
        if streams > 0 && self.active.records().is_empty() {
            let draft = EventDraft::new(notice_id(self.state.next_position), TYPE_RELEASED, b"{}");
            let record = encode_record(RELEASES_STREAM, &[draft])
                .expect("a stream name and one event make a record");
            self.push_system_record(RELEASES_STREAM, record)?;
        }
        Ok(Outcome::Released { streams })
    }

    fn release_stream(&mut self, stream_id: &str, versions: Range<u64>) -> Result<bool, ReadError> {
        let Some(mut head @ Head { hold: Some(hold), .. }) = self.head(stream_id)? else {
            return Ok(false);
        };
        if versions.is_empty()
            || versions.start != hold.first_version
            || versions.end > head.first_version
        {
            return Ok(false);
        }
        head.hold = (versions.end < head.first_version)
            .then_some(Hold { first_version: versions.end, ..hold });
        self.state.held_streams -= u64::from(head.hold.is_none());
        self.active.set_released_head(stream_id, head, hold.began_at);
        Ok(true)
    }
}
