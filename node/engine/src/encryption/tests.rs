use proptest::prelude::*;
use uuid::Uuid;

use super::*;
use crate::event::{EventDraft, RecordView, encode_record};
use crate::limits::ENCRYPTED_EVENT_EXTRA_BYTES;

const ID: KeyId = KeyId([1; 8]);
const SECRET: [u8; SECRET_BYTES] = [2; SECRET_BYTES];

fn record(id: u128, data: &[u8], key_id: Option<KeyId>) -> RecordView {
    let mut draft = EventDraft::new(Uuid::from_u128(id), "happened", data);
    draft.metadata = b"{}";
    draft.set_tags(["one", "two"]);
    draft.key_id = key_id;
    encode_record("s", &[draft]).unwrap()
}

proptest! {
    #[test]
    fn decryption_returns_the_original_record(data in prop::collection::vec(any::<u8>(), 0..300)) {
        let key = DataKey::new(ID, &SECRET);
        let plain = record(7, &data, None);
        let encrypted = key.encrypt_record(&plain);
        let span = encrypted.first_span();
        prop_assert!(encrypted.bytes().len() <= plain.bytes().len() + ENCRYPTED_EVENT_EXTRA_BYTES);
        prop_assert_eq!(&encrypted, &record(7, &key.encrypt(Uuid::from_u128(7), &data), Some(ID)));
        prop_assert_eq!(&encrypted, &key.encrypt_record(&encrypted));
        prop_assert_eq!(key.decrypt_event(&encrypted, span), Some(plain));
        prop_assert_eq!(erased_record(&encrypted, span), record(7, b"", Some(KeyId::ERASED)));
    }
}

#[test]
fn changed_ciphertext_or_id_is_refused() {
    let key = DataKey::new(ID, &SECRET);
    let data = key.encrypt(Uuid::from_u128(7), b"secret");
    let decrypts = |id: u128, data: &[u8]| {
        let encrypted = record(id, data, Some(ID));
        key.decrypt_event(&encrypted, encrypted.first_span()).is_some()
    };
    assert!(decrypts(7, &data) && !decrypts(8, &data));
    for at in 0..data.len() {
        let mut changed = data.clone();
        changed[at] ^= 1;
        assert!(!decrypts(7, &changed) && !decrypts(7, &data[..at]));
    }
}

/// Stored events depend on these bytes. The expected values are from Python's `hmac` and `cryptography`.
#[test]
fn ciphertext_and_fingerprint_never_change() {
    assert_eq!(MasterKey::new(&SECRET).id().to_string(), "6bcb0558824740e9");
    let data = DataKey::new(ID, &SECRET).encrypt(Uuid::from_u128(7), b"data");
    let halves: [u128; 2] =
        [0x8e0d_c0c6_2546_f970_934a_49b8_fb22_6f54, 0x83bd_caff_62c6_f631_ce22_6302_6177_1644];
    assert_eq!(data, halves.map(u128::to_be_bytes).concat());
}

#[test]
fn rewrapped_key_needs_only_the_new_master() {
    let (old, new) = (MasterKey::new(&[3; 32]), MasterKey::new(&[4; 32]));
    let (before, missing) = (old.wrap(ID, &SECRET), KeyUnavailable::MasterKeyMissing(old.id()));
    let keyring = Keyring::new(MasterKeys::new(vec![old]));
    let expected = keyring.data_key(ID, &before).unwrap().encrypt(Uuid::nil(), b"data");
    let after = keyring.rewrap(ID, &before, &new).unwrap();
    keyring.set_master_keys(MasterKeys::new(vec![new]));
    assert_eq!(keyring.data_key(ID, &before).unwrap_err(), missing);
    assert_eq!(keyring.data_key(ID, &after).unwrap().encrypt(Uuid::nil(), b"data"), expected);
    let other = KeyId([9; 8]);
    assert_eq!(keyring.data_key(other, &after).unwrap_err(), KeyUnavailable::Mismatch(other));
}
