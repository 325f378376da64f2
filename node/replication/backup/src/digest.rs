//! SHA-256 digests as text. They are the names of the files in a repository.

use std::fmt::Write as _;

use ring::digest;

/// Bytes of a digest.
pub const BYTES: usize = 32;

/// The digest in hexadecimal digits.
pub fn hex(digest: &[u8]) -> String {
    digest.iter().fold(String::with_capacity(2 * digest.len()), |mut text, byte| {
        write!(text, "{byte:02x}").expect("writing to a string does not fail");
        text
    })
}

/// Parses the result of [`hex`]; `None` if the text is invalid.
pub fn parse(text: &str) -> Option<[u8; BYTES]> {
    let digits = text.as_bytes();
    let canonical = |digit: &u8| matches!(digit, b'0'..=b'9' | b'a'..=b'f');
    if digits.len() != 2 * BYTES || !digits.iter().all(canonical) {
        return None;
    }
    let mut digest = [0; BYTES];
    for (byte, pair) in digest.iter_mut().zip(digits.as_chunks::<2>().0) {
        *byte = u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok()?;
    }
    Some(digest)
}

/// The digest of `bytes`.
pub fn of(bytes: &[u8]) -> [u8; BYTES] {
    finish(begin_with(bytes))
}

/// Finishes an incremental digest.
pub fn finish(context: digest::Context) -> [u8; BYTES] {
    context.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// Begins an incremental digest.
pub fn begin() -> digest::Context {
    digest::Context::new(&digest::SHA256)
}

fn begin_with(bytes: &[u8]) -> digest::Context {
    let mut context = begin();
    context.update(bytes);
    context
}
