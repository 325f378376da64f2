//! The network of a cluster: a bridge on this machine, a network namespace for each node, and one for the gateway.
//! This machine reaches the addresses of Services through the gateway. Packets to addresses of the cluster never leave
//! the machine.

use std::{fs, net::Ipv4Addr, path::Path};

use anyhow::{Context, Result, bail};
use serde_json::Value;

use super::journal::{Change, Journal};
use crate::command::run;

/// The metric of the `unreachable` routes for pods and Services. All other routes of the cluster take precedence over
/// them.
const UNREACHABLE_METRIC: &str = "4096";

/// The nftables table that blocks the outgoing packets of a node.
const BLOCK_TABLE: &str = "reckon_mute";

/// The maximum number of nodes: a node is numbered by one letter in its name and one digit in its addresses.
pub const NODES_MAX: usize = 9;

/// The maximum number of clusters on one machine.
pub const CLUSTERS_MAX: usize = 4;

/// The names and addresses of a cluster. They depend only on the index of the cluster on this machine.
#[derive(Clone, Copy, Debug)]
pub struct Network {
    index: u8,
}

impl Network {
    /// The network of the cluster with this index, from 0. Panics unless it is below [`CLUSTERS_MAX`].
    #[must_use]
    pub fn at(index: usize) -> Self {
        assert!(index < CLUSTERS_MAX, "a machine has at most {CLUSTERS_MAX} clusters");
        Self { index: u8::try_from(index).expect("below CLUSTERS_MAX") }
    }

    /// The address of this machine on the bridge. The control plane listens only there.
    #[must_use]
    pub fn host(self) -> Ipv4Addr {
        self.on_bridge(1)
    }

    /// The address of the gateway. Its kube-proxy translates Service addresses for this machine, so that the packet
    /// filter of the machine is not changed.
    #[must_use]
    pub fn gateway(self) -> Ipv4Addr {
        self.on_bridge(10)
    }

    /// The name of the gateway's network namespace.
    #[must_use]
    pub fn gateway_namespace(self) -> String {
        namespace(&self.gateway_name())
    }

    /// The addresses of pods. Each node has a /24 of this range.
    #[must_use]
    pub fn pods(self) -> String {
        format!("10.{}.0.0/16", 244 + self.index)
    }

    /// The addresses of Services.
    #[must_use]
    pub fn services(self) -> String {
        format!("10.{}.0.0/16", 96 + self.index)
    }

    /// The address of the DNS Service.
    #[must_use]
    pub fn dns(self) -> Ipv4Addr {
        Ipv4Addr::new(10, 96 + self.index, 0, 10)
    }

    /// The networks of `count` nodes. Fails unless `count` is between 1 and [`NODES_MAX`].
    pub fn nodes(self, count: usize) -> Result<Vec<NodeNetwork>> {
        if count == 0 || count > NODES_MAX {
            bail!("the cluster has {count} nodes, must have 1 to {NODES_MAX}");
        }
        let node = |index: u8| NodeNetwork {
            name: format!("node-{}{}", char::from(b'a' + index), self.index),
            address: self.on_bridge(11 + index),
            pods: format!("10.{}.{}.0/24", 244 + self.index, 1 + index),
        };
        Ok((0..).take(count).map(node).collect())
    }

    fn gateway_name(self) -> String {
        format!("gateway{}", self.index)
    }

    fn on_bridge(self, last: u8) -> Ipv4Addr {
        Ipv4Addr::new(172, 30, self.index, last)
    }

    /// All address ranges of the cluster.
    fn ranges(self) -> [String; 3] {
        [format!("{}/24", self.on_bridge(0)), self.pods(), self.services()]
    }
}

/// The name and addresses of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeNetwork {
    /// `node-a0`, `node-b0` and so on. The digit is the index of the cluster, so the name is unique on this machine.
    pub name: String,
    /// The address on the bridge.
    pub address: Ipv4Addr,
    /// The addresses of the node's pods, a part of [`Network::pods`].
    pub pods: String,
}

impl NodeNetwork {
    /// The name of the node's network namespace.
    #[must_use]
    pub fn namespace(&self) -> String {
        namespace(&self.name)
    }

    /// Disconnects the node from the network.
    pub fn disconnect(&self) -> Result<()> {
        run("ip", &["link", "set", &port(&self.name), "down"]).map(drop)
    }

