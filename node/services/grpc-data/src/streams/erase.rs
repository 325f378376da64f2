//! `Erase`: erases a key, and waits until the erasure has reached the backup locations.

use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::FeatureLevel;
use reckon_engine::engine::keys::{KeyLookUp as _, Keys, RuleTarget};
use reckon_member::keys::status::{LocationProblem, check_location, is_versioned};
use reckon_member::keys::{self, reports};
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_requests::admission::read_state;
use reckon_requests::leading::{Leading, until};
use reckon_requests::{leader_handlers, wire};
use reckon_retention::uncovered::{Search, Wanted};
use tokio::time::Instant;
use tonic::Status;

use super::StreamsService;

leader_handlers! {
    StreamsService, since FeatureLevel::DATA, |this, leading, request|;
    erase(EraseRequest) -> EraseResponse => erase_here(this, leading, request).await;
}

async fn erase_here(
    service: &StreamsService,
    leading: Leading,
    request: v1::EraseRequest,
) -> Result<v1::EraseResponse, Status> {
    leading.require_level(FeatureLevel::DATA)?;
    let Leading { member, deadline, .. } = leading;
    let (node, rules) = (service.admission.node(), member.reader().keys());
    let name = wire::key_to_erase(&request, &rules)?;
    let asked = name.clone();
    let known = read_state(&member, deadline, move |reader| {
        Ok((reader.key_named(&asked)?.is_some(), reader.stream(&asked)?.summary().is_some()))
    });
    let (is_key, is_stream) = known.await?;
    if !is_key && !is_stream {
        return Err(wire::key_not_found(&name));
    }
    let outcome = until(deadline, keys::erase(node, &member, name.clone())).await?;
    // The rest of the time is for the answer, which must say that the key is erased.
    let halfway = || Instant::now() + deadline.saturating_duration_since(Instant::now()) / 2;
    let (versioned_locations, other_locations) =
        wait_for_locations(node, &member, !outcome.changed, halfway()).await?;
    let search = Search::new(&member, &service.archiver, Wanted::Readable, halfway());
    let streams = streams_of(&name, &rules);
    let uncovered = if is_stream || streams.len() > 1 {
        search.run(streams).await
    } else {
        // The rules of the key were removed, so any stream may have used it.
        let place = v1::DataPlace::FurtherStreams.into();
        vec![v1::UncoveredData { place, stream_id: String::new(), unexamined: true }]
    };
    let is_readable = uncovered.iter().any(|data| !data.unexamined);
    let names_stream = matches!(request.target, Some(v1::erase_request::Target::StreamId(_)));
    Ok(v1::EraseResponse {
        key: outcome.keys.first().map(wire::encryption_key),
        readable_events: (names_stream && (is_readable || uncovered.is_empty()))
            .then_some(is_readable),
        uncovered,
        examined: true,
        changed: outcome.changed,
        backup_locations: other_locations.len() as u32,
        versioned_locations,
        restored: member.reader().restored_us() > 0 || node.store().origin().is_some(),
    })
}

/// Waits until all backup locations have the erasures so far. Returns the versioned locations, and the others. With
/// `again`, earlier updates do not count.
async fn wait_for_locations(
    node: &Node,
    member: &Member,
    mut again: bool,
    give_up: Instant,
) -> Result<(Vec<String>, Vec<String>), Status> {
    let keys = member.reader().keys();
    loop {
        let reports =
            reports::collect_for_locations(node, member, &keys, std::mem::take(&mut again)).await;
        let first = keys.locations().iter().find_map(|url| {
            Some((url, check_location(url, &reports, keys.erasure_revision()).err()?))
        });
        let Some((url, problem)) = first else {
            return Ok(keys
                .locations()
                .iter()
                .cloned()
                .partition(|url| is_versioned(url, &reports)));
        };
        if !matches!(problem, LocationProblem::Pending(_)) || Instant::now() >= give_up {
            let message = format!(
                "the key is erased in the store, but may remain at the backup location {url}: {problem}; \
                 if its backups were deleted, use `reckon key forget-location`"
            );
            return Err(Reason::ErasureIncomplete.status(message, [("url", url)]));
        }
        tokio::time::sleep(limits::ERASURE_POLL_INTERVAL).await;
    }
}

/// The streams that may use a key, or may have used it before another rule took precedence.
fn streams_of(name: &str, rules: &Keys) -> Vec<RuleTarget> {
    let shared = rules
        .rules()
        .filter(|rule| rule.key.as_deref() == Some(name))
        .map(|rule| rule.target.clone());
    [RuleTarget::Stream(name.to_owned())].into_iter().chain(shared).collect()
}
