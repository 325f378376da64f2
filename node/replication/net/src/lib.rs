//! The network of a node: its ports, TLS on its connections, and the discovery of other nodes.

pub mod discovery;
pub mod port;
pub mod security;
