//! What `reckon-node` does before it serves: it reads its arguments and settings, starts its log, or repairs its folder.

pub mod command;
pub mod config;
pub mod exposure;
pub mod logging;
pub mod monitoring;
pub mod repair;
