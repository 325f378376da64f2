//! The format of the multicast messages. This module does not use a clock or randomness.
//!
//! A datagram consists of these fields, with numbers in network byte order: `RKND`, version (1), kind (1),
//! time (8), nonce (16), length of the store's name (1), the name, length of the address (2), the address,
//! and an HMAC-SHA-256 over all bytes before it (32, RFC 2104).
//!
//! The nonce is a value that only one message has. It reveals repeated messages.

use bytes::{Buf as _, BufMut as _};
use reckon_base::limits;
use reckon_base::metrics::Ignored;

use super::secret::{MAC_BYTES, Secret};
use crate::discovery::PeerAddress;

/// The first bytes of a datagram. The last one is the format version.
const MAGIC: &[u8; 5] = b"RKND\x01";

/// Bytes of a nonce, which is a UUID.
pub(super) const NONCE_BYTES: usize = 16;

/// Bytes of a message without the store's name and the address.
const FIXED_BYTES: usize = MAGIC.len() + 1 + 8 + NONCE_BYTES + 1 + 2 + MAC_BYTES;

const _: () = assert!(
    FIXED_BYTES + limits::MULTICAST_STORE_BYTES_MAX + limits::MULTICAST_ADDRESS_BYTES_MAX
        <= limits::MULTICAST_DATAGRAM_BYTES_MAX
);
// The length fields of both are large enough.
const _: () = assert!(limits::MULTICAST_STORE_BYTES_MAX <= u8::MAX as usize);
const _: () = assert!(limits::MULTICAST_ADDRESS_BYTES_MAX <= u16::MAX as usize);

/// The kind of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Announces the address of the sender.
    Announcement,
    /// Announces the address of the sender, and asks all other nodes to announce theirs at once.
    Query,
}

impl Kind {
    const fn byte(self) -> u8 {
        match self {
            Self::Announcement => 1,
            Self::Query => 2,
        }
    }
}

/// A message. `store` is borrowed, since the receiver only compares it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Message<'a> {
    pub(super) kind: Kind,
    /// The sender's wall clock, in microseconds since 1970 UTC.
    pub(super) sent_us: u64,
    /// Unique for each message.
    pub(super) nonce: [u8; NONCE_BYTES],
    pub(super) store: &'a str,
    /// The address at which peers reach the sender, as `host:port`.
    pub(super) peer_address: String,
}

impl<'a> Message<'a> {
    /// Encodes and signs the message. The store's name and the address must be within their limits.
    pub(super) fn encode_signed(&self, secret: &Secret) -> Vec<u8> {
        let mut datagram = Vec::with_capacity(limits::MULTICAST_DATAGRAM_BYTES_MAX);
        datagram.put_slice(MAGIC);
        datagram.put_u8(self.kind.byte());
        datagram.put_u64(self.sent_us);
        datagram.put_slice(&self.nonce);
        datagram.put_u8(self.store.len() as u8);
        datagram.put_slice(self.store.as_bytes());
        datagram.put_u16(self.peer_address.len() as u16);
        datagram.put_slice(self.peer_address.as_bytes());
        let mac = secret.mac(&datagram);
        datagram.put_slice(&mac);
        datagram
    }

    /// Verifies and decodes a datagram that a node of `store` received at `now_us`. The signature is checked
    /// before any other field is decoded.
    pub(super) fn verify_and_decode(
        datagram: &'a [u8],
        secret: &Secret,
        store: &str,
        now_us: u64,
    ) -> Result<Self, Ignored> {
        let (payload, mac) = datagram
            .split_last_chunk::<MAC_BYTES>()
            .filter(|_| datagram.len() <= limits::MULTICAST_DATAGRAM_BYTES_MAX)
            .ok_or(Ignored::Malformed)?;
        let fields = payload.strip_prefix(MAGIC).ok_or(Ignored::Malformed)?;
        if !secret.verifies(payload, mac) {
            return Err(Ignored::WrongMac);
        }
        let message = Self::decode(fields).ok_or(Ignored::Malformed)?;
        if message.store != store {
            return Err(Ignored::OtherStore);
        }
        if message.sent_us.abs_diff(now_us) > limits::MULTICAST_AGE_MAX.as_micros() as u64 {
            return Err(Ignored::Stale);
        }
        Ok(message)
    }

    fn decode(mut payload: &'a [u8]) -> Option<Self> {
        let kind = match payload.try_get_u8().ok()? {
            1 => Kind::Announcement,
            2 => Kind::Query,
            _ => return None,
        };
        let sent_us = payload.try_get_u64().ok()?;
        let (nonce, rest) = payload.split_first_chunk::<NONCE_BYTES>()?;
        payload = rest;
        let length = usize::from(payload.try_get_u8().ok()?);
        let store = text(&mut payload, length)?;
        let length = usize::from(payload.try_get_u16().ok()?);
        let address = text(&mut payload, length)?;
        let address: PeerAddress = address.parse().ok()?;
        let message =
            Self { kind, sent_us, nonce: *nonce, store, peer_address: address.to_string() };
        payload.is_empty().then_some(message)
    }
}

