//! JSON Web Key Sets (RFC 7517).

use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256,
    RsaPublicKeyComponents, UnparsedPublicKey,
};
use serde_json::Value;

use super::jws::decode;
use crate::limits::{KEY_SET_BYTES_MAX, KEY_SET_KEYS_MAX};

/// The public keys of an issuer, for `RS256`, `ES256`, `ES384` and `EdDSA`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeySet {
    keys: Vec<(Option<String>, PublicKey)>,
}

/// Why a text is not a key set.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeySetError {
    #[error("a key set must be a JSON object with the list `keys`")]
    Malformed,
    #[error("the key set has {count} {unit}; the limit is {limit}")]
    TooLarge { count: usize, unit: &'static str, limit: usize },
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum PublicKey {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    P256(Vec<u8>),
    P384(Vec<u8>),
    Ed25519(Vec<u8>),
}

impl KeySet {
    /// Skips keys that are incomplete, or are for other algorithms or for encryption. So the set may be empty.
    pub fn parse(json: &str) -> Result<Self, KeySetError> {
        check_size(json.len(), "bytes", KEY_SET_BYTES_MAX)?;
        let set: Value = serde_json::from_str(json).map_err(|_| KeySetError::Malformed)?;
        let listed = set["keys"].as_array().ok_or(KeySetError::Malformed)?;
        let keys: Vec<_> = listed
            .iter()
            .filter_map(|jwk| {
                Some((jwk["kid"].as_str().map(str::to_owned), PublicKey::parse(jwk)?))
            })
            .collect();
        check_size(keys.len(), "keys", KEY_SET_KEYS_MAX)?;
        Ok(Self { keys })
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Whether the set has a key to try for a token with this `kid`.
    pub fn has_key(&self, key_id: Option<&str>) -> bool {
        self.keys.iter().any(|(id, _)| ids_agree(id.as_deref(), key_id))
    }

    /// The key determines the algorithm. The token's `algorithm` only has to agree with it.
    pub(super) fn verifies(
        &self,
        key_id: Option<&str>,
        algorithm: &str,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        self.keys.iter().any(|(id, key)| {
            ids_agree(id.as_deref(), key_id)
                && key.algorithm() == algorithm
                && key.verifies(message, signature)
        })
    }
}

impl PublicKey {
    fn parse(jwk: &Value) -> Option<Self> {
        let bytes = |name: &str| decode(jwk[name].as_str()?.trim_end_matches('='));
        // Some providers write a leading zero, which ring refuses.
        let number = |name: &str| {
            bytes(name).map(|digits| {
                digits.into_iter().skip_while(|digit| *digit == 0).collect::<Vec<u8>>()
            })
        };
        // The byte 4 marks an uncompressed point.
        let point = || Some([vec![4_u8], bytes("x")?, bytes("y")?].concat());
        let key = match (jwk["kty"].as_str()?, jwk["crv"].as_str()) {
            ("RSA", _) => Self::Rsa { modulus: number("n")?, exponent: number("e")? },
            ("EC", Some("P-256")) => Self::P256(point()?),
            ("EC", Some("P-384")) => Self::P384(point()?),
            ("OKP", Some("Ed25519")) => Self::Ed25519(bytes("x")?),
            _ => return None,
        };
        let is_usable = jwk["use"].as_str().is_none_or(|usage| usage == "sig")
            && jwk["alg"].as_str().is_none_or(|algorithm| algorithm == key.algorithm());
        is_usable.then_some(key)
    }

    fn algorithm(&self) -> &'static str {
        match self {
            Self::Rsa { .. } => "RS256",
            Self::P256(_) => "ES256",
            Self::P384(_) => "ES384",
            Self::Ed25519(_) => "EdDSA",
        }
    }

    fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        let key = match self {
            Self::Rsa { modulus, exponent } => {
                let key = RsaPublicKeyComponents { n: modulus, e: exponent };
                return key.verify(&RSA_PKCS1_2048_8192_SHA256, message, signature).is_ok();
            }
            Self::P256(point) => UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point),
            Self::P384(point) => UnparsedPublicKey::new(&ECDSA_P384_SHA384_FIXED, point),
            Self::Ed25519(point) => UnparsedPublicKey::new(&ED25519, point),
        };
        key.verify(message, signature).is_ok()
    }
}

fn ids_agree(of_key: Option<&str>, of_token: Option<&str>) -> bool {
    of_key.is_none() || of_token.is_none() || of_key == of_token
}

fn check_size(count: usize, unit: &'static str, limit: usize) -> Result<(), KeySetError> {
    if count > limit { Err(KeySetError::TooLarge { count, unit, limit }) } else { Ok(()) }
}
