//! The binary form of a token: the byte 1, header and payload after their lengths (16 bits, big-endian), the signature.
//!
//! It is the text form without base64, so both have the same signature and id.

use super::TokenError;
use crate::jwt::jws;

/// The first byte of the binary form. No text form begins with it.
pub const BINARY_VERSION: u8 = 1;

/// Converts the text form of a token to its binary form.
pub fn to_binary(token: &str) -> Result<Vec<u8>, TokenError> {
    let [header, payload, signature] = jws::split(token)?;
    let mut bytes = vec![BINARY_VERSION];
    for part in [header, payload] {
        let length = u16::try_from(part.len()).expect("the length of a token is limited");
        bytes.extend(length.to_be_bytes());
        bytes.extend(part);
    }
    bytes.extend(signature);
    Ok(bytes)
}

/// Converts the binary form of a token to its text form.
pub fn from_binary(bytes: &[u8]) -> Result<String, TokenError> {
    jws::check_length(bytes.len())?;
    let Some((&BINARY_VERSION, rest)) = bytes.split_first() else {
        return Err(TokenError::malformed("its binary form must begin with the byte 1"));
    };
    let (header, rest) = split_part(rest)?;
    let (payload, signature) = split_part(rest)?;
    Ok([header, payload, signature].map(jws::encode).join("."))
}

fn split_part(bytes: &[u8]) -> Result<(&[u8], &[u8]), TokenError> {
    bytes
        .split_first_chunk::<2>()
        .and_then(|(length, rest)| rest.split_at_checked(usize::from(u16::from_be_bytes(*length))))
        .ok_or_else(|| TokenError::malformed("its binary form is truncated"))
}
