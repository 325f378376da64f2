//! Checks that the tests have covered every call of `reckon.v1.Streams`: its success and each refusal listed in
//! [`CALLS`]. Methods come from the protocol's descriptor, so a new method without an entry here fails the run.

#![allow(clippy::print_stderr, reason = "it prints the missing outcomes")]

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use prost_types::FileDescriptorSet;
use reckon_api::Reason::{
    self, AppendConditionFailed, Damaged, DeadlineExceeded, EventIdReused, EventNotFound,
    InvalidArgument, InvalidExpression, InvalidPattern, KeyNotFound, LimitExceeded, MemoryPressure,
    NoQuorum, NotActivated, NotInitialised, NotLeader, NotReady, OutcomeUnknown, StreamDeleted,
    StreamNotFound, StreamTombstoned, TooManyRequests, WrongExpectedVersion,
};
use reckon_api::v1;

use super::calls;

/// Refusals of a node that cannot serve.
const NOT_SERVING: &[Reason] = &[NotInitialised, NotActivated, NotReady];

/// Refusals of calls that the leader replicates.
const REPLICATED: &[Reason] =
    &[NoQuorum, NotLeader, OutcomeUnknown, DeadlineExceeded, TooManyRequests];

/// Refusals of reads that wait until the node has applied a required position.
const CONSISTENT_READ: &[Reason] = &[NoQuorum, DeadlineExceeded, TooManyRequests];

/// Refusals of calls that read sealed files.
const SEALED_READ: &[Reason] = &[Damaged];

/// Refusals of appends.
const APPEND: &[Reason] = &[
    WrongExpectedVersion,
    AppendConditionFailed,
    EventIdReused,
    StreamTombstoned,
    InvalidArgument,
    LimitExceeded,
    MemoryPressure,
];

/// Refusals of `Delete`, `Tombstone` and `Truncate`.
const STREAM_END: &[Reason] = &[WrongExpectedVersion, InvalidArgument, LimitExceeded];

/// Refusals of calls with a filter.
const FILTERED: &[Reason] = &[InvalidArgument, LimitExceeded, InvalidPattern, InvalidExpression];

/// Each call with the refusals that tests must provoke, besides its success. `INTERNAL` is missing: no request
/// provokes it on purpose. `sealed_state` tests `DISK_FULL` on a full disk, and `data` tests
/// `ERASURE_INCOMPLETE` and the other refusals that need schemas, keys or backups.
const CALLS: &[(&str, &[&[Reason]])] = &[
    ("Append", &[NOT_SERVING, REPLICATED, APPEND]),
    ("AppendBatch", &[NOT_SERVING, REPLICATED, APPEND]),
    (
        "Read",
        &[
            NOT_SERVING,
            CONSISTENT_READ,
            SEALED_READ,
            &[StreamNotFound, StreamDeleted, StreamTombstoned, InvalidArgument, LimitExceeded],
        ],
    ),
    ("ReadAll", &[NOT_SERVING, CONSISTENT_READ, SEALED_READ, FILTERED]),
    ("Count", &[NOT_SERVING, CONSISTENT_READ, SEALED_READ, FILTERED]),
    ("Any", &[NOT_SERVING, CONSISTENT_READ, SEALED_READ, FILTERED]),
    ("CheckExpression", &[&[InvalidExpression, LimitExceeded]]),
    ("GetStream", &[NOT_SERVING, CONSISTENT_READ, SEALED_READ, &[InvalidArgument, LimitExceeded]]),
    ("ListStreams", &[NOT_SERVING, CONSISTENT_READ, SEALED_READ, &[InvalidPattern, LimitExceeded]]),
    (
        "VersionAt",
        &[
            NOT_SERVING,
            CONSISTENT_READ,
            SEALED_READ,
            &[StreamNotFound, StreamDeleted, StreamTombstoned, InvalidArgument, LimitExceeded],
        ],
    ),
    ("HasEvents", &[NOT_SERVING, CONSISTENT_READ]),
    ("GetEvent", &[NOT_SERVING, CONSISTENT_READ, SEALED_READ, &[EventNotFound, InvalidArgument]]),
    ("Delete", &[NOT_SERVING, REPLICATED, STREAM_END, &[StreamNotFound, StreamTombstoned]]),
    ("Tombstone", &[NOT_SERVING, REPLICATED, STREAM_END]),
    (
        "Truncate",
        &[NOT_SERVING, REPLICATED, STREAM_END, &[StreamNotFound, StreamDeleted, StreamTombstoned]],
    ),
    ("Erase", &[NOT_SERVING, &[KeyNotFound, InvalidArgument]]),
    ("Watch", &[NOT_SERVING, CONSISTENT_READ, SEALED_READ, &[InvalidArgument]]),
];

/// Whether the tests have covered every outcome in [`CALLS`]. Prints the missing outcomes.
pub fn is_complete() -> bool {
    let recorded_outcomes = calls::recorded_outcomes();
    let table: BTreeMap<_, _> = CALLS.iter().copied().collect();
    let mut missing = Vec::new();
    for method in methods() {
        let Some(reasons) = table.get(method.as_str()) else {
            missing.push(format!("{method} has no entry in CALLS"));
            continue;
        };
        let is_covered = |reason: Option<&'static str>| {
            recorded_outcomes.iter().any(|(name, answered)| *name == method && *answered == reason)
        };
        if !is_covered(None) {
            missing.push(format!("no test had a successful {method}"));
        }
        for reason in reasons.iter().copied().flatten() {
            if !is_covered(Some(reason.as_str())) {
                missing.push(format!("no test had {method} refused with {}", reason.as_str()));
            }
        }
    }
    for line in &missing {
        eprintln!("coverage: {line}");
    }
    missing.is_empty()
}

/// The methods of `reckon.v1.Streams` in the protocol's descriptor.
fn methods() -> BTreeSet<String> {
    let set = FileDescriptorSet::decode(v1::FILE_DESCRIPTOR_SET)
        .expect("the build writes a valid descriptor");
    let services = set.file.iter().flat_map(|file| &file.service);
    services
        .filter(|service| service.name() == "Streams")
        .flat_map(|service| &service.method)
        .map(|method| method.name().to_owned())
        .collect()
}
