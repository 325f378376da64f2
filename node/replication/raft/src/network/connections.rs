//! The connections to peers, by address.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use reckon_api::v1;
use reckon_api::v1::cluster_client::ClusterClient;
use reckon_api::v1::peer_client::PeerClient;
use reckon_base::environment::Dial;
use reckon_base::{limits, task};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};
use tonic::{Response, Status};

use crate::channels::Channels;

type Call<T> = BoxFuture<'static, Result<Response<T>, Status>>;

/// An address to which no connection can be opened.
#[derive(Debug, thiserror::Error)]
#[error("{address} is not a valid address: {source}")]
pub struct InvalidAddress {
    address: String,
    source: tonic::transport::Error,
}

/// Opens connections to peers by address and closes those that failed.
#[derive(Debug, Clone)]
pub struct Connections {
    dial: Arc<dyn Dial>,
    shared: Channels,
    window_bytes: u32,
}

impl Connections {
    /// Starts without connections.
    pub fn new(dial: Arc<dyn Dial>) -> Self {
        Self { dial, shared: Channels::default(), window_bytes: limits::PEER_WINDOW_BYTES }
    }

    /// Sets the number of bytes that a peer may send ahead in each call.
    #[must_use]
    pub fn with_window(self, window_bytes: u32) -> Self {
        Self { window_bytes, ..self }
    }

    /// Returns a separate connection, which is made when first used. Keep-alives detect a peer that stopped answering.
    pub fn open(&self, address: &str) -> Result<Channel, InvalidAddress> {
        self.open_with_window(address, self.window_bytes)
    }

    /// Like [`Connections::open`], with the number of bytes that the peer may send ahead in each call.
    pub fn open_with_window(&self, address: &str, bytes: u32) -> Result<Channel, InvalidAddress> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|source| InvalidAddress { address: address.to_owned(), source })?
            .tcp_nodelay(true)
            // h2 counts late data of cancelled calls as errors, and would end the connection after 1,024.
            .http2_max_local_error_reset_streams(None)
            .initial_stream_window_size(bytes)
            .initial_connection_window_size(reckon_api::connect::limits::WINDOW_BYTES_MAX);
        Ok(self.dial.dial(endpoint))
    }

    /// The connection for votes, heartbeats and read indexes; shared by all users of an address.
    pub fn control(&self, address: &str) -> Result<PeerClient<Channel>, InvalidAddress> {
        self.shared(address).map(client)
    }

    /// The connection that all users of an address share. It is replaced when the node's transport changes.
    pub fn shared(&self, address: &str) -> Result<Channel, InvalidAddress> {
        self.shared.get_or_open(address, || Ok((self.dial.retirement(), self.open(address)?)))
    }

    /// Makes a call on the shared connection, and drops that if the call fails. After `limit`, the call continues
    /// without its caller: a connection opens only while a call waits for it, and that takes several round trips.
    pub async fn ask<T: Send + 'static>(
        &self,
        address: &str,
        limit: Duration,
        send: impl FnOnce(Channel) -> Call<T>,
    ) -> Result<T, Status> {
        let mut call = send(self.shared(address).map_err(|it| Status::from_error(it.into()))?);
        if let Ok(answer) = timeout(limit, &mut call).await {
            return answer.map(Response::into_inner).inspect_err(|_| self.drop_control(address));
        }
        let channels = self.shared.clone();
        let address = address.to_owned();
        task::spawn(async move {
            if !matches!(timeout(limits::LATE_ANSWER_WAIT, call).await, Ok(Ok(_))) {
                channels.remove(&address);
            }
        });
        Err(Status::from_error(format!("no answer within {} ms", limit.as_millis()).into()))
    }

    /// Probes the node at a peer address, with [`Connections::ask`].
    pub async fn probe(
        &self,
        address: &str,
        request: v1::ProbeRequest,
        limit: Duration,
    ) -> Result<v1::ProbeResponse, Status> {
        self.ask(address, limit, |it| Box::pin(async move { client(it).probe(request).await }))
            .await
    }

    /// Requests the status of the node at a peer address, with [`Connections::ask`].
    pub async fn status(
        &self,
        address: &str,
        limit: Duration,
    ) -> Result<v1::StatusResponse, Status> {
        let request = v1::StatusRequest {};
        self.ask(address, limit, |it| Box::pin(async move { client(it).status(request).await }))
            .await
    }

    /// The same for a client address. This status has the sizes too.
    pub async fn client_status(
        &self,
        address: &str,
        limit: Duration,
    ) -> Result<v1::StatusResponse, Status> {
        let request = v1::StatusRequest {};
        self.ask(address, limit, |it| {
            Box::pin(async move { ClusterClient::new(it).status(request).await })
        })
        .await
    }

    /// A token that is cancelled when the calls that begin from now on should move to new connections.
    pub fn retirement(&self) -> Option<CancellationToken> {
        self.dial.retirement()
    }

    /// Drops a shared connection that failed, so that the next call resolves the name again.
    pub fn drop_control(&self, address: &str) {
        self.shared.remove(address);
    }
}

/// A client of the peer service over a connection.
pub fn client(channel: Channel) -> PeerClient<Channel> {
    PeerClient::new(channel)
        .max_decoding_message_size(limits::PEER_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::PEER_MESSAGE_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::time::sleep;

    use super::*;

    #[derive(Debug, Default)]
    struct CountedDials(AtomicU32);

    impl Dial for CountedDials {
        fn dial(&self, endpoint: Endpoint) -> Channel {
            self.0.fetch_add(1, Ordering::Relaxed);
            endpoint.connect_lazy()
        }

        fn reach(&self, _address: &str) -> BoxFuture<'static, io::Result<()>> {
            unreachable!("the test opens no connection")
        }
    }

    #[tokio::test(start_paused = true)]
    async fn late_answer_keeps_the_connection() {
        for (after_ms, succeeds, is_answered, dials) in [
            (500, true, true, 1),
            (500, false, false, 2),
            (1_500, true, false, 1),
            (1_500, false, false, 2),
            (9_000, true, false, 2),
        ] {
            let dial = Arc::new(CountedDials::default());
            let connections = Connections::new(dial.clone());
            let call = Box::pin(async move {
                sleep(Duration::from_millis(after_ms)).await;
                succeeds.then(|| Response::new(())).ok_or_else(|| Status::unavailable("reset"))
            });
            let answer = connections.ask("peer:1", Duration::from_secs(1), |_| call).await;
            assert_eq!(answer.is_ok(), is_answered);
            sleep(Duration::from_secs(10)).await;
            connections.shared("peer:1").unwrap();
            assert_eq!(dial.0.load(Ordering::Relaxed), dials, "{after_ms} ms, {succeeds}");
        }
    }
}
