//! The errors of folds and decisions.

use crate::client::Error;

/// An error of a function of the application.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Why the state of a stream could not be computed.
#[derive(Debug, thiserror::Error)]
pub enum FoldError {
    /// A call has failed, or the options are invalid.
    #[error(transparent)]
    Call(#[from] Error),
    /// Events are removed or erased, and no usable snapshot includes them.
    #[error("{message}")]
    Incomplete { message: String },
    /// An event stays below the current schema version of its type, because no step converts it. A step that fails is
    /// a [`Self::Call`] with the reason `UPCAST_FAILED`.
    #[error("cannot upcast version {version} of {stream_id:?}: {message}")]
    Upcast { stream_id: String, version: u64, message: String },
    /// The function `evolve` has failed.
    #[error("cannot fold version {version} of {stream_id:?}")]
    Evolve { stream_id: String, version: u64, source: BoxError },
}

/// Why a decision failed.
#[derive(Debug, thiserror::Error)]
pub enum DecideError<E> {
    /// The state is unknown. Nothing was appended.
    #[error(transparent)]
    Fold(#[from] FoldError),
    /// The application's function has returned this error. Nothing was appended.
    #[error("{0}")]
    Rejected(E),
    /// The append has failed; with `WRONG_EXPECTED_VERSION`, in all attempts. If the error is retryable, the outcome is
    /// unknown: repeat `request`, which has the ids of the events.
    #[error("{error}")]
    Append { error: Error, request: Box<crate::v1::AppendRequest> },
}
