//! The secret that the nodes of a store share. It is read at the start and never printed.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use reckon_base::limits;
use ring::hmac;

/// The variable with the secret, used if no file is configured. It is not part of the configuration, because
/// the configuration can be printed.
pub const SECRET_VARIABLE: &str = "RECKON_DISCOVERY_SECRET";

/// Bytes of an HMAC-SHA-256.
pub(super) const MAC_BYTES: usize = 32;

/// The secret. It signs and verifies messages. Its `Debug` output does not contain it.
#[derive(Clone)]
pub struct Secret(hmac::Key);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

/// Why the secret cannot be used. The messages do not contain the secret.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// Neither the file nor the variable is set.
    #[error(
        "discovery.multicast.secret_file is empty and {SECRET_VARIABLE} is not set: discovery.mode \
         `multicast` requires one of them"
    )]
    Missing,
    /// The file is missing, or the process has no permission to read it.
    #[error("discovery.multicast.secret_file: {file} cannot be read: {source}")]
    Unreadable {
        /// The file.
        file: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// The secret is too short to be safe, or so long that the file is probably wrong.
    #[error(
        "the secret for discovery.multicast is {bytes} bytes long, must be {} to {} bytes",
        limits::MULTICAST_SECRET_BYTES_MIN,
        limits::MULTICAST_SECRET_BYTES_MAX
    )]
    Length {
        /// Its length, without white space before and after it.
        bytes: usize,
    },
}

impl Secret {
    /// Creates a secret. White space before and after it is ignored, since editors and `echo` end a file with
    /// a new line.
    pub fn new(secret: &[u8]) -> Result<Self, SecretError> {
        let secret = secret.trim_ascii();
        let bytes = secret.len();
        if !(limits::MULTICAST_SECRET_BYTES_MIN..=limits::MULTICAST_SECRET_BYTES_MAX)
            .contains(&bytes)
        {
            return Err(SecretError::Length { bytes });
        }
        Ok(Self(hmac::Key::new(hmac::HMAC_SHA256, secret)))
    }

    /// Reads the secret from the file, or from the variable's value if `file` is empty. The file need not be
    /// text. In a text file, a byte order mark is not a part of the secret.
    pub fn load(file: &Path, variable: Option<&[u8]>) -> Result<Self, SecretError> {
        if !file.as_os_str().is_empty() {
            let saved = reckon_api::text::read_file(file)
                .map_err(|source| SecretError::Unreadable { file: file.to_owned(), source })?;
            let text = std::str::from_utf8(&saved).ok();
            let marked = text.and_then(|text| text.strip_prefix('\u{feff}'));
            return Self::new(marked.map_or(&saved, str::as_bytes));
        }
        Self::new(variable.ok_or(SecretError::Missing)?)
    }

    /// The signature of a message: it proves that the sender has the secret.
    pub(super) fn mac(&self, payload: &[u8]) -> [u8; MAC_BYTES] {
        let tag = hmac::sign(&self.0, payload);
        tag.as_ref().try_into().expect("HMAC-SHA-256 has 32 bytes")
    }

    /// Whether a signature is valid. The check takes the same time for all invalid signatures.
    pub(super) fn verifies(&self, payload: &[u8], mac: &[u8; MAC_BYTES]) -> bool {
        hmac::verify(&self.0, payload, mac).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 4231, test case 4.
    #[test]
    fn signature_is_hmac_sha_256() {
        let key: Vec<u8> = (1..=25).collect();
        let secret = Secret(hmac::Key::new(hmac::HMAC_SHA256, &key));
        let mac = secret.mac(&[0xcd; 50]);
        assert_eq!(mac[..4], [0x82, 0x55, 0x8a, 0x38]);
        assert_eq!(mac[28..], [0x67, 0x29, 0x66, 0x5b]);
    }

    #[test]
    fn secret_is_never_printed() {
        let error = Secret::new(b"too short").unwrap_err().to_string();
        assert!(error.contains("9 bytes") && !error.contains("too short"), "{error}");
        let secret = Secret::new(b"sixteen bytes or more").unwrap();
        assert_eq!(format!("{secret:?}"), "Secret");
    }

    #[test]
    fn surrounding_white_space_is_ignored() {
        let longest = limits::MULTICAST_SECRET_BYTES_MAX;
        for (secret, valid) in [
            ("0123456789abcdef\n".to_owned(), true),
            ("0123456789abcde\n".to_owned(), false),
            (String::new(), false),
            ("x".repeat(longest), true),
            ("x".repeat(longest + 1), false),
        ] {
            assert_eq!(Secret::new(secret.as_bytes()).is_ok(), valid, "{}", secret.len());
        }
        let (one, other) = (Secret::new(b"0123456789abcdef\n"), Secret::new(b"0123456789abcdef"));
        assert_eq!(one.unwrap().mac(b"x"), other.unwrap().mac(b"x"));
    }

    #[test]
    fn byte_order_mark_does_not_change_the_secret() {
        let folder = tempfile::TempDir::new().unwrap();
        let file = folder.path().join("secret");
        let text = "the secret of this store\n";
        let binary = b"\xef\xbb\xbf\x80\xff not text, but a secret".as_slice();
        for (saved, secret) in [
            ([b"\xef\xbb\xbf", text.as_bytes()].concat(), text.as_bytes()),
            (binary.to_vec(), binary),
        ] {
            std::fs::write(&file, saved).unwrap();
            let loaded = Secret::load(&file, None).unwrap();
            assert_eq!(loaded.mac(b"x"), Secret::new(secret).unwrap().mac(b"x"));
        }
    }

    #[test]
    fn secret_file_overrides_variable() {
        let folder = tempfile::TempDir::new().unwrap();
        let file = folder.path().join("secret");
        std::fs::write(&file, "the secret in the file\n").unwrap();
        let variable = b"the secret in the variable".as_slice();
        let none = Path::new("");
        let mac = |secret: Secret| secret.mac(b"x");
        let of_file = mac(Secret::load(&file, Some(variable)).unwrap());
        assert_eq!(of_file, mac(Secret::new(b"the secret in the file").unwrap()));
        let of_variable = mac(Secret::load(none, Some(variable)).unwrap());
        assert_eq!(of_variable, mac(Secret::new(variable).unwrap()));
        assert!(matches!(Secret::load(none, None), Err(SecretError::Missing)));
        let gone = Secret::load(&folder.path().join("gone"), Some(variable)).unwrap_err();
        assert!(gone.to_string().contains("gone"), "{gone}");
    }
}
