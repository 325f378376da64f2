//! The peers from which messages were received recently. This module does not use a clock: callers pass the
//! time.
//!
//! The nonce is a value that only one message has. It reveals repeated messages.

use std::collections::{BTreeMap, BTreeSet};

use reckon_base::limits;
use reckon_base::metrics::Ignored;

use super::message::{Message, NONCE_BYTES};

/// The received peer addresses, and the nonces that serve to detect repeated messages.
#[derive(Debug, Default)]
pub(super) struct Peers {
    /// The time of the last message from each peer, in microseconds since 1970 UTC.
    last_seen_us: BTreeMap<String, u64>,
    /// The nonces, each with the time until which its message is valid. A repeated message has the same time
    /// and nonce, since the signature covers both.
    nonces: BTreeSet<(u64, [u8; NONCE_BYTES])>,
}

impl Peers {
    /// Adds the sender of a message whose signature and time are valid.
    pub(super) fn add(&mut self, message: &Message<'_>, now_us: u64) -> Result<(), Ignored> {
        self.remove_expired(now_us);
        let until_us = message.sent_us + limits::MULTICAST_AGE_MAX.as_micros() as u64;
        let nonce = (until_us, message.nonce);
        if self.nonces.contains(&nonce) {
            return Err(Ignored::Replayed);
        }
        // Nonces of valid messages are never removed to make space for others, since these messages could
        // then be repeated.
        let is_known = self.last_seen_us.contains_key(&message.peer_address);
        if self.nonces.len() >= limits::MULTICAST_NONCES_MAX
            || (!is_known && self.last_seen_us.len() >= limits::MULTICAST_PEERS_MAX)
        {
            return Err(Ignored::Full);
        }
        self.nonces.insert(nonce);
        self.last_seen_us.insert(message.peer_address.clone(), now_us);
        Ok(())
    }

    /// The addresses from which messages were received within [`limits::MULTICAST_PEER_LIFETIME`].
    pub(super) fn addresses(&mut self, now_us: u64) -> BTreeSet<String> {
        self.remove_expired(now_us);
        self.last_seen_us.keys().cloned().collect()
    }

    fn remove_expired(&mut self, now_us: u64) {
        let lifetime_us = limits::MULTICAST_PEER_LIFETIME.as_micros() as u64;
        self.last_seen_us
            .retain(|_, last_seen_us| now_us.saturating_sub(*last_seen_us) < lifetime_us);
        while self.nonces.first().is_some_and(|(until_us, _)| *until_us < now_us) {
            self.nonces.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::message::Kind;
    use super::*;

    const NOW_US: u64 = 1_800_000_000_000_000;
    const SECOND_US: u64 = 1_000_000;

    fn message(nonce: usize, address: &str, sent_us: u64) -> Message<'static> {
        let mut bytes = [0; NONCE_BYTES];
        bytes[..8].copy_from_slice(&nonce.to_be_bytes());
        Message {
            kind: Kind::Announcement,
            sent_us,
            nonce: bytes,
            store: "orders",
            peer_address: address.to_owned(),
        }
    }

    #[test]
    fn peer_is_removed_after_its_lifetime() {
        let lifetime_us = limits::MULTICAST_PEER_LIFETIME.as_micros() as u64;
        let mut peers = Peers::default();
        peers.add(&message(1, "a:1", NOW_US), NOW_US).unwrap();
        peers.add(&message(2, "b:1", NOW_US), NOW_US + SECOND_US).unwrap();
        for (after_us, expected) in [
            (SECOND_US, vec!["a:1", "b:1"]),
            (lifetime_us - 1, vec!["a:1", "b:1"]),
            (lifetime_us, vec!["b:1"]),
            (lifetime_us + SECOND_US, vec![]),
        ] {
            assert_eq!(Vec::from_iter(peers.addresses(NOW_US + after_us)), expected, "{after_us}");
        }
        peers.add(&message(3, "a:1", NOW_US + 60 * SECOND_US), NOW_US + 60 * SECOND_US).unwrap();
        assert_eq!(peers.addresses(NOW_US + 60 * SECOND_US).len(), 1);
    }

    #[test]
    fn repeated_message_does_not_keep_a_peer() {
        let lifetime_us = limits::MULTICAST_PEER_LIFETIME.as_micros() as u64;
        let age_max_us = limits::MULTICAST_AGE_MAX.as_micros() as u64;
        // A message from a clock that is ahead by the highest allowed difference is valid for twice that
        // time.
        for sent_us in [NOW_US, NOW_US + age_max_us] {
            let mut peers = Peers::default();
            peers.add(&message(1, "a:1", sent_us), NOW_US).unwrap();
            for again_us in [NOW_US, NOW_US + lifetime_us - 1, sent_us + age_max_us] {
                let taken = peers.add(&message(1, "a:1", sent_us), again_us);
                assert_eq!(taken, Err(Ignored::Replayed), "{again_us}");
            }
            assert!(peers.addresses(NOW_US + lifetime_us).is_empty());
        }
    }

    #[test]
    fn peers_beyond_limit_are_refused_until_others_expire() {
        let mut peers = Peers::default();
        for peer in 0..limits::MULTICAST_PEERS_MAX {
            peers.add(&message(peer, &format!("host-{peer}:1"), NOW_US), NOW_US).unwrap();
        }
        let one_more = message(1_000_000, "late:1", NOW_US);
        assert_eq!(peers.add(&one_more, NOW_US), Err(Ignored::Full));
        // Messages of known peers are still accepted.
        peers.add(&message(1_000_001, "host-0:1", NOW_US), NOW_US).unwrap();
        let later_us = NOW_US + limits::MULTICAST_PEER_LIFETIME.as_micros() as u64;
        peers.add(&one_more, later_us).unwrap();
        assert_eq!(Vec::from_iter(peers.addresses(later_us)), ["late:1"]);
    }

    #[test]
    fn valid_nonces_are_never_removed() {
        let mut peers = Peers::default();
        for nonce in 0..limits::MULTICAST_NONCES_MAX {
            peers.add(&message(nonce, "a:1", NOW_US), NOW_US).unwrap();
        }
        let next = limits::MULTICAST_NONCES_MAX;
        assert_eq!(peers.add(&message(next, "a:1", NOW_US), NOW_US), Err(Ignored::Full));
        assert_eq!(peers.add(&message(0, "a:1", NOW_US), NOW_US), Err(Ignored::Replayed));
        let later_us = NOW_US + limits::MULTICAST_AGE_MAX.as_micros() as u64 + 1;
        peers.add(&message(next, "a:1", later_us), later_us).unwrap();
    }
}
