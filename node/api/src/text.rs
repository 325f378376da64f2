//! Reads text files in UTF-8 or UTF-16, with or without a byte order mark: Windows programs add the mark, and
//! PowerShell writes UTF-16.

use std::fs::File;
use std::io::{self, BufRead, Read};
use std::path::Path;

use encoding_rs_io::{DecodeReaderBytes, DecodeReaderBytesBuilder};

/// The most bytes of an input that is read whole. The largest valid one is a snapshot of 8 MiB that is saved as UTF-16.
pub const INPUT_BYTES_MAX: u64 = 17 << 20;

/// Reads a complete input. Fails as soon as it exceeds [`INPUT_BYTES_MAX`], because it may be a wrong file or endless.
pub fn read_bytes(input: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if input.take(INPUT_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > INPUT_BYTES_MAX {
        let message = format!(
            "the input is larger than {} MiB, the maximum of any value, key or setting; check that it is the right file",
            INPUT_BYTES_MAX >> 20
        );
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    Ok(bytes)
}

/// Like [`read_bytes`], for the file at a path.
pub fn read_file(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    read_bytes(File::open(path)?)
}

/// Converts a text to UTF-8 according to its byte order mark, and removes the mark. A text without a mark is not
/// changed.
pub fn decoded<R: Read>(input: R) -> DecodeReaderBytes<R, Vec<u8>> {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(input)
}

/// Reads a complete text like [`read_bytes`]. For an unsupported encoding, the error names the probable encoding.
pub fn read(input: impl Read) -> io::Result<String> {
    utf8(read_bytes(decoded(input))?)
}

/// Converts a text to UTF-8 and removes all byte order marks, also those of files that were joined. For keys,
/// certificates and tokens: their parsers refuse other encodings.
pub fn unmarked(bytes: &[u8]) -> Vec<u8> {
    read(bytes).map_or_else(|_| bytes.to_vec(), |text| text.replace('\u{feff}', "").into_bytes())
}

/// Removes white space and byte order marks around a text. Editors and `echo` add them to files with passwords.
pub fn trimmed(text: &str) -> &str {
    text.trim_matches(|letter: char| letter == '\u{feff}' || letter.is_whitespace())
}

/// The most bytes of data that can count as [blank](is_blank).
pub const BLANK_BYTES_MAX: usize = 64;

/// Whether a content type is JSON, such as `application/ld+json` or `application/json; charset=utf-8`.
pub fn is_json(content_type: &str) -> bool {
    let essence = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    essence == "application/json" || essence == "text/json" || essence.ends_with("+json")
}

/// Whether data are empty, `null`, or a text without content. The program that has computed them has probably failed.
pub fn is_blank(data: &[u8], content_type: &str) -> bool {
    let content_type = content_type.to_ascii_lowercase();
    let is_text = content_type.is_empty()
        || content_type.starts_with("text/")
        || content_type.contains("json");
    let has_no_content = |text: String| {
        let content = trimmed(&text);
        let quoted = serde_json::from_str::<String>(content).ok();
        content == "null" || (is_text && trimmed(quoted.as_deref().unwrap_or(content)).is_empty())
    };
    data.is_empty() || (data.len() <= BLANK_BYTES_MAX && read(data).is_ok_and(has_no_content))
}

/// The meaning of a word for yes or no in YAML 1.1. Files are read as YAML 1.2, but a switch accepts these words too.
pub fn switch(word: &str) -> Option<bool> {
    match word.to_ascii_lowercase().as_str() {
        "true" | "yes" | "y" | "on" => Some(true),
        "false" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}

/// Reads a line of [`decoded`] text. Reads at most `bytes_max` + 1 bytes, so that the caller can detect a line that
/// is too long. Returns `None` at the end.
pub fn read_line(input: &mut impl BufRead, bytes_max: u64) -> io::Result<Option<String>> {
    let mut line = Vec::new();
    let read = input.take(bytes_max + 1).read_until(b'\n', &mut line)?;
    if read as u64 > bytes_max && !line.ends_with(b"\n") {
        // The limit may have cut a character, which says nothing about the encoding.
        return Ok(Some(String::from_utf8_lossy(&line).into_owned()));
    }
    if read == 0 { Ok(None) } else { utf8(line).map(Some) }
}

fn utf8(bytes: Vec<u8>) -> io::Result<String> {
    let other_format = match bytes.as_slice() {
        [0x1f, 0x8b, ..] | [0x28, 0xb5, 0x2f, 0xfd, ..] | [b'P', b'K', 3, 4, ..] => {
            Some("the content is compressed: unpack it first")
        }
        _ if bytes.iter().take(8).any(|byte| matches!(byte, 1..=8 | 0x0e..=0x1a)) => {
            Some("the content is binary, but must be text in UTF-8")
        }
        _ => None,
    };
    let refused = |what: String| {
        let message =
            other_format.map_or_else(|| format!("{what}: save it as UTF-8"), str::to_owned);
        Err(io::Error::new(io::ErrorKind::InvalidData, message))
    };
    match String::from_utf8(bytes) {
        Ok(text) if text.contains('\0') => refused(
            "the text has NUL characters; it is probably UTF-16 without a byte order mark"
                .to_owned(),
        ),
        Ok(text) => Ok(text),
        Err(error) => {
            let at = error.utf8_error().valid_up_to();
            let byte = error.as_bytes()[at];
            refused(format!(
                "byte {byte:#04x} at offset {at} is not valid UTF-8; the text probably has another encoding, such as Windows-1252"
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_is_read_only_up_to_the_limit() {
        let mut large = io::repeat(b'a').take(2 * INPUT_BYTES_MAX);
        let error = read(&mut large).unwrap_err().to_string();
        assert!(error.contains("larger than 17 MiB"), "{error}");
        assert!(large.limit() > INPUT_BYTES_MAX / 2, "the rest is not read");
        let largest = read_bytes(io::repeat(0).take(INPUT_BYTES_MAX)).unwrap();
        assert_eq!(largest.len() as u64, INPUT_BYTES_MAX);
    }

    #[test]
    fn only_texts_without_content_are_blank() {
        let (text, binary) = ("text/plain", "application/octet-stream");
        for (data, content_type, expected) in [
            (&b""[..], binary, true),
            (b"null\r\n", "", true),
            (b"\" \\n\"", "application/json", true),
            (b"\xef\xbb\xbf\n", text, true),
            (b"\xff\xfe\r\0\n\0", text, true),
            (b"\n", binary, false),
            (b"0", text, false),
        ] {
            assert_eq!(is_blank(data, content_type), expected, "{data:?}");
        }
    }

    #[test]
    fn text_is_read_with_any_byte_order_mark() {
        let text = "{\"é\": 1}\r\n";
        let with = |mark: &[u8], units: &dyn Fn(u16) -> [u8; 2]| {
            [mark, &text.encode_utf16().flat_map(units).collect::<Vec<_>>()].concat()
        };
        for saved in [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            with(b"\xff\xfe", &u16::to_le_bytes),
            with(b"\xfe\xff", &u16::to_be_bytes),
        ] {
            assert_eq!(read(&saved[..]).unwrap(), text, "{saved:?}");
            assert_eq!(unmarked(&saved.repeat(2)), text.repeat(2).as_bytes());
            let mut lines = io::BufReader::new(decoded(&saved[..]));
            assert_eq!(read_line(&mut lines, 100).unwrap().as_deref(), Some(text));
            assert_eq!(read_line(&mut lines, 100).unwrap(), None);
        }
    }

    #[test]
    fn password_is_read_without_marks_and_line_breaks() {
        assert_eq!(trimmed("\u{feff} secret key\r\n"), "secret key");
        assert_eq!(trimmed("\u{feff}"), "");
    }

    #[test]
    fn other_causes_are_not_called_an_encoding() {
        for (saved, named) in [(&b"\x1f\x8b\x08"[..], "compressed"), (b"\x89PNG\r\n\x1a", "binary")]
        {
            let error = read(saved).unwrap_err().to_string();
            assert!(error.contains(named) && !error.contains("save it"), "{error}");
        }
        assert!(read_line(&mut "ééé".as_bytes(), 2).unwrap().unwrap().len() > 2);
    }

    #[test]
    fn other_encodings_are_refused_by_name() {
        for (saved, named) in [(&b"\"caf\xe9\""[..], "Windows-1252"), (b"{\0}\0", "UTF-16")] {
            let error = read(saved).unwrap_err().to_string();
            assert!(error.contains(named) && error.contains("UTF-8"), "{error}");
        }
    }
}
