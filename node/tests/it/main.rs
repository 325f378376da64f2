//! Tests the node as real processes on loopback. Each test starts its own store, so tests can run at the same time.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod aggregates;
mod backup;
mod budget;
mod causation;
mod client_calls;
mod clients;
mod command_table;
mod connections;
mod console;
mod consumers;
mod damage_sweep;
mod damaged_folder;
mod data;
mod discovery;
mod failover;
mod health;
mod input_files;
mod joining;
mod kurrentdb;
mod late_attempts;
mod manual;
mod memory;
mod moving;
mod multiplexer;
mod older_copies;
mod open_files;
mod read_models;
mod read_replicas;
mod readers;
mod remediation;
mod scavenges;
mod scrub;
mod sealed_state;
mod security;
mod snapshots;
mod sources;
mod stalls;
mod stored;
mod telemetry;
mod three_nodes;
mod wrong_folders;
