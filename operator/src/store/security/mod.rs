//! The security of a store: its certificate authority, the certificates of members and clients, and the grants.
//!
//! Nodes mount all of it from one Secret, reload it without a restart, and report the digest of what they have loaded.
//! Each step of a migration or a rollover waits for the digests of all pods. The state is in Secrets, so the operator
//! may crash after any write. Only `observe`, `issuer` and `act` use the network.

mod act;
mod issuer;
mod keyring;
mod limits;
mod observe;
mod plan;
mod policy;
mod public;
mod report;
mod settings;
pub mod sidecars;
#[cfg(test)]
mod tests;
mod users;

pub(crate) use act::{apply, check_expiry, refresh_signing_keys};
pub(crate) use issuer::IssuerCache;
pub(crate) use limits::FEATURE_LEVEL_OF_TLS;
pub(crate) use observe::{Seen, credentials, read_authority};
pub(crate) use report::{INVALID_SETTINGS, LOAD_FAILED, RENEWAL_PAUSED, complete_status};

/// The contents of a Secret. No type that contains them derives `Debug`.
type Files = std::collections::BTreeMap<String, Vec<u8>>;

/// The text of a file; `None` if it is missing or not UTF-8.
fn read_text<'a>(files: &'a Files, name: &str) -> Option<&'a str> {
    std::str::from_utf8(files.get(name)?).ok()
}