fn text<'a>(payload: &mut &'a [u8], length: usize) -> Option<&'a str> {
    let (text, rest) = payload.split_at_checked(length)?;
    *payload = rest;
    std::str::from_utf8(text).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NOW_US: u64 = 1_800_000_000_000_000;
    const WINDOW_US: u64 = 30_000_000;

    fn secret() -> Secret {
        Secret::new(b"sixteen bytes or more").unwrap()
    }

    fn message() -> Message<'static> {
        Message {
            kind: Kind::Query,
            sent_us: NOW_US,
            nonce: [7; NONCE_BYTES],
            store: "orders",
            peer_address: "[fd00::1]:7431".to_owned(),
        }
    }

    fn open(datagram: &[u8]) -> Result<Message<'_>, Ignored> {
        Message::verify_and_decode(datagram, &secret(), "orders", NOW_US)
    }

    #[test]
    fn message_decodes_to_its_fields() {
        let here =
            Message { kind: Kind::Announcement, peer_address: "a:1".to_owned(), ..message() };
        for sent in [message(), here] {
            assert_eq!(open(&sent.encode_signed(&secret())), Ok(sent));
        }
    }

    #[test]
    fn largest_message_fits_one_datagram() {
        let store = "s".repeat(limits::MULTICAST_STORE_BYTES_MAX);
        let host = "h".repeat(limits::MULTICAST_ADDRESS_BYTES_MAX - ":65535".len());
        let sent = Message { store: &store, peer_address: format!("{host}:65535"), ..message() };
        let datagram = sent.encode_signed(&secret());
        assert_eq!(
            Message::verify_and_decode(&datagram, &secret(), &store, NOW_US),
            Ok(sent.clone())
        );
    }

    #[test]
    fn message_with_another_secret_is_refused() {
        let other = Secret::new(b"the secret of another store").unwrap();
        assert_eq!(open(&message().encode_signed(&other)), Err(Ignored::WrongMac));
    }

    #[test]
    fn any_changed_byte_is_detected() {
        let datagram = message().encode_signed(&secret());
        for at in 0..datagram.len() {
            let mut changed = datagram.clone();
            changed[at] ^= 1;
            let expected = if at < MAGIC.len() { Ignored::Malformed } else { Ignored::WrongMac };
            assert_eq!(open(&changed), Err(expected), "byte {at}");
        }
    }

    #[test]
    fn stale_and_foreign_messages_are_refused() {
        for (sent_us, store, expected) in [
            (NOW_US - WINDOW_US, "orders", None),
            (NOW_US + WINDOW_US, "orders", None),
            (NOW_US - WINDOW_US - 1, "orders", Some(Ignored::Stale)),
            (NOW_US + WINDOW_US + 1, "orders", Some(Ignored::Stale)),
            (0, "orders", Some(Ignored::Stale)),
            (u64::MAX, "orders", Some(Ignored::Stale)),
            (NOW_US, "order", Some(Ignored::OtherStore)),
            (NOW_US, "", Some(Ignored::OtherStore)),
        ] {
            let datagram = Message { sent_us, store, ..message() }.encode_signed(&secret());
            assert_eq!(open(&datagram).err(), expected, "{sent_us} {store}");
        }
    }

    #[test]
    fn signed_datagram_of_invalid_format_is_malformed() {
        let sealed = |payload: Vec<u8>| {
            let mac = secret().mac(&payload);
            [payload, mac.to_vec()].concat()
        };
        let whole = message().encode_signed(&secret());
        let payload = &whole[..whole.len() - MAC_BYTES];
        for cut in MAGIC.len()..payload.len() {
            assert_eq!(open(&sealed(payload[..cut].to_vec())), Err(Ignored::Malformed), "{cut}");
        }
        // Datagrams that are too short for a signature are refused too.
        for cut in 0..whole.len() {
            assert!(open(&whole[..cut]).is_err(), "{cut}");
        }
        assert_eq!(open(&sealed([payload, b"x"].concat())), Err(Ignored::Malformed));
        let mut unknown_kind = payload.to_vec();
        unknown_kind[MAGIC.len()] = 3;
        assert_eq!(open(&sealed(unknown_kind)), Err(Ignored::Malformed));
        let no_address = Message { peer_address: "nowhere".to_owned(), ..message() };
        assert_eq!(open(&no_address.encode_signed(&secret())), Err(Ignored::Malformed));
        let long = [payload, &[0; limits::MULTICAST_DATAGRAM_BYTES_MAX]].concat();
        assert_eq!(open(&sealed(long)), Err(Ignored::Malformed));
    }

    proptest! {
        #[test]
        fn any_bytes_are_decoded_without_panic(
            mut payload in proptest::collection::vec(any::<u8>(), 0..700),
            has_magic in any::<bool>(),
            signed in any::<bool>(),
        ) {
            if has_magic {
                payload.splice(0..0, *MAGIC);
            }
            if signed {
                let mac = secret().mac(&payload);
                payload.extend_from_slice(&mac);
            }
            let _ = open(&payload);
        }
    }
}
