//! Creates the discovery that the configuration selects.

use std::sync::Arc;

use reckon_base::environment::Environment;
use reckon_base::metrics::Metrics;
use reckon_net::discovery::{
    Discovery, DiscoveryError, DnsDiscovery, FixedDiscovery, MulticastDiscovery, MulticastError,
    MulticastOptions, Resolver, Secret,
};

use super::{Config, DiscoveryMode};

/// A configured method of discovery.
#[derive(Debug, Clone)]
pub struct Found {
    /// Returns the peer addresses.
    pub discovery: Arc<dyn Discovery>,
    /// With multicast, the task that must run as long as the node.
    pub task: Option<MulticastDiscovery>,
}

/// Creates the discovery for the configuration. In mode `none` it finds no nodes. `secret` is the value of
/// the variable `SECRET_VARIABLE`, if it is set.
pub fn create(
    config: &Config,
    secret: Option<&[u8]>,
    environment: &Environment,
    metrics: &Metrics,
) -> Result<Found, DiscoveryError> {
    let Config { discovery, listen, .. } = config;
    let discovery: Arc<dyn Discovery> = match discovery.mode {
        DiscoveryMode::None => Arc::new(FixedDiscovery::none()),
        DiscoveryMode::Static => Arc::new(FixedDiscovery::parse(&discovery.fixed)?),
        DiscoveryMode::Dns => Arc::new(DnsDiscovery::new(
            Resolver::system(),
            &discovery.dns.service,
            &discovery.dns.port_name,
            listen.peer.port(),
        )),
        DiscoveryMode::Multicast => {
            let settings = &discovery.multicast;
            let secret =
                Secret::load(&settings.secret_file, secret).map_err(MulticastError::from)?;
            let options = MulticastOptions {
                group: settings.group,
                interface: settings.interface,
                ttl: settings.ttl,
                store: config.node.store_name.clone(),
                peer_address: config.advertised_peer(),
                secret,
            };
            let (clock, nonce) = (environment.clock.clone(), environment.new_id.clone());
            let counted = metrics.discovery().clone();
            let joined = MulticastDiscovery::join(options, clock, nonce, counted)?;
            return Ok(Found { discovery: Arc::new(joined.clone()), task: Some(joined) });
        }
    };
    Ok(Found { discovery, task: None })
}
