//! The names of the files in a node's security folder, and the digest of their content.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use ring::digest::{Context, SHA256};

/// The policy.
pub const ACCESS: &str = "access.yaml";
/// The authorities of the members' certificates.
pub const AUTHORITIES: &str = "ca.crt";
/// The key and chain of a node that has no file of its own name.
pub const NODE: &str = "node.pem";
/// The key and chain for clients that do not ask for the name of a member. Optional.
pub const PUBLIC: &str = "public.pem";
/// More authorities for client certificates. They identify neither members nor the operator. Optional.
pub const CLIENT_AUTHORITIES: &str = "clients-ca.crt";
/// The folder that a node uses if it exists and no other folder is configured.
pub const DEFAULT_FOLDER: &str = "/var/run/reckon/security";
/// The DNS name in the operator's client certificate.
pub const OPERATOR_NAME: &str = "operator.reckon.internal";

/// The name of the file with the key and chain of one node.
pub fn of_node(node_name: &str) -> String {
    format!("{node_name}.pem")
}

/// The SHA-256 of names and contents, in hexadecimal. Ignores files whose names begin with a dot.
pub fn digest(files: &BTreeMap<String, Vec<u8>>) -> String {
    let mut context = Context::new(&SHA256);
    for (name, bytes) in files.iter().filter(|(name, _)| !name.starts_with('.')) {
        for part in [name.as_bytes(), bytes.as_slice()] {
            context.update(&(part.len() as u64).to_be_bytes());
            context.update(part);
        }
    }
    hexadecimal(context.finish().as_ref())
}

pub(crate) fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(files: &[(&str, &str)]) -> String {
        digest(&files.iter().map(|&(name, text)| (name.to_owned(), text.into())).collect())
    }

    #[test]
    fn digest_covers_names_contents_and_boundaries() {
        for other in [("a", "bd"), ("b", "bc"), ("ab", "c")] {
            assert_ne!(of(&[("a", "bc")]), of(&[other]));
        }
        assert_eq!(of(&[("a", "bc")]), of(&[("a", "bc"), ("..data", "x")]));
    }

    /// An operator compares its digest with those of nodes of other versions.
    #[test]
    fn digest_is_stable() {
        let expected = "3fafa1cf2f19a7c1129beb20cf0983f73a489a221fc0dd2f16d1be292d089205";
        assert_eq!(of(&[("a", "bc")]), expected);
    }
}
