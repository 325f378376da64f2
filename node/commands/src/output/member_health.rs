//! The health of one member.

use reckon_api::v1;
use serde::Serialize;

/// The health of a member, from a node's probes.
#[derive(Debug, Serialize)]
pub struct PrintedMemberHealth<'a> {
    node_id: u64,
    name: &'a str,
    peer_address: &'a str,
    voter: bool,
    state: &'static str,
    since_us: u64,
    failures: u32,
    probed_at_us: u64,
    latency_us: u64,
    error: &'a str,
}

impl<'a> From<&'a v1::MemberHealth> for PrintedMemberHealth<'a> {
    fn from(member: &'a v1::MemberHealth) -> Self {
        Self {
            node_id: member.node_id,
            name: &member.name,
            peer_address: &member.peer_address,
            voter: member.voter,
            state: state(member.state()),
            since_us: member.since_us,
            failures: member.failures,
            probed_at_us: member.probed_at_us,
            latency_us: member.latency_us,
            error: &member.error,
        }
    }
}

/// The name of a member's state, as it is printed.
pub const fn state(state: v1::HealthState) -> &'static str {
    match state {
        v1::HealthState::Unknown => "unknown",
        v1::HealthState::Healthy => "healthy",
        v1::HealthState::Suspect => "suspect",
        v1::HealthState::Failed => "failed",
    }
}
