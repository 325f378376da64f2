//! The encodings of JSON in data and metadata. Windows programs write a byte order mark, or UTF-16.

use std::borrow::Cow;

/// Returns JSON in UTF-8 without a byte order mark. Without a mark, the zero byte of the first character shows UTF-16
/// and its byte order, because JSON begins with an ASCII character.
pub fn plain_json(bytes: &[u8]) -> Cow<'_, [u8]> {
    let (decode_unit, text): (fn([u8; 2]) -> u16, _) = match bytes {
        [0xef, 0xbb, 0xbf, text @ ..] => return Cow::Borrowed(text),
        [0xff, 0xfe, text @ ..] | text @ [_, 0, ..] => (u16::from_le_bytes, text),
        [0xfe, 0xff, text @ ..] | text @ [0, ..] => (u16::from_be_bytes, text),
        _ => return Cow::Borrowed(bytes),
    };
    let (pairs, []) = text.as_chunks::<2>() else { return Cow::Borrowed(bytes) };
    let units: Vec<u16> = pairs.iter().copied().map(decode_unit).collect();
    Cow::Owned(String::from_utf16_lossy(&units).into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_gives_the_same_text() {
        for json in [r#"{"a":"é🧺"}"#, "7", "true"] {
            for text in [json.to_owned(), format!("\u{feff}{json}")] {
                let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
                let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
                for bytes in [little, big, text.into_bytes()] {
                    assert_eq!(plain_json(&bytes), json.as_bytes(), "{bytes:?}");
                }
            }
        }
    }
}
