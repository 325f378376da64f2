//! The checkpoints of the service `Changes`. Only nodes and the sinks of Reckon depend on their content.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message as _;
use uuid::Uuid;

use crate::v1::{HistoryMark, ReaderCheckpoint, change_item::Kind};

#[doc(hidden)]
impl ReaderCheckpoint {
    /// `None`: the text is no checkpoint, or only a part of one.
    pub fn parse(text: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        Self::decode(bytes.as_slice()).ok().filter(|it| it.selection != 0)
    }

    pub fn to_text(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.encode_to_vec())
    }

    /// The checkpoint directly after a change that follows this checkpoint and precedes the next one. The next
    /// change must have another time.
    #[must_use]
    pub fn after(self, change: HistoryMark) -> Self {
        Self { next_position: change.position + 1, last_change: Some(change), newest: None, ..self }
    }
}

#[doc(hidden)]
impl HistoryMark {
    pub fn new(position: u64, epoch_us: u64, event_id: Uuid) -> Self {
        let id = event_id.as_u128();
        Self { position, epoch_us, id_hash: (id ^ (id >> 32) ^ (id >> 64) ^ (id >> 96)) as u32 }
    }

    /// `None`: the change has no position.
    pub fn of_change(change: &Kind) -> Option<Self> {
        match change {
            Kind::Event(event) => {
                Some(Self::new(event.position, event.epoch_us, event.event_id.parse().ok()?))
            }
            Kind::Removal(removal) if removal.position > 0 => {
                Some(Self::new(removal.position, removal.epoch_us, Uuid::nil()))
            }
            Kind::Removal(_) | Kind::ErasedKeyId(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::{ErasureCursor, StartFrom, start_from};

    #[test]
    fn longest_checkpoint_fits_and_no_prefix_parses() {
        let large = 1 << 55;
        let mark = Some(HistoryMark { position: large, epoch_us: large, id_hash: 1 });
        let checkpoint = ReaderCheckpoint {
            next_position: large,
            history: 1,
            last_change: mark,
            newest: mark,
            last_listing: mark,
            start_from: Some(StartFrom { kind: Some(start_from::Kind::TimeUs(u64::MAX)) }),
            started_at: large,
            removals_from: large,
            lacks_removals: true,
            erasures: Some(ErasureCursor {
                history: 1,
                revision: large,
                epoch_us: large,
                next_page: large,
                next_revision: large,
                next_epoch_us: large,
            }),
            copy_id: 1,
            upcast: Some(true),
            schemas_until_us: large,
            selection: 1,
        };
        let text = checkpoint.to_text();
        assert!(text.len() <= 512, "{}", text.len());
        assert_eq!(ReaderCheckpoint::parse(&text), Some(checkpoint));
        assert!((0..text.len()).all(|end| ReaderCheckpoint::parse(&text[..end]).is_none()));
    }
}
