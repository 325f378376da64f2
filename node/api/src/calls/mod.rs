//! The paths through tonic that the generated clients and servers share.
//!
//! tonic's own paths are generic over both messages and the handler, so each method would have its copy of the framing,
//! the limits and the trailers. Here tonic sees few types. `node/codegen` puts these functions into the generated code.

pub mod client;
pub mod codec;
pub mod server;
#[cfg(test)]
mod tests;
pub mod unary;
