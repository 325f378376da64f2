//! The planner: all decisions about the points of a location. Pure. Its callers list only the objects that a decision
//! needs, because a week has 120,000 increments.
//!
//! | module | decides | for |
//! |---|---|---|
//! | [`chain`] | which increments continue a backup, and their gaps | lists, verifications, restores, standbys, uploads |
//! | [`time`] | which point has the state of a time, and what it may lack | restores and their dry runs |
//! | [`removal`] | which backups stay, and which of them keep their increments | prunes and their dry runs |
//! | [`share`] | which objects are read again now | backups, and the continuous backup |

pub mod chain;
pub mod removal;
pub mod share;
#[cfg(test)]
mod tests;
pub mod time;
