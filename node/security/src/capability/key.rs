//! Ed25519 keys, and their public names in the form `did:key`.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::rand::{SecureRandom as _, SystemRandom};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::Value;

use crate::jwt::jws::encode;

/// `z` is the multibase code of base58.
const DID_PREFIX: &str = "did:key:z";
/// The length of the rest. It is checked first, because decoding base58 takes quadratic time.
const DID_DIGITS: usize = 47;
/// The multicodec code of a public Ed25519 key.
const MULTICODEC: &[u8] = &[0xed, 0x01];
/// The bytes before the seed in PKCS #8 version 1 (RFC 8410). OpenSSL does not read the version that ring writes.
const PKCS8_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// A private key that signs capability tokens.
pub struct Key {
    pair: Ed25519KeyPair,
    pkcs8: Vec<u8>,
    did: String,
}

/// A text contains no usable key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the key must be a private Ed25519 key in PEM (PKCS #8, not encrypted)")]
pub struct KeyError;

impl Key {
    pub fn generate() -> Self {
        Self::from_seed(&random_bytes())
    }

    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self::from_pkcs8([PKCS8_PREFIX, seed.as_slice()].concat()).expect("each seed is a key")
    }

    pub fn from_pem(pem: &str) -> Result<Self, KeyError> {
        let der = PrivatePkcs8KeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| KeyError)?;
        Self::from_pkcs8(der.secret_pkcs8_der().to_vec())
    }

    /// The private key. It is a secret.
    pub fn to_pem(&self) -> String {
        let lines: Vec<String> = self.pkcs8.chunks(48).map(|line| STANDARD.encode(line)).collect();
        format!("-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----\n", lines.join("\n"))
    }

    /// The public key, as grants and tokens name it.
    pub fn did(&self) -> &str {
        &self.did
    }

    /// Signs any header and payload, without checks, and returns the text form.
    pub fn sign(&self, header: &Value, payload: &Value) -> String {
        let signed = [header, payload].map(|part| encode(part.to_string().as_bytes())).join(".");
        format!("{signed}.{}", encode(self.pair.sign(signed.as_bytes()).as_ref()))
    }

    fn from_pkcs8(pkcs8: Vec<u8>) -> Result<Self, KeyError> {
        let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(&pkcs8).map_err(|_| KeyError)?;
        let public: Vec<u8> = [MULTICODEC, pair.public_key().as_ref()].concat();
        let did = format!("{DID_PREFIX}{}", bs58::encode(public).into_string());
        Ok(Self { pair, pkcs8, did })
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Key").field("did", &self.did).finish_non_exhaustive()
    }
}

/// Whether the text is the `did:key` of an Ed25519 key. Each key has exactly one such text.
pub fn is_did(text: &str) -> bool {
    public_key(text).is_some()
}

pub(super) fn is_signed_by(did: &str, message: &[u8], signature: &[u8]) -> bool {
    public_key(did)
        .is_some_and(|key| UnparsedPublicKey::new(&ED25519, key).verify(message, signature).is_ok())
}

pub(super) fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("the operating system has random numbers");
    bytes
}

fn public_key(did: &str) -> Option<[u8; 32]> {
    let digits = did.strip_prefix(DID_PREFIX).filter(|digits| digits.len() == DID_DIGITS)?;
    let bytes = bs58::decode(digits).into_vec().ok()?;
    <[u8; 32]>::try_from(bytes.strip_prefix(MULTICODEC)?).ok()
}