    /// Connects the node to the network again.
    pub fn reconnect(&self) -> Result<()> {
        run("ip", &["link", "set", &port(&self.name), "up"]).map(drop)
    }

    /// Blocks all outgoing packets of the node and its pods. They still receive packets.
    pub fn block_outgoing(&self) -> Result<()> {
        // Packets of pods pass the hook `forward`, packets of the node itself pass the hook `output`.
        let hook = |chain: &str| {
            format!(
                "chain {chain} {{ type filter hook {chain} priority 0; oifname \"eth0\" drop; }}"
            )
        };
        let rules =
            format!("table inet {BLOCK_TABLE} {{ {}; {}; }}", hook("forward"), hook("output"));
        self.change_packet_filter(&rules)
    }

    /// Drops the packets among these addresses that pass this node, until [`Self::unblock_outgoing`].
    pub fn block_addresses(&self, addresses: &[String]) -> Result<()> {
        let set = addresses.join(", ");
        self.change_packet_filter(&format!(
            "table inet {BLOCK_TABLE} {{ chain forward {{ type filter hook forward priority 0; \
             ip saddr {{ {set} }} ip daddr {{ {set} }} drop; }}; }}"
        ))
    }

    /// Allows outgoing packets again.
    pub fn unblock_outgoing(&self) -> Result<()> {
        self.change_packet_filter(&format!("delete table inet {BLOCK_TABLE}"))
    }

    /// Changes the packet filter in the network namespace of the node. The rules disappear with the namespace.
    fn change_packet_filter(&self, rules: &str) -> Result<()> {
        let namespace = format!("--net=/run/netns/{}", self.namespace());
        run("nsenter", &[&namespace, "nft", rules]).map(drop)
    }
}

/// The bridge that connects the nodes and this machine.
fn bridge(network: Network) -> String {
    format!("reckon{}", network.index)
}

fn namespace(name: &str) -> String {
    format!("reckon-{name}")
}

/// The interface on the bridge that is connected to a namespace. Its name has at most 15 bytes, the limit of the
/// kernel.
fn port(name: &str) -> String {
    format!("rk-{name}")
}

/// Returns a reason if this machine already uses addresses of the first `clusters` clusters.
pub fn conflict(clusters: usize) -> Result<Option<String>> {
    let routes: Value = serde_json::from_str(&run("ip", &["-json", "-4", "route", "show"])?)?;
    for route in routes.as_array().into_iter().flatten() {
        let Some(destination) = route["dst"].as_str() else { continue };
        for ours in (0..clusters).flat_map(|index| Network::at(index).ranges()) {
            if overlap(destination, &ours) {
                return Ok(Some(format!("this machine already has a route to {destination}")));
            }
        }
    }
    Ok(None)
}

/// Creates the bridge, the namespaces and the routes for `nodes`.
pub fn create(journal: &Journal, network: Network, nodes: &[NodeNetwork]) -> Result<()> {
    let (bridge, services) = (bridge(network), network.services());
    let (host, gateway) = (network.host().to_string(), network.gateway().to_string());
    for destination in [&services, &network.pods()] {
        let change = Change::UnreachableRoute { destination: destination.into() };
        journal.make(&change, || {
            ip(&["route", "add", "unreachable", destination, "metric", UNREACHABLE_METRIC])
        })?;
    }
    journal.make(&Change::Link { name: bridge.clone() }, || {
        ip(&["link", "add", &bridge, "type", "bridge"])
    })?;
    // With the default forward delay, the bridge would drop the packets of each new node for 15 s.
    ip(&["link", "set", &bridge, "type", "bridge", "forward_delay", "0"])?;
    ip(&["address", "add", &format!("{host}/24"), "dev", &bridge])?;
    ip(&["link", "set", &bridge, "up"])?;

    connect_namespace(journal, network, &network.gateway_name(), network.gateway())?;
    for node in nodes {
        connect_namespace(journal, network, &node.name, node.address)?;
    }
    for from in nodes {
        for to in nodes.iter().filter(|to| *to != from) {
            let via = to.address.to_string();
            ip(&["-netns", &from.namespace(), "route", "add", &to.pods, "via", &via])?;
        }
    }
    for node in nodes {
        let via = node.address.to_string();
        ip(&["-netns", &network.gateway_namespace(), "route", "add", &node.pods, "via", &via])?;
        ip(&["route", "add", &node.pods, "via", &via, "src", &host])?;
    }
    ip(&["route", "add", &services, "via", &gateway, "src", &host])
}

