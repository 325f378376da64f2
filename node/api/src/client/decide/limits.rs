//! The limits of decisions. The packages have the same ones.

pub(super) const ATTEMPTS_DEFAULT: u32 = 10;
/// An automatic save keeps this many snapshots of a stream.
pub(super) const SNAPSHOTS_KEPT: u32 = 3;
/// A client remembers this many comparisons of a snapshot with its events. Then it forgets a random half.
pub(super) const COMPARISONS_REMEMBERED: usize = 10_000;
