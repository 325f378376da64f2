//! Tests backups of real nodes to a folder and to object stores, and restores from them.

mod abilities;
mod archives;
mod chains;
mod continuous;
mod cycle;
mod folder;
mod neighbours;
mod points;
mod refusals;
mod s3;
mod scavenge;
mod standby;
mod succession;
pub mod support;
mod times;
pub mod uploads;
