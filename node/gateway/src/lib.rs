//! A proxy for the calls of a store, as a [`Sidecar`] for one store or a [`Gateway`] for many.
//!
//! Messages pass unread, so there is no code for single methods. A call is repeated only if it was never sent. Each
//! connection of a client has its own connections to the stores, so a client that stops reading delays no other client.
//! This crate does not depend on Kubernetes.

mod answer;
mod certificate;
mod directory;
mod file;
mod gateway;
mod limits;
mod link;
mod registry;
mod server;
mod sidecar;
mod target;

pub use directory::{Access, Directory, Entry, Trust};
pub use file::{FileError, follow_file};
pub use gateway::{Gateway, GatewayOptions, StartError};
pub use sidecar::{Sidecar, Upstream};
pub use target::Target;

/// The header with the binary form of a capability token.
const BINARY_TOKEN_HEADER: &str = "reckon-token-bin";
