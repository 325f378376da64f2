//! A real S3 server that stores objects in a folder. Tests can delay its requests.

use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use s3s::auth::SimpleAuth;
use s3s::service::S3ServiceBuilder;
use s3s_fs::FileSystem;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::NodeProcess;
use crate::folders::{only_folder, sorted_entries};

const KEY: &str = "AKEXAMPLE";
const SECRET: &str = "a-secret-of-tests";
const BUCKET: &str = "bucket";

/// A running server with one bucket. Dropping it stops the server and deletes its objects.
#[derive(Debug)]
pub struct S3Server {
    folder: TempDir,
    address: SocketAddr,
    /// Requests with this method for sealed files and archives are delayed.
    delayed_method: watch::Sender<Option<http::Method>>,
    /// The number of requests that were delayed so far.
    delayed_count: watch::Receiver<usize>,
    _serving: AbortOnDropHandle<()>,
}

impl S3Server {
    /// Starts a server on loopback.
    pub async fn start() -> Self {
        Self::start_at(Ipv4Addr::LOCALHOST).await
    }

    /// Starts a server on an address of this machine.
    pub async fn start_at(host: impl Into<IpAddr>) -> Self {
        Self::start_with(host.into(), false).await
    }

    /// Starts a server that refuses uploads without a SHA-256 checksum.
    pub async fn start_requiring_checksums() -> Self {
        Self::start_with(Ipv4Addr::LOCALHOST.into(), true).await
    }

    async fn start_with(host: IpAddr, requires_checksums: bool) -> Self {
        let folder = TempDir::new().expect("a temporary folder");
        std::fs::create_dir(folder.path().join(BUCKET)).expect("a bucket");
        let mut builder = S3ServiceBuilder::new(FileSystem::new(folder.path()).expect("a folder"));
        builder.set_auth(SimpleAuth::from_single(KEY, SECRET));
        let service = builder.build();
        let listener = TcpListener::bind((host, 0)).await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let delayed_method = watch::Sender::new(None);
        let (delayed_requests, delayed_count) = watch::channel(0);
        let method_to_delay = delayed_method.subscribe();
        let serving = async move {
            while let Ok((socket, _)) = listener.accept().await {
                let (service, method_to_delay, delayed_requests) =
                    (service.clone(), method_to_delay.clone(), delayed_requests.clone());
                let answering = hyper_util::service::TowerToHyperService::new(tower::service_fn(
                    move |request: http::Request<hyper::body::Incoming>| {
                        let service = service.clone();
                        let (mut method_to_delay, delayed_requests) =
                            (method_to_delay.clone(), delayed_requests.clone());
                        async move {
                            if requires_checksums && lacks_checksum(&request) {
                                let mut refusal = http::Response::new(s3s::Body::empty());
                                *refusal.status_mut() = http::StatusCode::BAD_REQUEST;
                                return Ok(refusal);
                            }
                            let path = request.uri().path();
                            let is_file = path.contains("/files/") || path.contains("/archives/");
                            let method = request.method().clone();
                            let waits = |delayed_method: &Option<http::Method>| {
                                is_file && delayed_method.as_ref() == Some(&method)
                            };
                            if waits(&method_to_delay.borrow_and_update()) {
                                delayed_requests.send_modify(|delayed_count| *delayed_count += 1);
                                let _ = method_to_delay
                                    .wait_for(|delayed_method| !waits(delayed_method))
                                    .await;
                            }
                            let answer = service.call(request.map(s3s::Body::from)).await;
                            Ok::<_, Infallible>(answer.expect("an answer"))
                        }
                    },
                ));
                tokio::spawn(async move {
                    let connections = Builder::new(TokioExecutor::new());
                    let _ = connections.serve_connection(TokioIo::new(socket), answering).await;
                });
            }
        };
        let serving = AbortOnDropHandle::new(tokio::spawn(serving));
        Self { folder, address, delayed_method, delayed_count, _serving: serving }
    }

    pub fn url() -> String {
        format!("s3://{BUCKET}/some/prefix")
    }

    /// The environment variables with the server's address and credentials.
    pub fn environment(&self) -> [(&'static str, String); 5] {
        [
            ("AWS_ENDPOINT", format!("http://{}", self.address)),
            ("AWS_ALLOW_HTTP", "true".to_owned()),
            ("AWS_REGION", "us-east-1".to_owned()),
            ("AWS_ACCESS_KEY_ID", KEY.to_owned()),
            ("AWS_SECRET_ACCESS_KEY", SECRET.to_owned()),
        ]
    }

    /// Sets the server's address and credentials in the node's environment.
    pub fn configure(&self, node: &mut NodeProcess) {
        for (name, value) in self.environment() {
            node.set_variable(name, &value);
        }
        // As in a Secret that was made from a file.
        node.set_variable("AWS_SECRET_ACCESS_KEY", &format!("{SECRET}\n"));
    }

    /// Delays requests with this method for sealed files and archives until [`Self::release`].
    pub fn delay(&self, method: http::Method) {
        self.delayed_method.send_replace(Some(method));
    }

    /// Returns when another request is delayed.
    pub async fn wait_for_delayed_request(&self) {
        let mut delayed_count = self.delayed_count.clone();
        let before = *delayed_count.borrow_and_update();
        delayed_count.wait_for(|now| *now > before).await.expect("the server runs");
    }

    /// Ends the delay of all requests.
    pub fn release(&self) {
        self.delayed_method.send_replace(None);
    }

    pub fn manifests(&self) -> Vec<PathBuf> {
        let prefix = self.folder.path().join(BUCKET).join("some/prefix");
        sorted_entries(&only_folder(&prefix).join("manifests"))
    }

    pub fn archive_objects(&self, epoch: u64) -> Vec<PathBuf> {
        let prefix = self.folder.path().join(BUCKET).join("some/prefix");
        sorted_entries(&only_folder(&prefix).join(format!("archives/{epoch}")))
    }

    /// The secret key, which must not appear in logs.
    pub const fn secret() -> &'static str {
        SECRET
    }
}

fn lacks_checksum<B>(request: &http::Request<B>) -> bool {
    request.method() == http::Method::PUT
        && !request.headers().contains_key("x-amz-checksum-sha256")
}
