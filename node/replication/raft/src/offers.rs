//! Offers checkpoints to other members. A small checkpoint is part of the message, as in every release. Of a larger one
//! the message has the digest, and the member fetches the encoded checkpoint in chunks, like a sealed file. It stays
//! available until the transfer is done, even if newer seals follow.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use reckon_api::v1;
use reckon_base::offload::Offload;
use reckon_base::{limits, task};
use reckon_engine::storage::Checkpoint;
use ring::digest;
use tokio::time::Instant;

/// The name of an encoded checkpoint in [`v1::FetchFileRequest`]. The names of sealed files contain a folder.
pub const FILE_NAME: &str = "checkpoint";

/// An encoded checkpoint that is too large for a message.
#[derive(Debug)]
pub struct Kept {
    /// The checkpoint before encoding. Identifies it, so that it is encoded only once.
    checkpoint: Weak<Checkpoint>,
    file: v1::CheckpointFile,
    pub encoded: Bytes,
}

/// The description of a checkpoint for another member. The checkpoint can be fetched while this value lives.
#[derive(Debug, Clone)]
pub struct Offer {
    /// The encoded checkpoint; empty: it must be fetched as `checkpoint_file`.
    pub checkpoint: Bytes,
    pub checkpoint_file: Option<v1::CheckpointFile>,
    kept: Option<Arc<Kept>>,
}

/// The checkpoints that can be fetched from this member. Clones share them.
#[derive(Debug, Clone)]
pub struct Offers {
    offload: Offload,
    /// Larger checkpoints must be fetched.
    message_bytes_max: usize,
    kept: Arc<Mutex<AllKept>>,
}

#[derive(Debug, Default)]
struct AllKept {
    offered: Vec<Weak<Kept>>,
    /// The last checkpoint that was offered in an answer, and until when it stays available.
    answered: Option<(Arc<Kept>, Instant)>,
}

impl Offers {
    /// Sends encoded checkpoints of up to `message_bytes_max` bytes in messages.
    pub fn new(offload: Offload, message_bytes_max: usize) -> Self {
        Self { offload, message_bytes_max, kept: Arc::default() }
    }

    /// Offers a checkpoint.
    pub async fn offer(&self, checkpoint: &Arc<Checkpoint>) -> Offer {
        let same = |kept: &Kept| std::ptr::eq(kept.checkpoint.as_ptr(), Arc::as_ptr(checkpoint));
        if let Some(kept) = self.find(same) {
            return Offer::of(kept);
        }
        let (offers, checkpoint) = (self.clone(), Arc::clone(checkpoint));
        self.offload.run(move || offers.encoded(&checkpoint)).await
    }

    fn encoded(&self, checkpoint: &Arc<Checkpoint>) -> Offer {
        let encoded = checkpoint.encode();
        if encoded.len() <= self.message_bytes_max {
            return Offer { checkpoint: encoded, checkpoint_file: None, kept: None };
        }
        let digest = digest::digest(&digest::SHA256, &encoded);
        let file = v1::CheckpointFile {
            digest: Bytes::copy_from_slice(digest.as_ref()),
            bytes: encoded.len() as u64,
            seal: checkpoint.seal,
            contents: Bytes::copy_from_slice(&checkpoint.digest),
        };
        let kept = Arc::new(Kept { checkpoint: Arc::downgrade(checkpoint), file, encoded });
        let offered = &mut self.kept.lock().offered;
        offered.retain(|offered| offered.strong_count() > 0);
        offered.push(Arc::downgrade(&kept));
        Offer::of(kept)
    }

    /// Keeps the checkpoint of an answered call available, until the next answer or for [`limits::CHECKPOINT_KEPT`].
    pub fn keep_answered(&self, offer: &Offer) {
        let Some(kept) = offer.kept.clone() else { return };
        let until = Instant::now() + limits::CHECKPOINT_KEPT;
        self.kept.lock().answered = Some((kept, until));
        let all = Arc::clone(&self.kept);
        task::spawn(async move {
            tokio::time::sleep_until(until).await;
            all.lock().answered.take_if(|(_, until)| *until <= Instant::now());
        });
    }

    /// Returns the encoded checkpoint with this digest, if it is still available.
    pub fn with_digest(&self, digest: &[u8]) -> Option<Arc<Kept>> {
        self.find(|kept| kept.file.digest == digest)
    }

    fn find(&self, meant: impl Fn(&Kept) -> bool) -> Option<Arc<Kept>> {
        let all = self.kept.lock();
        all.offered.iter().filter_map(Weak::upgrade).find(|kept| meant(kept))
    }
}

impl Offer {
    fn of(kept: Arc<Kept>) -> Self {
        let checkpoint_file = Some(kept.file.clone());
        Self { checkpoint: Bytes::new(), checkpoint_file, kept: Some(kept) }
    }
}

#[cfg(test)]
mod tests {
    use reckon_engine::storage::LogPosition;

    use super::*;

    fn checkpoint(seal: u64) -> Arc<Checkpoint> {
        Arc::new(Checkpoint {
            seal,
            end_position: 0,
            applied: LogPosition::default(),
            membership: Bytes::new(),
            state: vec![b's'; 1_000].into(),
            local_state: Bytes::new(),
            digest: [seal as u8; 32],
            records: Vec::new(),
            runs: Vec::new(),
            key_runs: Vec::new(),
            traces: None,
        })
    }

    #[tokio::test]
    async fn checkpoint_that_fits_a_message_is_in_it() {
        let checkpoint = checkpoint(1);
        let bytes = checkpoint.encode().len();
        let offer = Offers::new(Offload::inline(), bytes).offer(&checkpoint).await;
        assert_eq!((offer.checkpoint, offer.checkpoint_file), (checkpoint.encode(), None));
        let offer = Offers::new(Offload::inline(), bytes - 1).offer(&checkpoint).await;
        assert!(offer.checkpoint.is_empty() && offer.checkpoint_file.is_some());
    }

    #[tokio::test]
    async fn offered_checkpoint_is_kept_beside_newer_seals() {
        let offers = Offers::new(Offload::inline(), 0);
        let first = checkpoint(1);
        let offer = offers.offer(&first).await;
        let digest = offer.checkpoint_file.clone().unwrap().digest;
        let encoded = first.encode();
        drop(first);
        for seal in 2..20 {
            offers.keep_answered(&offers.offer(&checkpoint(seal)).await);
        }
        assert_eq!(offers.with_digest(&digest).unwrap().encoded, encoded);
        drop(offer);
        assert!(offers.with_digest(&digest).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn answered_checkpoint_is_kept_for_a_while() {
        let offers = Offers::new(Offload::inline(), 0);
        let checkpoint = checkpoint(1);
        let offer = offers.offer(&checkpoint).await;
        let digest = offer.checkpoint_file.clone().unwrap().digest;
        offers.keep_answered(&offer);
        drop(offer);
        tokio::time::sleep(limits::CHECKPOINT_KEPT / 2).await;
        assert!(offers.with_digest(&digest).is_some());
        // A second call offers the same checkpoint, and its time starts again.
        offers.keep_answered(&offers.offer(&checkpoint).await);
        tokio::time::sleep(limits::CHECKPOINT_KEPT * 3 / 4).await;
        assert!(offers.with_digest(&digest).is_some());
        tokio::time::sleep(limits::CHECKPOINT_KEPT).await;
        assert!(offers.with_digest(&digest).is_none());
    }
}
