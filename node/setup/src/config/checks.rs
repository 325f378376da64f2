//! Checks of the merged configuration: each value against its limits in the JSON Schema, and values against
//! each other.

use std::net::SocketAddr;

use reckon_net::discovery::PeerAddress;
use serde_json::Value;
use uuid::Uuid;

use super::layers::{at, leaves};
use super::reference::{property, schema_tree};
use super::{Config, DiscoveryMode, FormationMode, Problem};
use crate::logging;

/// The number of nodes that can form a store. Only odd numbers: an even number survives no more failures than
/// the odd number below it.
const EXPECT_ALLOWED: &[u32] = &[1, 3, 5, 7];

/// The shortest election timeout must be at least this many heartbeat intervals.
const HEARTBEATS_PER_ELECTION_TIMEOUT_MIN: u64 = 3;

/// Returns all errors: first those of single values, in the order of the tree, then those between fields.
pub(super) fn check(config: &Config, tree: &Value, origins: &[(String, String)]) -> Vec<Problem> {
    let mut problems = Problems { found: Vec::new(), origins };
    check_limits(tree, &mut problems);
    check_addresses(config, &mut problems);
    check_formation(config, &mut problems);
    check_timing(config, &mut problems);
    check_memory(config, &mut problems);
    if let Err(error) = logging::filter(&config.logging.level) {
        problems.add("logging.level", error.to_string());
    }
    problems.found
}

/// Reduces defaults that contradict a value that was set.
pub(super) fn fit_defaults(config: &mut Config, origins: &[(String, String)]) {
    if !is_set(origins, SEAL_BYTES) {
        let most = config.limits.unsealed_bytes_max / 2;
        config.storage.seal_bytes = config.storage.seal_bytes.min(most);
    }
}

const SEAL_BYTES: &str = "storage.seal_bytes";
const UNSEALED_BYTES_MAX: &str = "limits.unsealed_bytes_max";

fn is_set(origins: &[(String, String)], field: &str) -> bool {
    origins.iter().any(|(path, _)| path == field)
}

struct Problems<'a> {
    found: Vec<Problem>,
    origins: &'a [(String, String)],
}

impl Problems<'_> {
    fn add(&mut self, field: &str, message: String) {
        let origin = self.origins.iter().find(|(path, _)| path == field);
        let origin = origin.map_or_default(|(_, origin)| origin.clone());
        self.found.push(Problem { field: field.to_owned(), origin, message });
    }
}

fn check_limits(tree: &Value, problems: &mut Problems<'_>) {
    let schema = schema_tree();
    for path in leaves(tree) {
        let (Some(value), Some(limits)) = (at(tree, &path), property(&schema, &path)) else {
            continue;
        };
        let (size, unit) = match value {
            Value::Number(number) => (number.as_u64(), ""),
            Value::String(text) => (Some(text.chars().count() as u64), " characters long"),
            _ => continue,
        };
        let Some(size) = size else { continue };
        let limit = |keys: [&str; 2]| keys.iter().find_map(|key| limits.get(*key)?.as_u64());
        if let Some(minimum) = limit(["minimum", "minLength"]).filter(|minimum| size < *minimum) {
            problems.add(&path, format!("is {size}{unit}, must be at least {minimum}"));
        }
        if let Some(maximum) = limit(["maximum", "maxLength"]).filter(|maximum| size > *maximum) {
            problems.add(&path, format!("is {size}{unit}, must be at most {maximum}"));
        }
    }
}

fn check_addresses(config: &Config, problems: &mut Problems<'_>) {
    let listen = &config.listen;
    let ports: [(&str, SocketAddr); 3] = [
        ("listen.client", listen.client),
        ("listen.peer", listen.peer),
        ("listen.http", listen.http),
    ];
    for (index, (field, address)) in ports.iter().enumerate() {
        for (other, taken) in &ports[..index] {
            let overlap = address.ip() == taken.ip()
                || address.ip().is_unspecified()
                || taken.ip().is_unspecified();
            if address.port() != 0 && address.port() == taken.port() && overlap {
                problems.add(field, format!("is {address}, but {other} uses the same port"));
            }
        }
    }
    let stated = [
        ("advertise.client", &config.advertise.client),
        ("advertise.peer", &config.advertise.peer),
        ("protocols.kurrentdb_address", &config.protocols.kurrentdb_address),
    ];
    for (field, address) in stated {
        if !address.is_empty()
            && let Err(error) = address.parse::<PeerAddress>()
        {
            problems.add(field, error.to_string());
        }
    }
}

