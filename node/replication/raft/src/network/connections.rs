//! The connections to peers, by address.

use std::sync::Arc;

use reckon_api::v1::peer_client::PeerClient;
use reckon_base::environment::Dial;
use reckon_base::limits;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};

use crate::channels::Channels;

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
