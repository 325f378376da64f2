//! The backups from which a store was restored. They share the set of backup locations, as
//! `{url}#{cluster id}`: the URL of a location never has a fragment.

use std::fmt;

/// A location with backups of the store from which this one was restored. An erasure reads them, but does not change them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OriginLocation {
    pub url: String,
    pub cluster_id: String,
}

impl OriginLocation {
    /// `None`: the entry is a location of the store itself.
    pub(super) fn parse(entry: &str) -> Option<Self> {
        let (url, cluster_id) = entry.split_once('#')?;
        Some(Self { url: url.to_owned(), cluster_id: cluster_id.to_owned() })
    }
}

/// The entry, as [`super::KeyCommand::ForgetLocation`] takes it.
impl fmt::Display for OriginLocation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}#{}", self.url, self.cluster_id)
    }
}
