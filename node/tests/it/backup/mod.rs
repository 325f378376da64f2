//! Tests backups of real nodes to a folder and to an S3 server, and restores from them.

mod archives;
mod folder;
mod refusals;
mod s3;
mod scavenge;
mod support;
