//! Converts the ranges of read requests.

use reckon_api::{Reason, v1};
use reckon_engine::engine::Direction;
use tonic::Status;

use super::refusal::invalid_field;

/// Bounds for the time when an event was stored, in microseconds since 1970 UTC, both inclusive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Times {
    pub since_us: Option<u64>,
    pub until_us: Option<u64>,
}

/// Bounds for the position, both inclusive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Positions {
    pub from: Option<u64>,
    pub to: Option<u64>,
}

/// Bounds for the version in a stream, both inclusive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Versions {
    pub from: Option<u64>,
    pub to: Option<u64>,
}

/// Where a read begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    First,
    Last,
    /// A version or a position, inclusive.
    At(u64),
    /// In microseconds since 1970 UTC, inclusive.
    Time(u64),
}

/// The direction of a read; unspecified is forward.
pub fn direction(direction: i32) -> Result<Direction, Status> {
    match v1::Direction::try_from(direction) {
        Ok(v1::Direction::Unspecified | v1::Direction::Forward) => Ok(Direction::Forward),
        Ok(v1::Direction::Backward) => Ok(Direction::Backward),
        Err(_unknown) => Err(invalid_field(
            "direction",
            &direction.to_string(),
            "is not a known direction: 1 is forward, 2 is backward",
        )),
    }
}

/// Returns where a read begins. Absent: at the start for a forward read, at the end for a backward read.
pub fn start(from: Option<v1::ReadFrom>, direction: Direction) -> Result<Start, Status> {
    use v1::read_from::Kind;
    match (from.and_then(|from| from.kind), direction) {
        (Some(Kind::At(at)), _) => Ok(Start::At(at)),
        (Some(Kind::TimeUs(time_us)), _) => Ok(Start::Time(time_us)),
        (Some(Kind::Start(true)), _) | (None, Direction::Forward) => Ok(Start::First),
        (Some(Kind::End(true)), _) | (None, Direction::Backward) => Ok(Start::Last),
        (Some(Kind::Start(false)), _) => Err(ambiguous("from.start")),
        (Some(Kind::End(false)), _) => Err(ambiguous("from.end")),
    }
}

/// The refusal of a `oneof` field of type bool with the value false.
pub fn ambiguous(field: &str) -> Status {
    invalid_field(field, "false", "is ambiguous: set it to true, or omit it")
}

/// Checks the time bounds of a read.
pub fn times(since_us: Option<u64>, until_us: Option<u64>) -> Result<Times, Status> {
    in_order(("since_us", since_us), ("until_us", until_us))?;
    Ok(Times { since_us, until_us })
}

/// Checks the position bounds of a count.
pub fn positions(from: Option<u64>, to: Option<u64>) -> Result<Positions, Status> {
    in_order(("from_position", from), ("to_position", to))?;
    Ok(Positions { from, to })
}

/// Checks the version bounds of an aggregation.
pub fn versions(from: Option<u64>, to: Option<u64>) -> Result<Versions, Status> {
    in_order(("from_version", from), ("to_version", to))?;
    Ok(Versions { from, to })
}

type Bound = (&'static str, Option<u64>);

fn in_order(lower: Bound, upper: Bound) -> Result<(), Status> {
    let ((lower_field, Some(lower)), (upper_field, Some(upper))) = (lower, upper) else {
        return Ok(());
    };
    if lower <= upper {
        return Ok(());
    }
    Err(Reason::InvalidArgument.status(
        format!("{lower_field} is {lower}, must not be greater than {upper_field} {upper}"),
        [
            ("field", lower_field.to_owned()),
            ("value", lower.to_string()),
            (lower_field, lower.to_string()),
            (upper_field, upper.to_string()),
        ],
    ))
}

/// Returns the maximum number of events. 0: no limit.
pub const fn limit(asked: u64) -> u64 {
    if asked == 0 { u64::MAX } else { asked }
}
