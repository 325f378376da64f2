//! Why a sink does not advance.

use std::fmt::Display;

use reckon_api::{Reason, client};

use crate::limits::MESSAGE_BYTES_MAX;

/// Its message goes into logs and conditions, so it contains no secret and no data of events.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{cause:?}: {message}")]
pub struct Problem {
    pub cause: Cause,
    pub message: String,
}

/// The names are the reasons of conditions: see `node/docs/read-models.md`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    InvalidSetting,
    DatabaseUnavailable,
    DatabaseRefused,
    MissingRight,
    SetupFailed,
    SetupChanged,
    Rebuilding,
    RebuildFailed,
    TableAbandoned,
    RowsHidden,
    ViewOutdated,
    TriggerFailed,
    ErasureIncomplete,
    TablesMixed,
    HistoryChanged,
    SelectorChanged,
    EventsMissing,
    UpcastFailed,
    StoreUnavailable,
    StoreRefused,
    Interrupted,
}

impl Cause {
    pub fn with(self, message: impl Display) -> Problem {
        let mut message = message.to_string().replace(char::is_control, " ");
        message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
        Problem { cause: self, message }
    }

    pub const fn is_warning(self) -> bool {
        matches!(
            self,
            Self::SetupChanged
                | Self::Rebuilding
                | Self::TableAbandoned
                | Self::RowsHidden
                | Self::ViewOutdated
        )
    }

    /// As those of `reckon`.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::InvalidSetting => 2,
            Self::DatabaseUnavailable | Self::StoreUnavailable => 3,
            _ => 1,
        }
    }
}

impl From<client::Error> for Problem {
    fn from(error: client::Error) -> Self {
        if let client::Error::Refused { code: tonic::Code::Unimplemented, .. } = error {
            let message = format!(
                "the endpoint must be the client port of a store with version 0.2.4 or later. {error}"
            );
            return Cause::StoreRefused.with(message.trim_end());
        }
        let cause = match error.reason() {
            Some(Reason::HistoryChanged) => Cause::HistoryChanged,
            Some(Reason::SelectorChanged) => Cause::SelectorChanged,
            Some(Reason::EventsMissing) => Cause::EventsMissing,
            Some(Reason::UpcastFailed) => Cause::UpcastFailed,
            Some(Reason::InsufficientPermissions) => Cause::MissingRight,
            // The level rises at the end of an upgrade.
            Some(Reason::FeatureLevel) => Cause::StoreUnavailable,
            _ if error.retryable() => Cause::StoreUnavailable,
            _ => Cause::StoreRefused,
        };
        cause.with(error)
    }
}
