//! The HTTP port: `/metrics` for Prometheus, `/livez` and `/readyz` for the kubelet.

use std::fmt::Debug;
use std::io;
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use futures::future::BoxFuture;
use prometheus::TEXT_FORMAT;
use reckon_base::metrics::Metrics;
use reckon_base::{limits, task};
use reckon_net::port::Port;
use tokio::net::TcpListener;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Time for open requests to finish once the port closes. Idle connections that stay open must not delay the stop of
/// the node.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The state of the node that the port reports. Implementations answer from memory without waiting; an error is a
/// sentence for the user.
pub trait Probes: Debug + Send + Sync {
    /// Whether the process works; if not, the kubelet should restart it.
    fn live(&self) -> Result<(), String>;

    /// Whether clients should send requests to this node.
    fn ready(&self) -> Result<(), String>;
}

/// Serves the port until `stop` is cancelled. `pages` answers all other paths, and its layers apply only to those.
pub fn serve(
    pages: Router,
    port: Port,
    metrics: Metrics,
    probes: Arc<dyn Probes>,
    stop: CancellationToken,
) -> BoxFuture<'static, io::Result<()>> {
    let router =
        Router::new().route("/metrics", get(scrape)).with_state(metrics).fallback_service(pages);
    serve_probes(router, port, probes, stop)
}

/// Serves the probes after `delay`, until the guard is dropped. A start may have to check or fetch large files, and a
/// restart by the kubelet would only repeat that. For Prometheus, the node is still down.
pub fn serve_during_start(listener: &TcpListener, delay: Duration) -> io::Result<DropGuard> {
    let listener = TcpListener::from_std(listener.as_fd().try_clone_to_owned()?.into())?;
    let port = Port::new(listener, limits::HTTP_CONNECTIONS_MAX);
    let probes = Arc::new(Starting { since: Instant::now() });
    let started = CancellationToken::new();
    let guard = started.clone().drop_guard();
    task::spawn(async move {
        if tokio::time::timeout(delay, started.cancelled()).await.is_ok() {
            return;
        }
        if let Err(error) = serve_probes(Router::new(), port, probes, started).await {
            tracing::warn!(%error, "probes are not answered during the start");
        }
    });
    Ok(guard)
}

fn serve_probes(
    other_paths: Router,
    port: Port,
    probes: Arc<dyn Probes>,
    stop: CancellationToken,
) -> BoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let router = Router::new()
            .route("/livez", get(live))
            .route("/readyz", get(ready))
            .with_state(probes)
            .fallback_service(other_paths);
        let serving = axum::serve(port, router)
            .with_graceful_shutdown(stop.clone().cancelled_owned())
            .into_future();
        let overdue = async {
            stop.cancelled().await;
            tokio::time::sleep(CLOSE_TIMEOUT).await;
        };
        tokio::select! {
            ended = serving => ended,
            () = overdue => Ok(()),
        }
    })
}

#[derive(Debug)]
struct Starting {
    since: Instant,
}

impl Probes for Starting {
    fn live(&self) -> Result<(), String> {
        if self.since.elapsed() > limits::START_TIME_MAX {
            let seconds = limits::START_TIME_MAX.as_secs();
            return Err(format!("the node has not opened its data within {seconds} s"));
        }
        Ok(())
    }

    fn ready(&self) -> Result<(), String> {
        Err("the node is still opening its data".to_owned())
    }
}

async fn scrape(State(metrics): State<Metrics>) -> impl IntoResponse {
    ([(header::CONTENT_TYPE, TEXT_FORMAT)], metrics.encode())
}

async fn live(State(probes): State<Arc<dyn Probes>>) -> Response {
    answer(probes.live())
}

async fn ready(State(probes): State<Arc<dyn Probes>>) -> Response {
    answer(probes.ready())
}

