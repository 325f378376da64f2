//! The metadata of a snapshot, which says how its state was folded. All clients write it, and aggregations read it too.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::v1;

/// Stands for the event types of a state whose types are not recorded.
pub const ALL_TYPES: &str = "$all";
/// Half of the metadata of a snapshot.
const RECORD_BYTES_MAX: usize = 32 * 1024;

/// The revisions of upcasts, by event type. Empty text: its events were not converted. `None`: unknown.
pub type Revisions = BTreeMap<String, Option<String>>;

/// The revisions that a read reports, by event type.
pub type ReadRevisions = BTreeMap<String, v1::UpcastRevision>;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SnapshotRecord {
    /// `None`: another program or a package before version 0.2.5 has saved the snapshot.
    #[serde(rename = "reckon.revisions")]
    pub revisions: Option<Revisions>,
    /// The option of the fold.
    #[serde(rename = "reckon.upcast", skip_serializing_if = "Option::is_none")]
    pub upcast: Option<bool>,
    /// The language and type in which the state was compared with its data.
    #[serde(rename = "reckon.checked", skip_serializing_if = "Option::is_none")]
    pub checked: Option<String>,
}

/// Why a snapshot has another state than its events would give.
#[derive(Debug, thiserror::Error)]
pub enum Mismatch {
    #[error("{0}")]
    Certain(String),
    #[error("{0}")]
    Possible(&'static str),
}

impl SnapshotRecord {
    /// Metadata of another form records nothing.
    pub fn decode(metadata: &[u8]) -> Self {
        serde_json::from_slice(metadata).unwrap_or_default()
    }

    /// Summarises revisions that would not fit.
    pub fn encode(mut self) -> String {
        let write = |record: &Self| serde_json::to_string(record).expect("all keys are texts");
        if write(&self).len() > RECORD_BYTES_MAX {
            let is_unconverted = self.folded_with().values().all(|it| it.as_deref() == Some(""));
            self.revisions = Some(of_all_types(is_unconverted.then(String::new)));
        }
        write(&self)
    }

    /// A state without recorded revisions counts as folded from the stored events.
    pub fn folded_with(&self) -> Revisions {
        self.revisions.clone().unwrap_or_else(|| of_all_types(Some(String::new())))
    }

    /// Compares the record with the revisions of a read. `None`: the read does not upcast. With `saved_at_us`, unknown
    /// revisions do not match an upcast that is newer.
    pub fn compare(
        &self,
        read: Option<&ReadRevisions>,
        saved_at_us: Option<u64>,
    ) -> Result<(), Mismatch> {
        let mut doubt = None;
        if self.revisions.is_none() && self.upcast == Some(true) && read.is_none() {
            doubt = Some("it was folded from upcast events");
        }
        for (event_type, saved) in self.folded_with() {
            let reported = read.and_then(|read| read.get(&event_type));
            let current = read.map_or(Some(""), |_| reported.map(|it| it.revision.as_str()));
            match (saved.as_deref(), current) {
                (_, None) => doubt = Some("nodes before version 0.2.5 do not report their upcasts"),
                (saved, current) if saved == current => {}
                (Some(_), _) if event_type != ALL_TYPES => {
                    let cause = format!("it was folded with other upcasts of {event_type}");
                    return Err(Mismatch::Certain(cause));
                }
                _ if reported
                    .zip(saved_at_us)
                    .is_some_and(|(it, saved)| it.registered_at_us > saved) =>
                {
                    let cause = "it does not record its upcasts, and is older than the newest one";
                    return Err(Mismatch::Certain(cause.to_owned()));
                }
                _ => doubt = Some("it does not record that it was folded with the same upcasts"),
            }
        }
        doubt.map(Mismatch::Possible).map_or(Ok(()), Err)
    }
}

/// One revision that stands for all event types.
pub fn of_all_types(revision: Option<String>) -> Revisions {
    [(ALL_TYPES.to_owned(), revision)].into()
}
