//! Why an event cannot be upcast, and what its reader can do. No text contains a value of the event.

use reckon_engine::engine::RecordedEvent;
use reckon_engine::filter::TransformError;

/// Why an event lacks a conversion that its type has.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UpcastError {
    #[error("the upcast from version {from_version} {error}")]
    Step { from_version: u32, error: TransformError },
    #[error(
        "no upcast from version {from_version} is registered; the current version is {current}"
    )]
    MissingStep { from_version: u32, current: u32 },
    #[error("the version in the metadata is no whole number, and may mean {hinted}")]
    UnclearVersion { hinted: u32 },
    #[error(
        "the transform of the link has changed the data or the type, or the version of its source is unclear, and it \
         has not set schema_version in the metadata"
    )]
    ChangedByLink { from_version: u32 },
}

/// A stored event whose upcast has failed.
#[derive(Debug, Clone)]
pub struct Unconverted {
    pub event: RecordedEvent,
    pub error: UpcastError,
}

impl UpcastError {
    /// The version that was not converted.
    pub const fn source_version(&self) -> u32 {
        match self {
            Self::Step { from_version, .. }
            | Self::MissingStep { from_version, .. }
            | Self::ChangedByLink { from_version } => *from_version,
            Self::UnclearVersion { .. } => 1,
        }
    }

    /// What to do, as the end of a message.
    pub fn remedy(&self) -> String {
        let correction = match self {
            Self::Step { from_version, .. } => {
                format!("register a higher version with a corrected step from {from_version}")
            }
            Self::MissingStep { from_version, .. } => {
                format!("register a higher version with a step from {from_version}")
            }
            Self::UnclearVersion { .. } => {
                "read a link whose transform sets schema_version in the metadata".to_owned()
            }
            Self::ChangedByLink { .. } => "read the link without upcast".to_owned(),
        };
        format!("{correction}, or set accept_unconverted to get the event in its older version")
    }
}