fn answer(probe: Result<(), String>) -> Response {
    match probe {
        Ok(()) => (StatusCode::OK, "ok\n".to_owned()).into_response(),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use parking_lot::Mutex;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;
    use tokio::task::JoinHandle;

    use super::*;

    #[derive(Debug)]
    struct Scripted {
        live: Result<(), String>,
        ready: Mutex<Result<(), String>>,
    }

    impl Probes for Scripted {
        fn live(&self) -> Result<(), String> {
            self.live.clone()
        }

        fn ready(&self) -> Result<(), String> {
            self.ready.lock().clone()
        }
    }

    const CONNECTIONS_MAX: usize = 4;

    struct Served {
        address: SocketAddr,
        probes: Arc<Scripted>,
        stop: CancellationToken,
        task: JoinHandle<io::Result<()>>,
    }

    async fn start() -> Served {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let ready = Mutex::new(Err("the node has not joined yet".to_owned()));
        let probes = Arc::new(Scripted { live: Ok(()), ready });
        let stop = CancellationToken::new();
        let port = Port::new(listener, CONNECTIONS_MAX);
        let serving =
            serve(Router::new(), port, Metrics::new("orders"), probes.clone(), stop.clone());
        Served { address, probes, stop, task: tokio::spawn(serving) }
    }

    /// The whole response to one request.
    async fn fetch(address: SocketAddr, path: &str) -> String {
        let mut connection = TcpStream::connect(address).await.unwrap();
        let request = format!("GET {path} HTTP/1.1\r\nhost: node\r\nconnection: close\r\n\r\n");
        connection.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        connection.read_to_string(&mut answer).await.unwrap();
        answer
    }

    #[tokio::test]
    async fn readiness_reports_why_node_is_not_ready() {
        let served = start().await;
        let answer = fetch(served.address, "/readyz").await;
        assert!(answer.starts_with("HTTP/1.1 503"), "{answer}");
        assert!(answer.contains("the node has not joined yet"), "{answer}");

        *served.probes.ready.lock() = Ok(());
        let answer = fetch(served.address, "/readyz").await;
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }

    #[tokio::test]
    async fn liveness_does_not_depend_on_readiness() {
        let served = start().await;
        let answer = fetch(served.address, "/livez").await;
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }

    #[tokio::test]
    async fn long_start_is_live_and_not_ready() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let _starting = serve_during_start(&listener, Duration::ZERO).unwrap();
        assert!(fetch(address, "/livez").await.starts_with("HTTP/1.1 200"));
        assert!(fetch(address, "/readyz").await.starts_with("HTTP/1.1 503"));
        assert!(fetch(address, "/metrics").await.starts_with("HTTP/1.1 404"));
        tokio::time::pause();
        tokio::time::advance(limits::START_TIME_MAX).await;
        tokio::time::resume();
        assert!(fetch(address, "/livez").await.starts_with("HTTP/1.1 503"));
    }

    #[tokio::test]
    async fn metrics_are_served_in_text_format() {
        let served = start().await;
        let answer = fetch(served.address, "/metrics").await;
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        assert!(answer.contains("content-type: text/plain; version=0.0.4\r\n"), "{answer}");
        assert!(answer.contains("reckon_appends_in_flight{store=\"orders\"} 0"), "{answer}");
    }

    #[tokio::test]
    async fn probes_are_answered_despite_idle_connections() {
        let served = start().await;
        let mut idle = Vec::new();
        for _ in 0..3 * CONNECTIONS_MAX {
            idle.push(TcpStream::connect(served.address).await.unwrap());
        }
        let answer = fetch(served.address, "/livez").await;
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }

    #[tokio::test]
    async fn open_connection_does_not_delay_port_close() {
        let served = start().await;
        let mut idle = TcpStream::connect(served.address).await.unwrap();
        idle.write_all(b"GET /livez HTTP/1.1\r\n").await.unwrap();
        served.stop.cancel();
        served.task.await.unwrap().unwrap();
        assert!(TcpStream::connect(served.address).await.is_err());
    }
}
