//! `Erase`: erases a key, and waits until the erasure has reached the backup locations.

use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::{FeatureLevel, ReadError, StateReader, StreamRead};
use reckon_member::keys::status::{LocationProblem, check_location};
use reckon_member::keys::{self, reports};
use reckon_member::node::Node;
use reckon_member::raft::Member;
use reckon_requests::admission::read_state;
use reckon_requests::leading::{Leading, until};
use reckon_requests::{leader_handlers, wire};
use tokio::time::Instant;
use tonic::Status;
use v1::streams_client::StreamsClient;

use super::StreamsService;

leader_handlers! {
    StreamsService, via StreamsClient::new, since FeatureLevel::DATA, |this, leading, request|;
    erase(EraseRequest) -> EraseResponse => erase_here(this.admission.node(), leading, request).await;
}

async fn erase_here(
    node: &Node,
    leading: Leading,
    request: v1::EraseRequest,
) -> Result<v1::EraseResponse, Status> {
    leading.require_level(FeatureLevel::DATA)?;
    let Leading { member, deadline, .. } = leading;
    let name = wire::key_to_erase(&request, &member.reader().keys())?;
    let outcome = until(deadline, keys::erase(node, &member, name.clone())).await?;
    // The rest of the time is for the answer, which must say that the key is erased.
    let now = Instant::now();
    let give_up = now + deadline.saturating_duration_since(now) / 2;
    let backup_locations = wait_for_locations(node, &member, give_up).await?;
    let readable_events = match request.target {
        Some(v1::erase_request::Target::StreamId(_)) => {
            has_readable_events(&member, &name, give_up).await
        }
        _ => None,
    };
    Ok(v1::EraseResponse {
        key: outcome.key.as_deref().map(wire::encryption_key),
        changed: outcome.changed,
        readable_events,
        backup_locations,
        restored: member.reader().restored_us() > 0 || node.store().origin().is_some(),
    })
}

/// Waits until all backup locations have the erasures so far. Returns the number of locations.
async fn wait_for_locations(node: &Node, member: &Member, give_up: Instant) -> Result<u32, Status> {
    let keys = member.reader().keys();
    loop {
        let reports = reports::collect_for_locations(node, member, &keys).await;
        let first = keys.locations().iter().find_map(|url| {
            Some((url, check_location(url, &reports, keys.erasure_revision()).err()?))
        });
        let Some((url, problem)) = first else { return Ok(keys.locations().len() as u32) };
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

/// `None`: the stream could not be read in time.
async fn has_readable_events(member: &Member, stream_id: &str, give_up: Instant) -> Option<bool> {
    let mut from = 0;
    while Instant::now() < give_up {
        let stream_id = stream_id.to_owned();
        let page =
            read_state(member, give_up, move |reader| examine_page(reader, &stream_id, from));
        match page.await.ok()? {
            (false, Some(next)) => from = next,
            (readable, _) => return Some(readable),
        }
    }
    None
}

/// Whether a page of a stream has an event that is not erased, and where the next page starts.
fn examine_page(
    reader: &StateReader,
    stream_id: &str,
    from: u64,
) -> Result<(bool, Option<u64>), ReadError> {
    let page = reader
        .without_decryption()
        .read_stream(&StreamRead { from, ..StreamRead::of(stream_id) })?;
    let keys = reader.keys();
    let is_live = |id| keys.by_id(id).is_some_and(|key| !key.is_erased());
    Ok((page.events.iter().any(|event| event.event().key_id.is_none_or(is_live)), page.next))
}
