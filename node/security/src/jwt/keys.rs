//! JSON Web Key Sets (RFC 7517).

use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256,
    RSA_PKCS1_2048_8192_SHA384, RSA_PKCS1_2048_8192_SHA512, RSA_PSS_2048_8192_SHA256,
    RSA_PSS_2048_8192_SHA384, RSA_PSS_2048_8192_SHA512, RsaPublicKeyComponents, UnparsedPublicKey,
};
use serde_json::Value;

use super::jws::decode;
use crate::limits::{KEY_SET_BYTES_MAX, KEY_SET_KEYS_MAX};

/// The values of `alg` that can be verified. ring has no P-521, which `ES512` needs.
pub(super) const ALGORITHMS: [&str; 10] =
    ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA", "Ed25519"];

/// The public keys of an issuer.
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
    /// `only`: the one algorithm that the issuer permits for the key.
    Rsa {
        modulus: Vec<u8>,
        exponent: Vec<u8>,
        only: Option<String>,
    },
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

    /// The token's `algorithm` must be one that the key permits.
    pub(super) fn verifies(
        &self,
        key_id: Option<&str>,
        algorithm: &str,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        self.keys.iter().any(|(id, key)| {
            ids_agree(id.as_deref(), key_id)
                && key.permits(algorithm)
                && key.verifies(algorithm, message, signature)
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
            ("RSA", _) => Self::Rsa {
                modulus: number("n")?,
                exponent: number("e")?,
                only: jwk["alg"].as_str().map(str::to_owned),
            },
            ("EC", Some("P-256")) => Self::P256(point()?),
            ("EC", Some("P-384")) => Self::P384(point()?),
            ("OKP", Some("Ed25519")) => Self::Ed25519(bytes("x")?),
            _ => return None,
        };
        let is_usable = jwk["use"].as_str().is_none_or(|usage| usage == "sig")
            && jwk["alg"].as_str().is_none_or(|algorithm| key.permits(algorithm));
        is_usable.then_some(key)
    }

    fn permits(&self, algorithm: &str) -> bool {
        match self {
            Self::Rsa { only, .. } => {
                matches!(algorithm, "RS256" | "RS384" | "RS512" | "PS256" | "PS384" | "PS512")
                    && only.as_ref().is_none_or(|only| only == algorithm)
            }
            Self::P256(_) => algorithm == "ES256",
            Self::P384(_) => algorithm == "ES384",
            Self::Ed25519(_) => matches!(algorithm, "EdDSA" | "Ed25519"),
        }
    }

    fn verifies(&self, algorithm: &str, message: &[u8], signature: &[u8]) -> bool {
        let key = match self {
            Self::Rsa { modulus, exponent, .. } => {
                let parameters = match algorithm {
                    "RS256" => &RSA_PKCS1_2048_8192_SHA256,
                    "RS384" => &RSA_PKCS1_2048_8192_SHA384,
                    "RS512" => &RSA_PKCS1_2048_8192_SHA512,
                    "PS256" => &RSA_PSS_2048_8192_SHA256,
                    "PS384" => &RSA_PSS_2048_8192_SHA384,
                    "PS512" => &RSA_PSS_2048_8192_SHA512,
                    _ => return false,
                };
                let key = RsaPublicKeyComponents { n: modulus, e: exponent };
                return key.verify(parameters, message, signature).is_ok();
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
