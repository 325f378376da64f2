//! The backups from which a store was restored. They share the set of backup locations, as
//! `{url}#{sealed_us}/{cluster id}`: the URL of a location never has a fragment.

use std::fmt;

/// A location with backups of the store from which this one was restored. An erasure reads them, but does not change them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OriginLocation {
    pub url: String,
    pub cluster_id: String,
    /// The time of the restored state, in microseconds since 1970 UTC. The origin has no key that was created later.
    pub sealed_us: u64,
}

impl OriginLocation {
    /// `None`: the entry is a location of the store itself.
    pub(super) fn parse(entry: &str) -> Option<Self> {
        let (url, fragment) = entry.split_once('#')?;
        let (sealed_us, cluster_id) = fragment.split_once('/')?;
        let sealed_us = sealed_us.parse().ok()?;
        Some(Self { url: url.to_owned(), cluster_id: cluster_id.to_owned(), sealed_us })
    }
}

/// The entry, as [`super::KeyCommand::ForgetLocation`] takes it.
impl fmt::Display for OriginLocation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}#{}/{}", self.url, self.sealed_us, self.cluster_id)
    }
}
