//! Members that must not take part in Raft, and stores that lost their quorum.
//!
//! A member is fenced when its volume is stale, when its store continued without it in a newer epoch, or when its log
//! contradicts the leader's. Its data stays as it is until an administrator or the operator decides about it. A member
//! that knows at its start that its folder is damaged or a copy only abstains, until the other members have repaired it.

mod abstaining;
pub mod contradiction;
mod damaged_log;
pub mod fenced_member;
mod fencing;
pub mod holdings;
pub mod lost_catalogue;
pub mod sole_voter;
pub mod stale_volume;

pub use fencing::FencingError;
