//! The HTTP server of the operator: metrics and probes.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::get;
use prometheus::TEXT_FORMAT;
use tokio::net::TcpListener;

use crate::metrics::Metrics;

/// Whether the operator is ready: the API server serves its resource definitions and, if this replica holds the lease,
/// the watches are synchronised. A standby replica is ready too.
#[derive(Debug, Default)]
pub struct Readiness {
    served: AtomicBool,
    missing_field: Mutex<Option<String>>,
    leading: AtomicBool,
    synced: AtomicBool,
}

impl Readiness {
    /// Sets whether the API server serves the resource definitions.
    pub fn set_served(&self, served: bool) {
        self.served.store(served, Ordering::Relaxed);
    }

    /// Sets the resource field that the API server lacks, if any. Returns whether it changed.
    pub fn set_missing_field(&self, field: Option<String>) -> bool {
        let mut known = self.missing_field.lock().unwrap_or_else(PoisonError::into_inner);
        let is_changed = *known != field;
        *known = field;
        is_changed
    }

    /// Sets whether this replica holds the lease. Its watches start again.
    pub fn set_leading(&self, leading: bool) {
        self.synced.store(false, Ordering::Relaxed);
        self.leading.store(leading, Ordering::Relaxed);
    }

    /// Marks the watches as synchronised.
    pub fn set_synced(&self) {
        self.synced.store(true, Ordering::Relaxed);
    }

    /// The answer to `/readyz`.
    pub(crate) fn response(&self) -> (StatusCode, String) {
        let unready = |why: &str| (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n"));
        if !self.served.load(Ordering::Relaxed) {
            return unready(
                "the API server does not serve EventStore and Subscription: install the chart \
                 reckon-crds",
            );
        }
        let missing = self.missing_field.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(field) = &*missing {
            let why =
                format!("the chart reckon-crds is older than the operator: {field} is missing");
            return unready(&why);
        }
        if self.leading.load(Ordering::Relaxed) && !self.synced.load(Ordering::Relaxed) {
            return unready("the watches are not synchronised yet");
        }
        (StatusCode::OK, "ok\n".to_owned())
    }
}

/// The data for the HTTP server.
#[derive(Debug, Clone)]
pub struct Pages {
    pub metrics: Arc<Metrics>,
    pub readiness: Arc<Readiness>,
}

/// Serves metrics and probes until `stop` completes.
pub(crate) async fn serve(
    listener: TcpListener,
    pages: Pages,
    stop: impl Future<Output = ()> + Send + 'static,
) -> std::io::Result<()> {
    let router = Router::new()
        .route("/metrics", get(metrics))
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", get(async |State(pages): State<Pages>| pages.readiness.response()))
        .with_state(pages);
    axum::serve(listener, router).with_graceful_shutdown(stop).await
}

async fn metrics(State(pages): State<Pages>) -> impl IntoResponse {
    ([(CONTENT_TYPE, TEXT_FORMAT)], pages.metrics.text())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn metrics_are_served_in_text_format() {
        let pages = Pages { metrics: Arc::default(), readiness: Arc::default() };
        let response = metrics(State(pages)).await.into_response();
        assert_eq!(response.headers()[CONTENT_TYPE], "text/plain; version=0.0.4");
    }

    #[test]
    fn readiness_names_the_missing_field() {
        let readiness = Readiness::default();
        assert_eq!(readiness.response().0, StatusCode::SERVICE_UNAVAILABLE);
        readiness.set_served(true);
        assert_eq!(readiness.response().0, StatusCode::OK);
        assert!(readiness.set_missing_field(Some("EventStore.status.epoch".to_owned())));
        let (status, why) = readiness.response();
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
        assert!(why.contains("EventStore.status.epoch is missing"), "{why}");
        assert!(readiness.set_missing_field(None));
        assert_eq!(readiness.response().0, StatusCode::OK);
    }
}
