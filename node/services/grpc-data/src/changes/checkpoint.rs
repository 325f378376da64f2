//! Creates the first checkpoint of a reader, and decides whether a saved one belongs to the history of this store.

use prost::Message as _;
use reckon_api::v1::start_from::Kind;
use reckon_api::v1::{HistoryMark, ReaderCheckpoint};
use reckon_api::{Reason, v1};
use reckon_delivery::erasures;
use reckon_engine::engine::{ReadError, StateReader, SubscriptionState};
use reckon_raft::Member;
use reckon_requests::wire;
use tonic::Status;
use uuid::Uuid;

/// What the store has at the position of a mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Finding {
    Same,
    Other,
    /// There is no mark, or the event at its position is reclaimed.
    Unknown,
}

/// How a reader may continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    AtCheckpoint,
    /// The positions after its last change may have other events now.
    AfterLastChange,
    Diverged,
    Unproven,
}

/// `None` for an empty text.
pub fn parse(text: &str) -> Result<Option<ReaderCheckpoint>, Status> {
    let parsed = ReaderCheckpoint::parse(text);
    if parsed.is_none() && !text.is_empty() {
        let value = &text[..text.floor_char_boundary(32)];
        return Err(Reason::InvalidArgument.status(
            format!("checkpoint begins with {value:?} and is invalid; pass the whole checkpoint of a batch, or none"),
            [("field", "checkpoint"), ("value", value)],
        ));
    }
    Ok(parsed)
}

/// The checkpoint of a reader that has no events yet.
pub fn first(member: &Member, state: &SubscriptionState) -> ReaderCheckpoint {
    let (reader, history) = (member.reader(), history(member));
    let kind = match definition(state).start_from.and_then(|it| it.kind) {
        Some(Kind::End(_)) => Some(Kind::Position(state.id)),
        kind => kind,
    };
    ReaderCheckpoint {
        history,
        start_from: Some(v1::StartFrom { kind }),
        started_at: reader.next_position(),
        removals_from: state.id,
        erasures: Some(erasures::from_now(&reader, history)),
        selection: selection(state),
        ..ReaderCheckpoint::default()
    }
}

/// The checkpoint at which a reader continues. May read files.
pub fn resume(
    member: &Member,
    state: &SubscriptionState,
    saved: ReaderCheckpoint,
) -> Result<ReaderCheckpoint, Status> {
    if saved.selection != selection(state) {
        return Err(Reason::SelectorChanged.plain(
            "the checkpoint is of a subscription with another selector or partition; use that subscription, or \
             fill a new read model from the store",
        ));
    }
    let (reader, history) = (member.reader(), history(member));
    let compare = |mark| compare(&reader, mark).map_err(wire::read_failed);
    let newest = saved.newest.map_or(Ok(Finding::Unknown), compare)?;
    let received =
        saved.last_change.into_iter().chain(saved.last_listing).max_by_key(|it| it.position);
    let last_change = received.map_or(Ok(Finding::Same), compare)?;
    let cause = match (judge(saved.history == history, newest, last_change), saved.last_change) {
        (Verdict::AtCheckpoint, _) => {
            return Ok(ReaderCheckpoint {
                history,
                removals_from: saved.removals_from.min(state.id),
                ..saved
            });
        }
        (_, None) => {
            return Ok(ReaderCheckpoint { copy_id: saved.copy_id, ..first(member, state) });
        }
        (Verdict::AfterLastChange, Some(last)) => {
            return Ok(ReaderCheckpoint {
                history,
                started_at: saved.started_at.min(reader.next_position()),
                removals_from: 0,
                // A rolled-back volume has the same history hash, and uses revisions of the keys again.
                erasures: None,
                ..saved.after(last)
            });
        }
        (Verdict::Diverged, _) => "the store lacks it",
        (Verdict::Unproven, _) => "the store has reclaimed that position and cannot compare it",
    };
    let position = received.unwrap_or_default().position;
    Err(Reason::HistoryChanged.status(
        format!(
            "the history of the store has changed, for example by a restore: the reader has an event or removal at \
             position {position}, but {cause}; fill a new read model from the store"
        ),
        [("position", position.to_string())],
    ))
}

