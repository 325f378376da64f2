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

/// The expected values are from the Python packages `hmac`, `blake3` and `cryptography`.
#[test]
fn ciphertext_and_fingerprint_match_another_implementation() {
    assert_eq!(MasterKey::new(&SECRET).id().to_string(), "6bcb0558824740e9");
    let data = DataKey::new(ID, &SECRET).encrypt(Uuid::from_u128(7), b"data");
    let halves: [u128; 2] =
        [0xe9ba_0249_3bed_e00a_ef68_1f1e_82cc_00d0, 0x663b_f859_1c1e_e369_2be1_768a_5589_3b6d];
    assert_eq!(data, halves.map(u128::to_be_bytes).concat());
}

/// Version 0.2.1 stores these bytes.
#[test]
fn ciphertext_with_hmac_nonce_is_decrypted() {
    let halves: [u128; 2] =
        [0x8e0d_c0c6_2546_f970_934a_49b8_fb22_6f54, 0x83bd_caff_62c6_f631_ce22_6302_6177_1644];
    let stored = record(7, &halves.map(u128::to_be_bytes).concat(), Some(ID));
    let decrypted = DataKey::new(ID, &SECRET).decrypt_event(&stored, stored.first_span());
    assert_eq!(decrypted, Some(record(7, b"data", None)));
}

#[test]
fn other_key_id_or_data_gives_another_nonce() {
    let nonce = |secret: u8, id: u128, data: &[u8]| {
        let key = DataKey::new(ID, &[secret; SECRET_BYTES]);
        key.encrypt(Uuid::from_u128(id), data)[..ring::aead::NONCE_LEN].to_vec()
    };
    for other in [nonce(3, 7, b"data"), nonce(2, 8, b"data"), nonce(2, 7, b"date")] {
        assert_ne!(other, nonce(2, 7, b"data"));
    }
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
