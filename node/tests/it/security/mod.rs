//! Tests TLS, rights and tokens on stores of real processes.

mod consumer;
mod exposure;
mod proxies;
mod read_replica;
mod rights;
pub mod store;
mod tls;
mod tokens;
