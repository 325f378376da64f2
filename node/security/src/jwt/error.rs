//! Why a token is refused.

use crate::limits::LEEWAY_SECONDS;

/// Why a token is refused. No message contains a token or its facts.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error("the token is malformed: {0}")]
    Parse(String),
    /// The signature is wrong, or the issuer or its key is unknown.
    #[error("the token has no valid signature of a trusted issuer")]
    InvalidSignature,
    #[error(
        "the token is signed with {0:?}, which is not supported; the algorithms are {supported}",
        supported = super::keys::ALGORITHMS.join(", ")
    )]
    UnsupportedAlgorithm(String),
    #[error("the token has expired: `exp` is {expires_at}, and the time is {now}")]
    Expired { expires_at: u64, now: u64 },
    #[error(
        "the token is not valid before {not_before}, and the time is {now}; clocks may differ by {leeway} s",
        leeway = LEEWAY_SECONDS
    )]
    NotYetValid { not_before: u64, now: u64 },
    #[error("the token is revoked")]
    Revoked,
    /// The token has another audience or too long a lifetime, or its chain is broken, widens or has no granted root.
    #[error("the token is not valid: {0}")]
    InvalidDelegation(String),
    /// The text names the missing right.
    #[error("the token lacks the right {0}")]
    InsufficientPermissions(String),
    #[error("the token has an invalid resource: {0}")]
    InvalidResource(String),
    #[error("the token has an invalid action: {0}")]
    InvalidAction(String),
}

impl TokenError {
    /// The reason code in the protocol.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Parse(_) => "PARSE_ERROR",
            Self::InvalidSignature | Self::UnsupportedAlgorithm(_) => "INVALID_SIGNATURE",
            Self::Expired { .. } => "EXPIRED",
            Self::NotYetValid { .. } => "NOT_YET_VALID",
            Self::Revoked => "REVOKED",
            Self::InvalidDelegation(_) => "INVALID_DELEGATION",
            Self::InsufficientPermissions(_) => "INSUFFICIENT_PERMISSIONS",
            Self::InvalidResource(_) => "INVALID_RESOURCE",
            Self::InvalidAction(_) => "INVALID_ACTION",
        }
    }

    pub(crate) fn malformed(problem: &str) -> Self {
        Self::Parse(problem.to_owned())
    }

    pub(crate) fn wrong_audience(expected: &str) -> Self {
        Self::InvalidDelegation(format!("its audience `aud` must be {expected}"))
    }
}
