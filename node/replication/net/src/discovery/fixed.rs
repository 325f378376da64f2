//! Discovery by the list of addresses in the configuration.

use std::collections::BTreeSet;

use futures::FutureExt as _;
use futures::future::{BoxFuture, ready};

use super::{Discovery, DiscoveryError, InvalidPeerAddress, PeerAddress};

/// Always returns the same addresses.
#[derive(Debug, Clone)]
pub struct FixedDiscovery {
    mode: &'static str,
    peers: BTreeSet<String>,
}

impl FixedDiscovery {
    /// A discovery without addresses.
    pub const fn none() -> Self {
        Self { mode: "none", peers: BTreeSet::new() }
    }

    /// Parses a list of `host:port`. Fails with the first invalid address.
    pub fn parse(list: &[String]) -> Result<Self, InvalidPeerAddress> {
        let addresses = list.iter().map(|text| text.parse::<PeerAddress>());
        let peers = addresses.map(|address| Ok(address?.to_string())).collect::<Result<_, _>>()?;
        Ok(Self { mode: "static", peers })
    }
}

impl Discovery for FixedDiscovery {
    fn mode(&self) -> &'static str {
        self.mode
    }

    fn peers(&self) -> BoxFuture<'_, Result<BTreeSet<String>, DiscoveryError>> {
        ready(Ok(self.peers.clone())).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn addresses_are_sorted_without_duplicates() {
        let list = ["b:2", "a:1", "b:2", "a:2"].map(str::to_owned);
        let found = FixedDiscovery::parse(&list).unwrap().peers().await.unwrap();
        assert_eq!(Vec::from_iter(found), ["a:1", "a:2", "b:2"]);
    }

    #[test]
    fn malformed_address_in_list_is_refused() {
        let list = ["a:1", "nonsense"].map(str::to_owned);
        let error = FixedDiscovery::parse(&list).unwrap_err();
        assert!(error.to_string().contains("nonsense"), "{error}");
    }
}