fn check_formation(config: &Config, problems: &mut Problems<'_>) {
    let (formation, discovery) = (&config.formation, &config.discovery);
    if formation.mode == FormationMode::Expect && !EXPECT_ALLOWED.contains(&formation.expect) {
        let message =
            format!("is {}, must be 1, 3, 5 or 7 in formation.mode `expect`", formation.expect);
        problems.add("formation.expect", message);
    }
    if formation.mode != FormationMode::Operator && discovery.mode == DiscoveryMode::None {
        let mode = if formation.mode == FormationMode::Expect { "expect" } else { "replica" };
        let message =
            format!("is `none`, must be `dns`, `static` or `multicast` in formation.mode `{mode}`");
        problems.add("discovery.mode", message);
    }
    // A restored store may have any id.
    if let Some(id) = &formation.cluster_id
        && formation.mode != FormationMode::Replica
        && Uuid::try_parse(id).is_err()
    {
        problems.add("formation.cluster_id", format!("is `{id}`, must be a UUID"));
    }
    for address in &discovery.fixed {
        if let Err(error) = address.parse::<PeerAddress>() {
            problems.add("discovery.static", error.to_string());
        }
    }
    match discovery.mode {
        DiscoveryMode::Dns if discovery.dns.service.is_empty() => {
            let message = "is empty, must be set in discovery.mode `dns`".to_owned();
            problems.add("discovery.dns.service", message);
        }
        DiscoveryMode::Static if discovery.fixed.is_empty() => {
            let message = "is empty, must be set in discovery.mode `static`".to_owned();
            problems.add("discovery.static", message);
        }
        DiscoveryMode::Multicast if !discovery.multicast.group.ip().is_multicast() => {
            let group = discovery.multicast.group;
            let message = format!("is {group}, must be in the range 224.0.0.0 to 239.255.255.255");
            problems.add("discovery.multicast.group", message);
        }
        DiscoveryMode::Multicast if discovery.multicast.group.port() == 0 => {
            let message =
                "has port 0, must have the port that all nodes of the store use".to_owned();
            problems.add("discovery.multicast.group", message);
        }
        _ => {}
    }
}

fn check_timing(config: &Config, problems: &mut Problems<'_>) {
    let raft = &config.raft;
    let (min, max, beat) =
        (raft.election_timeout_ms_min, raft.election_timeout_ms_max, raft.heartbeat_ms);
    if max <= min {
        let message = format!("is {max}, must be more than raft.election_timeout_ms_min ({min})");
        problems.add("raft.election_timeout_ms_max", message);
    }
    if beat * HEARTBEATS_PER_ELECTION_TIMEOUT_MIN > min {
        let limit = min / HEARTBEATS_PER_ELECTION_TIMEOUT_MIN;
        let message = format!(
            "is {beat}, must be at most {limit}, a third of raft.election_timeout_ms_min ({min})"
        );
        problems.add("raft.heartbeat_ms", message);
    }
}

/// The leader starts to seal at `storage.seal_bytes`, and appends are refused at `limits.unsealed_bytes_max`.
/// If the second were smaller, refused appends would never be accepted again. The levels of memory pressure
/// have an order too.
fn check_memory(config: &Config, problems: &mut Problems<'_>) {
    let (unsealed, seal) = (config.limits.unsealed_bytes_max, config.storage.seal_bytes);
    if unsealed < seal && is_set(problems.origins, SEAL_BYTES) {
        let message = format!("is {unsealed}, must be at least {SEAL_BYTES} ({seal})");
        problems.add(UNSEALED_BYTES_MAX, message);
    }
    let health = &config.health;
    let (elevated, critical) = (health.memory_elevated_percent, health.memory_critical_percent);
    if critical <= elevated {
        let message =
            format!("is {critical}, must be more than health.memory_elevated_percent ({elevated})");
        problems.add("health.memory_critical_percent", message);
    }
}