/// Creates a network namespace that forwards packets, and connects it to the bridge as `eth0`.
fn connect_namespace(
    journal: &Journal,
    network: Network,
    name: &str,
    address: Ipv4Addr,
) -> Result<()> {
    let (namespace, port) = (namespace(name), port(name));
    journal.make(&Change::Namespace { name: namespace.clone() }, || {
        ip(&["netns", "add", &namespace])
    })?;
    journal.make(&Change::Link { name: port.clone() }, || {
        ip(&["link", "add", &port, "type", "veth", "peer", "name", "eth0", "netns", &namespace])
    })?;
    ip(&["link", "set", &port, "master", &bridge(network), "up"])?;
    for command in [
        &["link", "set", "lo", "up"][..],
        &["address", "add", &format!("{address}/24"), "dev", "eth0"],
        &["link", "set", "eth0", "up"],
        &["route", "add", "default", "via", &network.host().to_string()],
    ] {
        ip(&[&["-netns", namespace.as_str()][..], command].concat())?;
    }
    // The gateway forwards packets through the interface on which they arrive. With ICMP redirects the senders would
    // bypass it.
    let settings = "echo 1 > /proc/sys/net/ipv4/ip_forward
         echo 0 > /proc/sys/net/ipv4/conf/all/send_redirects
         echo 0 > /proc/sys/net/ipv4/conf/eth0/send_redirects";
    run("nsenter", &[&format!("--net=/run/netns/{namespace}"), "sh", "-ec", settings]).map(drop)
}

/// Raises a kernel setting to `minimum` if it is lower.
pub fn raise_setting(journal: &Journal, setting: &str, minimum: u64) -> Result<()> {
    let path = Path::new("/proc/sys").join(setting);
    let before = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    if before.trim().parse::<u64>()? >= minimum {
        return Ok(());
    }
    journal.make(&Change::Setting { path: path.clone(), restore: before }, || {
        Ok(fs::write(&path, minimum.to_string())?)
    })
}

fn ip(arguments: &[&str]) -> Result<()> {
    run("ip", arguments).map(drop)
}

/// Whether two IPv4 prefixes overlap. The default route overlaps with none, because all other routes take precedence
/// over it.
fn overlap(one: &str, other: &str) -> bool {
    let (Some((one, one_length)), Some((other, other_length))) = (prefix(one), prefix(other))
    else {
        return false;
    };
    let length = one_length.min(other_length);
    length > 0 && (one ^ other).leading_zeros() >= length
}

fn prefix(text: &str) -> Option<(u32, u32)> {
    let (address, length) = text.split_once('/').unwrap_or((text, "32"));
    Some((address.parse::<Ipv4Addr>().ok()?.to_bits(), length.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_overlap_when_one_contains_the_other() {
        for (one, other, expected) in [
            ("10.244.0.0/16", "10.244.3.0/24", true),
            ("10.0.0.0/8", "10.96.0.0/16", true),
            ("10.97.0.0/16", "10.96.0.0/16", false),
            ("172.30.0.9", "172.30.0.0/24", true),
            ("default", "10.96.0.0/16", false),
            ("0.0.0.0/0", "10.96.0.0/16", false),
        ] {
            assert_eq!(overlap(one, other), expected, "{one} {other}");
            assert_eq!(overlap(other, one), expected, "{other} {one}");
        }
    }

    #[test]
    fn interface_names_fit_the_kernel_limit() {
        let network = Network::at(CLUSTERS_MAX - 1);
        for node in network.nodes(NODES_MAX).unwrap() {
            assert!(port(&node.name).len() <= 15);
        }
        assert!(port(&network.gateway_name()).len() <= 15);
    }

    #[test]
    fn clusters_share_no_addresses() {
        let ranges: Vec<_> = (0..CLUSTERS_MAX).flat_map(|it| Network::at(it).ranges()).collect();
        for range in &ranges {
            assert_eq!(ranges.iter().filter(|other| overlap(range, other)).count(), 1, "{range}");
        }
    }
}
