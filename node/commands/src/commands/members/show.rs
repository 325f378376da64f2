//! Prints the members of the store, with the replication state that the leader sees.

use reckon_api::v1;
use serde::Serialize;

use crate::failure::Failure;
use crate::output::Output;
use crate::output::words::{id_or_dash, role_name};

#[derive(Debug, Serialize)]
struct PrintedMembers<'a> {
    cluster_id: &'a str,
    term: u64,
    leader_id: u64,
    joint: bool,
    members: Vec<PrintedMember<'a>>,
}

#[derive(Debug, Serialize)]
struct PrintedMember<'a> {
    node_id: u64,
    name: &'a str,
    role: &'static str,
    client_address: &'a str,
    peer_address: &'a str,
    matched_index: Option<u64>,
    lag_bytes: Option<u64>,
    last_ack_age_ms: Option<u64>,
}

pub const fn member_role(member: &v1::Member) -> &'static str {
    if member.read_replica { "replica" } else { role_name(member.leader, member.voter) }
}

pub fn print_members(answer: &v1::MembersResponse, output: &mut Output) -> Result<(), Failure> {
    let membership = answer.membership.as_ref();
    let members = membership.map_or_default(|membership| membership.members.as_slice());
    let joint = membership.is_some_and(|membership| membership.joint);
    if output.is_json() {
        return output.json(&PrintedMembers {
            cluster_id: &answer.cluster_id,
            term: answer.term,
            leader_id: answer.leader_id,
            joint,
            members: members
                .iter()
                .map(|member| PrintedMember {
                    node_id: member.node_id,
                    name: &member.name,
                    role: member_role(member),
                    client_address: &member.client_address,
                    peer_address: &member.peer_address,
                    matched_index: member.matched_index,
                    lag_bytes: member.lag_bytes,
                    last_ack_age_ms: member.last_ack_age_ms,
                })
                .collect(),
        });
    }
    let rows = members.iter().map(|member| {
        vec![
            id_or_dash(member.node_id),
            text_or_dash(&member.name),
            member_role(member).to_owned(),
            text_or_dash(&member.client_address),
            member.matched_index.map_or_else(|| "-".to_owned(), |index| index.to_string()),
            member.lag_bytes.map_or_else(|| "-".to_owned(), |bytes| format!("{bytes} B")),
            member.last_ack_age_ms.map_or_else(|| "-".to_owned(), |age| format!("{age} ms")),
        ]
    });
    output.table(
        &["NODE", "NAME", "ROLE", "ADDRESS", "MATCHED", "LAG", "LAST ACK"],
        &["NODE", "MATCHED", "LAG", "LAST ACK"],
        rows,
    )?;
    if joint {
        output
            .line("A membership change is in progress: the old and the new members are shown.")?;
    }
    Ok(())
}

fn text_or_dash(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { text.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    #[test]
    fn members_are_shown_in_a_table() {
        let member = |node_id, voter, leader, lag_bytes| v1::Member {
            node_id,
            voter,
            leader,
            name: format!("orders-{}", node_id - 1),
            client_address: format!("orders-{}:7430", node_id - 1),
            lag_bytes,
            ..Default::default()
        };
        let answer = v1::MembersResponse {
            membership: Some(v1::Membership {
                members: vec![member(1, true, true, None), member(2, false, false, Some(4096))],
                joint: true,
                ..Default::default()
            }),
            leader_id: 1,
            ..Default::default()
        };
        let (mut output, written) = Output::to_memory(Format::Text);
        print_members(&answer, &mut output).unwrap();
        assert_eq!(
            written.text(),
            "NODE  NAME      ROLE     ADDRESS        MATCHED     LAG  LAST ACK\n   \
             1  orders-0  leader   orders-0:7430        -       -         -\n   \
             2  orders-1  learner  orders-1:7430        -  4096 B         -\n\
             A membership change is in progress: the old and the new members are shown.\n"
        );
    }
}
