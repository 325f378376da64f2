//! The way of a request between the client port and a gRPC service, and from the service to Raft.
//!
//! [`guard`] checks the rights of a call. A handler converts the request with [`wire`], and passes it through the stages
//! of the [`pipeline`]. Only the crates in `node/services` create gRPC statuses.

pub mod admission;
pub mod answer;
mod any_server;
pub mod audit;
pub mod budgeted;
pub mod callers;
pub mod condition;
mod connection_limit;
pub mod consistency;
pub mod deadline;
pub mod decide;
pub mod dispatch;
pub mod encrypt;
pub mod forward;
pub mod guard;
pub mod history;
pub mod in_flight;
mod leader_handlers;
pub mod leader_hint;
pub mod leading;
pub mod level;
pub mod pipeline;
pub mod prepare;
pub mod refusals;
mod retried;
pub mod revocations;
pub mod routes;
pub mod silence;
pub mod stall;
pub mod traced;
pub mod turn;
pub mod upcast;

include!("../generated/serve.rs");

use reckon_api::Reason;
use reckon_engine::engine::Outcome;
use reckon_raft::intake::Full;
use reckon_raft::proposer::ProposeError;
pub use reckon_wire as wire;
use tonic::Status;

/// Converts the proposer's answer for the caller of a gRPC method.
pub fn outcome_or_status(answer: Result<Outcome, ProposeError>) -> Result<Outcome, Status> {
    match answer {
        Ok(Outcome::Refused(refusal)) => Err(wire::refusal_status(&refusal)),
        Ok(outcome) => Ok(outcome),
        Err(error) => Err(not_decided(&error)),
    }
}

/// Converts the error of a proposal to a status.
pub fn not_decided(error: &ProposeError) -> Status {
    let message = error.to_string();
    match error {
        ProposeError::NotLeader => Reason::NotLeader.plain("the leader has changed; retry"),
        ProposeError::Full(Full::Memory { unsealed_bytes, maximum }) => Reason::MemoryPressure
            .status(
                format!("{message}; appends are refused until this data is sealed"),
                [
                    ("limit", "limits.unsealed_bytes_max".to_owned()),
                    ("value", unsealed_bytes.to_string()),
                    ("maximum", maximum.to_string()),
                ],
            ),
        ProposeError::Full(Full::Pressure { used, total }) => Reason::MemoryPressure.status(
            format!("{message}; {FREE_MEMORY_HINT}"),
            [("value", used.to_string()), ("maximum", total.to_string())],
        ),
        ProposeError::Full(Full::PressedVoters { full, voters }) => Reason::MemoryPressure.status(
            format!("{message}; {FREE_MEMORY_HINT}"),
            [("value", full.to_string()), ("maximum", ((voters - 1) / 2).to_string())],
        ),
        ProposeError::Full(Full::Slowed { waiting_bytes, maximum }) => Reason::MemoryPressure
            .status(
                format!("{message}; {FREE_MEMORY_HINT}"),
                [("value", waiting_bytes.to_string()), ("maximum", maximum.to_string())],
            ),
        ProposeError::Full(Full::Disk { available, reserve }) => Reason::DiskFull.status(
            format!("{message}; {FREE_SPACE_HINT}"),
            [("value", available.to_string()), ("minimum", reserve.to_string())],
        ),
        ProposeError::Full(Full::Followers { full, voters }) => Reason::DiskFull.status(
            format!("{message}; {FREE_SPACE_HINT}"),
            [("value", full.to_string()), ("maximum", ((voters - 1) / 2).to_string())],
        ),
        ProposeError::NoQuorum => Reason::NoQuorum
            .plain("too few voters answer; the request was not executed, stale reads still work"),
        ProposeError::TooManyRequests => Reason::TooManyRequests.plain(message),
        ProposeError::Unknown => Reason::OutcomeUnknown.plain(
            "the answer was lost when the leader changed; the request may have taken effect",
        ),
        ProposeError::Level { needed, current } => Reason::FeatureLevel
            .status(message, [("needed", needed.to_string()), ("known", current.to_string())]),
    }
}

/// The advice in a refusal because of too little free memory.
const FREE_MEMORY_HINT: &str =
    "retry later: appends are accepted again when memory is free; reads and removals still work";

/// The advice in a refusal because of too little free space.
const FREE_SPACE_HINT: &str =
    "reads still work; enlarge the disk, or remove events unless that is refused too";