/// Changes when the store is restored, promoted, recovered or copied.
pub fn history(member: &Member) -> u64 {
    let identity = member.identity();
    let incarnation = member.engine().read().incarnation().map_or(0, |it| it.id);
    hash(format!("{} {} {incarnation}", identity.cluster_id, identity.epoch).as_bytes())
}

/// Stays if the subscription is created again with the same selector.
pub fn selection(state: &SubscriptionState) -> u64 {
    let v1::SubscriptionDefinition { selector, partition, .. } = definition(state);
    hash(&v1::SubscriptionDefinition { selector, partition, ..Default::default() }.encode_to_vec())
}

/// The mark of the newest event of the store.
pub fn newest(reader: &StateReader) -> Result<Option<HistoryMark>, ReadError> {
    reader.next_position().checked_sub(1).map_or(Ok(None), |position| mark_at(reader, position))
}

/// Whether the store lacks an event that the checkpoint has seen. A rolled-back volume keeps its [`history`].
pub fn has_diverged(reader: &StateReader, saved: &ReaderCheckpoint) -> Result<bool, ReadError> {
    saved
        .newest
        .or(saved.last_change)
        .map_or(Ok(false), |mark| Ok(compare(reader, mark)? == Finding::Other))
}

fn judge(is_same_store: bool, newest: Finding, last_change: Finding) -> Verdict {
    match (newest, last_change) {
        (_, Finding::Other) => Verdict::Diverged,
        (Finding::Same, _) => Verdict::AtCheckpoint,
        (Finding::Unknown, _) if is_same_store => Verdict::AtCheckpoint,
        (_, Finding::Same) => Verdict::AfterLastChange,
        (_, Finding::Unknown) => Verdict::Unproven,
    }
}

fn compare(reader: &StateReader, mark: HistoryMark) -> Result<Finding, ReadError> {
    if mark.position >= reader.next_position() {
        return Ok(Finding::Other);
    }
    Ok(match mark_at(reader, mark.position)? {
        None => Finding::Unknown,
        Some(found) if mark == found || mark == (HistoryMark { id_hash: 0, ..found }) => {
            Finding::Same
        }
        Some(_) => Finding::Other,
    })
}

fn mark_at(reader: &StateReader, position: u64) -> Result<Option<HistoryMark>, ReadError> {
    let event = reader.without_decryption().with_removed_from(0).event_at(position)?;
    Ok(event.map(|it| HistoryMark::new(position, it.epoch_us, it.event().event_id)))
}

fn definition(state: &SubscriptionState) -> v1::SubscriptionDefinition {
    // The call fails when it compiles a definition that cannot be decoded.
    v1::SubscriptionDefinition::decode(state.definition.clone()).unwrap_or_default()
}

/// Never 0, because a UUID contains its version. Readers have saved these values, so the function must not change.
fn hash(bytes: &[u8]) -> u64 {
    Uuid::new_v5(&Uuid::nil(), bytes).as_u64_pair().0
}

#[cfg(test)]
mod tests {
    use super::Finding::{Other, Same, Unknown};
    use super::Verdict::{AfterLastChange, AtCheckpoint, Diverged, Unproven};
    use super::judge;

    #[test]
    fn only_another_store_needs_a_proof() {
        for (newest, last_change, in_same_store, in_other_store) in [
            (Same, Same, AtCheckpoint, AtCheckpoint),
            (Same, Unknown, AtCheckpoint, AtCheckpoint),
            (Unknown, Same, AtCheckpoint, AfterLastChange),
            (Unknown, Unknown, AtCheckpoint, Unproven),
            (Unknown, Other, Diverged, Diverged),
            (Other, Same, AfterLastChange, AfterLastChange),
            (Other, Unknown, Unproven, Unproven),
            (Other, Other, Diverged, Diverged),
        ] {
            let verdicts = [true, false].map(|is_same| judge(is_same, newest, last_change));
            assert_eq!(verdicts, [in_same_store, in_other_store], "{newest:?} {last_change:?}");
        }
    }
}
