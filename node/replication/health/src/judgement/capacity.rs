//! Finds members that cannot accept appends because their disk or memory is full. If the leader is full, the store
//! refuses appends, and is not healthy.
//!
//! Older programs do not report this in their status. They are judged by other fields: the leader lists the followers
//! that are full, and reports the free space of its own disk.

use std::collections::BTreeSet;

use reckon_api::v1::{Role, StatusResponse};
use reckon_base::limits;

/// Free disk space in bytes below which a leader refuses appends, whatever its settings are. Used for leaders that do
/// not report whether they are full.
const UNREPORTED_DISK_RESERVE: u64 = 2 * (limits::LOG_FILE_BYTES_MIN + limits::DISK_MARGIN_BYTES);

/// Whether the status is from a leader whose program is too old to report whether it is full. Then the checker has to
/// request its byte counts.
pub fn omits_append_room(status: &StatusResponse) -> bool {
    status.append_room.is_none() && status.role() == Role::Leader
}

/// A message for each member that cannot accept appends. Without numbers, so that the message stays the same from check
/// to check.
pub(super) fn describe_full_members(answered: &[&StatusResponse]) -> Vec<String> {
    let mut messages = Vec::new();
    let mut described = BTreeSet::new();
    for status in answered {
        let (node_id, is_leader) = (status.node_id, status.role() == Role::Leader);
        let full = match &status.append_room {
            Some(room) => room.full.as_str(),
            None if is_leader && disk_is_full(status) => "its disk is full",
            None => "",
        };
        if !full.is_empty() {
            described.insert(node_id);
            let what = if is_leader { "refuses appends" } else { "cannot accept appends" };
            messages.push(format!("member {node_id} {what}: {full}"));
        }
    }
    for leader in answered.iter().filter(|status| status.role() == Role::Leader) {
        let followers = leader.append_room.iter().flat_map(|room| &room.full_followers);
        for node_id in followers.filter(|node_id| !described.contains(node_id)) {
            messages.push(format!("member {node_id} cannot accept appends"));
        }
    }
    messages
}

/// Whether the leader has no room for appends.
pub(super) fn refuses_appends(answered: &[&StatusResponse]) -> bool {
    let leaders = answered.iter().filter(|status| status.role() == Role::Leader);
    leaders.filter_map(|leader| leader.append_room.as_ref()).any(|room| !room.full.is_empty())
}

fn disk_is_full(status: &StatusResponse) -> bool {
    let available = status.bytes.get("disk_available");
    available.is_some_and(|available| *available < UNREPORTED_DISK_RESERVE)
}
