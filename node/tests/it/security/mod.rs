//! Tests TLS, rights and tokens on stores of real processes.

mod consumer;
mod proxies;
mod rights;
pub mod store;
mod tls;
mod tokens;
