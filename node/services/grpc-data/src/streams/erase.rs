//! `Erase`: erases a key, waits until the erasure has reached the backup locations, and fails if data of the key's streams
//! stays readable, or a bucket keeps the key.

use std::sync::Arc;

use futures::FutureExt as _;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::FeatureLevel;
use reckon_engine::engine::keys::{Key, KeyLookUp as _, Keys, RuleTarget};
use reckon_member::keys::origins::{self, OriginKey};
use reckon_member::keys::status::{LocationProblem, check_location, is_versioned};
use reckon_member::keys::{self, reports};
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_requests::admission::read_state;
use reckon_requests::leading::{Leading, until};
use reckon_requests::{leader_handlers, wire};
use reckon_retention::uncovered::{Search, Wanted};
use tokio::time::{Instant, timeout_at};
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
    if outcome.changed {
        service.erasure_searches.forget(&name);
    }
    let restored = member.reader().restored_us() > 0 || node.store().origin().is_some();
    let streams = streams_of(&name, &rules);
    // Without a rule for the key, any stream may have used it.
    let knows_streams = is_stream || streams.len() > 1;
    let uncovered = match (request.accept_uncovered, knows_streams) {
        (false, true) => {
            require_covered(service, &member, &name, streams, halfway()).await?;
            // These come last: a caller who accepts them must know that no other data is readable.
            if let Some(key) = outcome.keys.first().filter(|_| restored) {
                require_no_origin(node, &member, key, halfway()).await?;
            }
            if let Some(url) = versioned_locations.first() {
                return Err(kept_in_versions(&name, url, versioned_locations.len() - 1));
            }
            Vec::new()
        }
        (false, false) => return Err(unknown_streams(&name)),
        (true, true) => {
            Search::new(&member, &service.archiver, Wanted::Readable, halfway()).run(streams).await
        }
        (true, false) => {
            let place = v1::DataPlace::FurtherStreams.into();
            vec![v1::UncoveredData { place, stream_id: String::new(), unexamined: true }]
        }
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
        restored,
    })
}

/// Fails unless all data of these streams is examined by `give_up`, and none of it is readable.
async fn require_covered(
    service: &StreamsService,
    member: &Arc<Member>,
    key: &str,
    streams: Vec<RuleTarget>,
    give_up: Instant,
) -> Result<(), Status> {
    let member = Arc::clone(member);
    let archiver = service.archiver.clone();
    let node = service.admission.node().clone();
    let search = async move {
        let end = Instant::now() + limits::CONTINUED_SEARCH_TIMEOUT;
        let search = Search::new(&member, &archiver, Wanted::Readable, end).unbounded();
        tokio::select! {
            biased;
            () = node.wait_for_drain() => None,
            found = search.run(streams) => Some(found),
        }
    };
    let Some(found) = service.erasure_searches.wait(key, search.boxed(), give_up).await else {
        let message = "the key is erased, and the search for readable data of its streams continues; repeat the \
                       request for the result";
        return Err(Reason::ErasureIncomplete.status(message, [("key", key)]));
    };
    let (unexamined, readable): (Vec<_>, Vec<_>) = found.iter().partition(|data| data.unexamined);
    if let Some(first) = readable.first() {
        let message = format!(
            "the key is erased, but this data is still readable: {}; erase its other key, or delete it and the \
             backups that have it, and repeat the request; accept_uncovered leaves it",
            describe(&readable)
        );
        let values = [("key", key), ("stream", &first.stream_id)];
        return Err(Reason::DataUncovered.status(message, values));
    }
    if unexamined.is_empty() {
        return Ok(());
    }
    let message = format!(
        "the key is erased, but this data cannot be examined, and may be readable: {}; repeat the request when it can \
         be read, or set accept_uncovered",
        describe(&unexamined)
    );
    Err(Reason::ErasureIncomplete.status(message, [("key", key)]))
}

/// Fails if the backups from which this store was restored may have the key.
async fn require_no_origin(
    node: &Node,
    member: &Member,
    key: &Key,
    give_up: Instant,
) -> Result<(), Status> {
    let unexamined = |what: &str| {
        let message = format!(
            "the key is erased, but the backups of this store's origin cannot be examined{what}; repeat the request, \
             or use `reckon key forget-location` if these backups are deleted, with their old versions"
        );
        Reason::ErasureIncomplete.status(message, [("key", &key.name)])
    };
    let finding = timeout_at(give_up, origins::find_key(node, member, key)).await;
    let Some((url, found)) = finding.map_err(|_elapsed| unexamined(" in time"))? else {
        return Ok(());
    };
    Err(match found {
        Ok(OriginKey::Live { cluster_id }) => {
            let message = format!(
                "the key is erased, but the backups of the store {cluster_id} at {url} still have it; erase it in that \
                 store too, or delete its subfolders except archives/ if this store has replaced it; accept_uncovered \
                 leaves it"
            );
            Reason::DataUncovered.status(message, [("key", &key.name), ("cluster_id", &cluster_id)])
        }
        Ok(OriginKey::InOldVersions) => kept_in_versions(&key.name, &url, 0),
        Ok(OriginKey::FolderMissing { cluster_id }) => {
            unexamined(&format!(" at {url}: the folder {cluster_id} is missing"))
        }
        Err(error) => unexamined(&format!(" at {url}: {error}")),
    })
}

fn kept_in_versions(key: &str, url: &str, further: usize) -> Status {
    let further = if further == 0 { "" } else { " and at others in `reckon key status`" };
    let message = format!(
        "the key is erased, and no other data of its streams is readable, but old versions of objects may keep the key \
         at the backup location {url}{further}; delete these versions, let them expire, or replace and destroy the \
         master key. The store cannot check that, so confirm it with accept_uncovered. At Google and Azure, soft \
         deletion counts too, unless backup.soft_deletion is false"
    );
    Reason::DataUncovered.status(message, [("key", key), ("url", url)])
}

fn unknown_streams(key: &str) -> Status {
    let message = "the key is erased, but no rule names it, so its streams cannot be examined for readable data; add \
                   its rule again, or set accept_uncovered";
    Reason::DataUncovered.status(message, [("key", key)])
}

/// Names only the first places, because the size of a status is limited.
fn describe(places: &[&v1::UncoveredData]) -> String {
    const NAMED_MAX: usize = 3;
    let named = places.iter().take(NAMED_MAX).map(|data| {
        let place = match data.place() {
            v1::DataPlace::Events | v1::DataPlace::Unspecified => "events of",
            v1::DataPlace::Snapshots => "snapshots of",
            v1::DataPlace::Archives => "archives of",
            v1::DataPlace::Copies => "copies in",
            v1::DataPlace::FurtherStreams => "the streams from",
        };
        format!("{place} {:.100}", data.stream_id)
    });
    let further = (places.len() > NAMED_MAX).then(|| "and more".to_owned());
    named.chain(further).collect::<Vec<_>>().join(", ")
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
    let locations = keys.locations();
    loop {
        let reports =
            reports::collect_for_locations(node, member, &keys, std::mem::take(&mut again)).await;
        let first = locations.iter().find_map(|url| {
            Some((url, check_location(url, &reports, keys.erasure_revision()).err()?))
        });
        let Some((url, problem)) = first else {
            return Ok(locations.iter().cloned().partition(|url| is_versioned(url, &reports)));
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
