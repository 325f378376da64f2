//! The caller that changes the revocations.
//!
//! The leader checks its token again before each change. Otherwise a revoked token could undo its own revocation through
//! a member that has not applied it yet.

use std::sync::Arc;

use reckon_api::Reason;
use reckon_base::limits;
use reckon_requests::callers::Caller;
use reckon_requests::revocations::Known;
use reckon_security::jwt::Link;
use reckon_security::revocation::Target;
use serde::{Deserialize, Serialize};
use tonic::metadata::BinaryMetadataValue;
use tonic::{Request, Status};

/// The metadata key in which a member forwards the author.
const HEADER: &str = "reckon-caller-bin";

/// Contains no secret.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Author {
    pub name: String,
    links: Vec<Link>,
}

impl Author {
    /// Only a member can name another caller.
    pub fn of<T>(request: &Request<T>) -> Result<Self, Status> {
        let Some(caller) = request.extensions().get::<Arc<Caller>>() else {
            return Ok(Self { name: Caller::ANONYMOUS.to_owned(), links: Vec::new() });
        };
        if let Some(forwarded) = request.metadata().get_bin(HEADER).filter(|_| caller.is_member()) {
            return serde_json::from_slice(&forwarded.to_bytes().unwrap_or_default())
                .map_err(|error| Reason::Internal.plain(format!("{HEADER} is invalid: {error}")));
        }
        let name = caller.name().chars().take(limits::REVOCATION_TEXT_BYTES_MAX).collect();
        Ok(Self { name, links: caller.links().to_vec() })
    }

    /// Names the author in a request for the leader.
    pub fn add_to<T>(&self, request: &mut Request<T>) {
        let json = serde_json::to_vec(self).expect("texts and numbers are always JSON");
        request.metadata_mut().insert_bin(HEADER, BinaryMetadataValue::from_bytes(&json));
    }

    pub fn check_not_revoked(&self, known: &Known) -> Result<(), Status> {
        known.check(&self.links).map_err(|error| Reason::Revoked.plain(error.to_string()))
    }

    /// Refuses a revocation that also covers all future tokens of the author.
    pub fn check_can_undo(&self, target: &Target) -> Result<(), Status> {
        let (field, problem) = match target {
            Target::Issuer(issuer) if self.links.iter().any(|link| link.issuer == *issuer) => {
                ("target.issuer", "is an issuer of the caller's own token")
            }
            Target::IssuedBefore(_) if self.links.iter().any(|link| link.issued_at == 0) => {
                ("target.issued_before_us", "covers all tokens without `iat`, like the caller's")
            }
            _ => return Ok(()),
        };
        let message = format!(
            "{field} {problem}, so the caller could not undo the revocation; remove the grants, or call with other credentials"
        );
        Err(Reason::InvalidArgument.status(message, [("field", field)]))
    }
}
