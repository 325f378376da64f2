//! The port of a sink with its health probe and its metrics.

use std::io;
use std::net::SocketAddr;

use axum::Router;
use axum::routing::get;
use prometheus::{Registry, TEXT_FORMAT, TextEncoder};
use tokio::task::JoinHandle;

/// Serves the probe port until it is dropped.
#[derive(Debug)]
pub struct Probe {
    serving: JoinHandle<()>,
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

impl Probe {
    pub fn start(address: SocketAddr, registry: Registry) -> io::Result<Self> {
        let listener = reckon_api::listen(address)?;
        let metrics =
            move || std::future::ready(([("content-type", TEXT_FORMAT)], to_text(&registry)));
        let router = Router::new()
            .route("/healthz", get(|| async { "ok\n" }))
            .route("/metrics", get(metrics));
        let serving = tokio::spawn(async move {
            // The server runs until the process ends.
            let _ = axum::serve(listener, router).await;
        });
        Ok(Self { serving })
    }
}

/// All metrics in the text format of Prometheus.
pub fn to_text(registry: &Registry) -> String {
    TextEncoder::new()
        .encode_to_string(&registry.gather())
        .expect("writing to a string does not fail")
}
