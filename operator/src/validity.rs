//! The validity of the certificates that the operator issues. Points in time are seconds since 1970 UTC.

use reckon_security::authority::Validity;

pub const DAY_S: u64 = 86_400;

/// The lifetime of the certificate of a member or a client.
const CERTIFICATE_LIFETIME_S: u64 = 90 * DAY_S;

/// Certificates are valid this long before they are issued, for machines with slow clocks.
const BACKDATING_S: u64 = 3_600;

/// The validity of a certificate that is issued now.
pub fn certificate_validity(now: u64) -> Validity {
    Validity {
        not_before: now.saturating_sub(BACKDATING_S),
        not_after: now + CERTIFICATE_LIFETIME_S,
    }
}
