//! Tests TLS, rights and tokens on stores of real processes.

mod consumer;
mod proxies;
mod rights;
mod store;
mod tls;
mod tokens;
