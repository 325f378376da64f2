//! Lifetimes of certificates, and other limits. Points in time are seconds since 1970 UTC.

use reckon_security::authority::Validity;

pub use crate::validity::{DAY_S, certificate_validity};

/// How long a reconcile waits for the namespaces of sidecars, where the webhooks of other teams can delay a write.
pub const SIDECAR_WRITE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// The lifetime of an authority.
const AUTHORITY_LIFETIME_S: u64 = 3_650 * DAY_S;

/// The default of `spec.tls.rolloverDelay` for a rollover that a person caused. A kubelet updates volumes within about
/// two minutes.
pub const ROLLOVER_DELAY_REQUESTED_S: u64 = 600;

/// The default of `spec.tls.rolloverDelay` for an old authority. Some applications read it only when they start.
pub const ROLLOVER_DELAY_SCHEDULED_S: u64 = 30 * DAY_S;

/// The most authorities of a user's certificates that clients get. They accumulate while a member is down.
pub const PUBLIC_AUTHORITIES_MAX: usize = 16;

/// Each possible pod has a certificate, so scaling changes no file. The spare voter of a move can be one more.
pub const PODS_MAX: usize = 7;
/// The same for a store with read replicas.
pub const READ_REPLICAS_MAX: usize = 8;

/// From this feature level on, no version without TLS can run the store.
pub const FEATURE_LEVEL_OF_TLS: u32 = 4;

const _: () = assert!(2 * ROLLOVER_DELAY_SCHEDULED_S < AUTHORITY_LIFETIME_S / 3);

/// The validity of an authority that is created now.
pub fn authority_validity(now: u64) -> Validity {
    Validity { not_after: now + AUTHORITY_LIFETIME_S, ..certificate_validity(now) }
}

/// Whether a certificate must be replaced: two thirds of its lifetime are over, or a wrong clock dated it ahead.
pub fn is_due(validity: Validity, now: u64) -> bool {
    let lifetime = validity.not_after.saturating_sub(validity.not_before);
    !(validity.not_before..validity.not_after - lifetime / 3).contains(&now)
}

/// How long a password stays valid after a rotation. Clients read their connection string only at their start.
pub const PREVIOUS_PASSWORD_S: u64 = DAY_S;
