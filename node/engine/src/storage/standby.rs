//! What the volume of a standby records: the backups that it follows, and its promotion.

use serde::{Deserialize, Serialize};

/// A volume with this record has a checkpoint but no identity, until it founds or joins the new store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standby {
    /// The location of the backups.
    pub url: String,
    /// The cluster id of the source.
    pub from_cluster_id: String,
    /// The cluster id of the store that a promotion founds.
    pub cluster_id: String,
    /// Describes the backup or increment whose state the checkpoint is, in the encoding of the backups.
    pub point: Option<String>,
    pub promotion: Option<StandbyPromotion>,
    /// The last request that was given up before it was announced. Its file may still reach the location.
    pub lapsed_promotion: Option<StandbyPromotion>,
    /// Whether the location had the promotion of another node at the last look.
    pub has_rival: bool,
}

/// A requested promotion.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each changes on its own")]
pub struct StandbyPromotion {
    /// The nonce of the approved loss; empty: none is approved.
    pub approved_nonce: String,
    /// Whether the new store is open to clients at once.
    pub activates: bool,
    /// The caller ensures that no other node of this standby founds the store.
    pub is_only_founder: bool,
    /// Whether the request stays without further calls: it is that of the only founder, or was announced at any time.
    pub is_lasting: bool,
    /// Whether the location has the file that closes the source.
    pub is_announced: bool,
    /// Whether the store was founded with the last state of the closed source.
    pub is_lossless: bool,
}
