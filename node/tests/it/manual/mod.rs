//! Runs the commands of the manual that need no Kubernetes, with real nodes on loopback. `not_run.txt` lists the
//! exceptions.

mod archives;
mod command_line;
mod demo;
mod disaster;
mod erasure;
mod events;
mod export;
mod first_steps;
mod lost_quorum;
mod members;
mod moving;
mod operations;
mod page;
mod proxies;
mod read_models;
mod security;
