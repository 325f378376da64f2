//! Tests backups of real nodes to a folder and to an S3 server, and restores from them.

#[path = "../processes/mod.rs"]
mod processes;

mod archives;
mod folder;
mod refusals;
mod s3;
mod s3_server;
mod scavenge;
mod support;
