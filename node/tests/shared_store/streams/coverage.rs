//! Checks that the tests have covered every call of `reckon.v1.Streams`: its success and each refusal listed in
//! [`CALLS`]. Methods come from the protocol's descriptor, so a new method without a test fails the run.

#![allow(clippy::print_stderr, reason = "it prints the missing outcomes")]

use std::collections::BTreeMap;

use reckon_api::Reason::{
    self, AppendConditionFailed, Damaged, DeadlineExceeded, EventIdReused, EventNotFound,
    InvalidArgument, InvalidExpression, InvalidPattern, KeyNotFound, LimitExceeded, MemoryPressure,
    NoQuorum, NotActivated, NotInitialised, NotLeader, NotReady, OutcomeUnknown, StreamDeleted,
    StreamNotFound, StreamTombstoned, TooManyRequests, WrongExpectedVersion,
};

use super::calls;

/// Refusals of a node that cannot serve.
const NOT_SERVING: &[Reason] = &[NotInitialised, NotActivated, NotReady];

/// Refusals of calls that the leader replicates.
const REPLICATED: &[Reason] =
    &[NoQuorum, NotLeader, OutcomeUnknown, DeadlineExceeded, TooManyRequests];

/// Refusals of every read. It waits until the node has applied a required position.
const READ: &[&[Reason]] = &[NOT_SERVING, &[NoQuorum, DeadlineExceeded, TooManyRequests]];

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

/// Each call with the refusals that tests must provoke, besides its success and [`READ`]. A read needs no entry.
/// `INTERNAL` is missing: no request provokes it on purpose. `sealed_state` tests `DISK_FULL` on a full disk, and `data`
/// tests `ERASURE_INCOMPLETE` and the other refusals that need schemas, keys or backups.
const CALLS: &[(&str, &[&[Reason]])] = &[
    ("Append", &[NOT_SERVING, REPLICATED, APPEND]),
    ("AppendBatch", &[NOT_SERVING, REPLICATED, APPEND]),
    (
        "Read",
        &[
            SEALED_READ,
            &[StreamNotFound, StreamDeleted, StreamTombstoned, InvalidArgument, LimitExceeded],
        ],
    ),
    ("ReadAll", &[SEALED_READ, FILTERED]),
    ("Count", &[SEALED_READ, FILTERED]),
    ("Any", &[SEALED_READ, FILTERED]),
    ("CheckExpression", &[&[InvalidExpression, LimitExceeded]]),
    ("GetStream", &[SEALED_READ, &[InvalidArgument, LimitExceeded]]),
    ("ListStreams", &[SEALED_READ, &[InvalidPattern, LimitExceeded]]),
    (
        "VersionAt",
        &[
            SEALED_READ,
            &[StreamNotFound, StreamDeleted, StreamTombstoned, InvalidArgument, LimitExceeded],
        ],
    ),
    ("GetEvent", &[SEALED_READ, &[EventNotFound, InvalidArgument]]),
    ("Delete", &[NOT_SERVING, REPLICATED, STREAM_END, &[StreamNotFound, StreamTombstoned]]),
    ("Tombstone", &[NOT_SERVING, REPLICATED, STREAM_END]),
    (
        "Truncate",
        &[NOT_SERVING, REPLICATED, STREAM_END, &[StreamNotFound, StreamDeleted, StreamTombstoned]],
    ),
    ("Erase", &[NOT_SERVING, &[KeyNotFound, InvalidArgument]]),
    ("Watch", &[SEALED_READ, &[InvalidArgument]]),
];

/// Whether the tests have covered every outcome in [`CALLS`]. Prints the missing outcomes.
pub fn is_complete() -> bool {
    let recorded_outcomes = calls::recorded_outcomes();
    let table: BTreeMap<_, _> = CALLS.iter().copied().collect();
    let mut missing = Vec::new();
    for method in calls::METHODS.iter() {
        let of_reads = calls::is_read(method).then_some(READ);
        let method = method.name();
        let listed = table.get(method).copied();
        if of_reads.or(listed).is_none() {
            missing.push(format!("{method} has no entry in CALLS"));
        }
        let is_covered = |reason| recorded_outcomes.contains(&(method, reason));
        if !is_covered(None) {
            missing.push(format!("no test had a successful {method}"));
        }
        for reason in [of_reads, listed].map(Option::unwrap_or_default).concat().concat() {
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
