//! Words for numbers, durations and values of the protocol.

use reckon_api::v1;
pub use reckon_import::count;

use crate::output;

/// Names the subscription or the link that holds events back.
pub fn describe_holder(name: &str) -> String {
    let (kind, name) =
        name.strip_prefix("$link:").map_or(("subscription", name), |link| ("link", link));
    format!("{kind} {}", output::escape_control(name))
}

/// Formats a duration in its largest exact unit; `None` for 0.
pub fn duration(milliseconds: u64) -> Option<String> {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];
    let exact = units.into_iter().find(|(_, unit)| milliseconds.is_multiple_of(*unit));
    exact.filter(|_| milliseconds > 0).map(|(name, unit)| format!("{}{name}", milliseconds / unit))
}

pub const fn enforcement_name(enforcement: v1::Enforcement) -> &'static str {
    match enforcement {
        v1::Enforcement::Unspecified | v1::Enforcement::None => "none",
        v1::Enforcement::Warn => "warn",
        v1::Enforcement::Reject => "reject",
    }
}

pub const fn role(role: v1::Role) -> &'static str {
    match role {
        v1::Role::Unspecified => "none",
        v1::Role::Learner => "learner",
        v1::Role::Follower => "follower",
        v1::Role::Candidate => "candidate",
        v1::Role::Leader => "leader",
    }
}

/// Formats a node id. Ids start at 1; 0 means none.
pub fn id_or_dash(id: u64) -> String {
    if id == 0 { "-".to_owned() } else { id.to_string() }
}

/// The role of a member in the membership.
pub const fn role_name(leads: bool, votes: bool) -> &'static str {
    match (leads, votes) {
        (true, _) => "leader",
        (false, true) => "voter",
        (false, false) => "learner",
    }
}
