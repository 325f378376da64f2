//! The compact form of a JSON Web Signature (RFC 7515).

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest::{SHA256, digest};
use serde_json::{Map, Value};

use super::{Link, TokenError};
use crate::limits::{TIME_SECONDS_MAX, TOKEN_BYTES_MAX};

/// A decoded token whose signature is not verified.
pub(crate) struct Jws<'a> {
    /// `<header>.<payload>`: the signed bytes.
    pub signed: &'a str,
    pub header: Fields,
    pub payload: Fields,
    pub signature: Vec<u8>,
}

/// A JSON object. Its errors name the field but not the value, which may be a secret.
pub(crate) struct Fields(Map<String, Value>);

impl<'a> Jws<'a> {
    pub fn parse(token: &'a str) -> Result<Self, TokenError> {
        let [header, payload, signature] = split(token)?;
        let header = Fields::parse("header", &header)?;
        if header.get("crit").is_some() {
            return Err(TokenError::malformed("the header `crit` is not supported"));
        }
        let (signed, _) = token.rsplit_once('.').expect("the token has three parts");
        Ok(Self { signed, header, payload: Fields::parse("payload", &payload)?, signature })
    }

    pub fn is_capability(&self) -> bool {
        self.header.text("typ") == Ok("UCAN")
    }

    /// The id, the issuer and the times of this token. Fails without `iss` or `exp`.
    pub fn link(&self) -> Result<Link, TokenError> {
        let issued_at = self.payload.time("iat")?.unwrap_or(0);
        let missing = || TokenError::malformed("`exp` is missing");
        Ok(Link {
            id: encode(digest(&SHA256, self.signed.as_bytes()).as_ref()),
            issuer: self.payload.text("iss")?.to_owned(),
            issued_at,
            // A token with `iat` in the future would escape a revocation of all tokens issued until now.
            not_before: self.payload.time("nbf")?.unwrap_or(0).max(issued_at),
            expires_at: self.payload.time("exp")?.ok_or_else(missing)?,
        })
    }
}

impl Fields {
    fn parse(part: &str, json: &[u8]) -> Result<Self, TokenError> {
        let fields = serde_json::from_slice(json);
        fields.map(Self).map_err(|_| TokenError::Parse(format!("its {part} is not a JSON object")))
    }

    pub fn get(&self, name: &str) -> Option<&Value> {
        self.0.get(name)
    }

    pub fn text(&self, name: &str) -> Result<&str, TokenError> {
        let text = self.get(name).and_then(Value::as_str).filter(|text| !text.is_empty());
        text.ok_or_else(|| TokenError::Parse(format!("`{name}` must be a text")))
    }

    /// A missing field is an empty list, and a single value is a list of one.
    pub fn list(&self, name: &str) -> &[Value] {
        as_list(self.get(name))
    }

    /// Like [`Self::list`], for a path of names with dots between them.
    pub fn nested_list(&self, path: &str) -> &[Value] {
        as_list(find(&self.0, path))
    }

    /// RFC 7519 allows fractions of seconds. They are dropped.
    fn time(&self, name: &str) -> Result<Option<u64>, TokenError> {
        let Some(value) = self.get(name) else { return Ok(None) };
        match value.as_f64().and_then(|seconds| u64::try_from(seconds as i64).ok()) {
            Some(seconds) if seconds <= TIME_SECONDS_MAX => Ok(Some(seconds)),
            _ => Err(TokenError::Parse(format!(
                "`{name}` must be seconds from 0 to {TIME_SECONDS_MAX}"
            ))),
        }
    }
}

fn as_list(value: Option<&Value>) -> &[Value] {
    match value {
        None | Some(Value::Null) => &[],
        Some(Value::Array(values)) => values.as_slice(),
        Some(value) => std::slice::from_ref(value),
    }
}

/// A name may contain dots itself, as a URL does. The longest name takes precedence.
fn find<'a>(fields: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    let inside = |dot: usize| find(fields.get(&path[..dot])?.as_object()?, &path[dot + 1..]);
    fields.get(path).or_else(|| path.rmatch_indices('.').find_map(|(dot, _)| inside(dot)))
}

/// Decodes header, payload and signature. Only the canonical encoding is accepted, so that each token has one text.
pub(crate) fn split(token: &str) -> Result<[Vec<u8>; 3], TokenError> {
    check_length(token.len())?;
    let parts: Option<Vec<Vec<u8>>> = token.splitn(3, '.').map(decode).collect();
    let parts = parts.and_then(|parts| <[Vec<u8>; 3]>::try_from(parts).ok());
    parts
        .ok_or_else(|| TokenError::malformed("it must be three parts in base64url, joined by dots"))
}

pub(crate) fn check_length(bytes: usize) -> Result<(), TokenError> {
    if bytes > TOKEN_BYTES_MAX {
        return Err(TokenError::Parse(format!(
            "it has {bytes} bytes; the limit is {TOKEN_BYTES_MAX}"
        )));
    }
    Ok(())
}

pub(crate) fn encode(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

pub(crate) fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text).ok()
}
