//! The first step of a reconcile: reads Kubernetes and the nodes live, and returns plain data.
//!
//! This module decides nothing. The answer of a node counts only if it reports the UID of the current pod. A node also
//! reports its epoch (the generation of the store's history, which a recovery from a lost quorum increments), and
//! whether it is fenced (excluded from Raft).

mod archive;
mod read_replicas;
mod refusals;
mod retention;
mod views;
mod volumes;

use std::net::IpAddr;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, ListParams, ObjectList};
use kube::{Client, ResourceExt};
use reckon_api::v1;
use reckon_crds::pods::{as_selector_text, member_labels};
use reckon_crds::{Consistency, EventStore};
use retention::ask_for_retention;
use views::{
    MissingForBackups, claim_template, desired, membership_of_store, membership_seen, node_view,
    pod_view, with_end_of_whole_log,
};

use crate::nodes::{Address, Credentials};
use crate::ownership;
use crate::requests;
use crate::store::context::Context;
use crate::store::plan::{
    Answers, Checked, Membership, NodeView, Observed, PodView, may_have_lost_quorum,
};
use crate::store::resources::{ClaimTemplate, LABEL_STORE, revision, voter_settings};
use crate::store::{definitions, security};

pub use crate::requests::{Error, REQUEST_TIMEOUT, bounded};
pub(super) use retention::milliseconds;

/// The observation of a store: the planner's input, and the objects that the other steps need.
#[derive(Debug)]
pub struct Observation {
    pub store: EventStore,
    pub observed: Observed,
    /// The addresses of the running pods.
    pub addresses: Vec<Address>,
    /// The volume claims of the store.
    pub claims: Vec<PersistentVolumeClaim>,
    /// The claim template of the `StatefulSet` that exists.
    pub claim_template: Option<ClaimTemplate>,
    /// The same for the read replicas.
    pub replica_claim_template: Option<ClaimTemplate>,
    /// The generation of the `StatefulSet` that exists.
    pub set_generation: Option<i64>,
    /// The UID of the Secret with the backup credentials; if the Secret was deleted, its last UID.
    pub credentials: Option<String>,
    /// The configuration file for new voters, while a node fails with the specified one.
    pub fallback_settings: Option<String>,
    pub(crate) security: security::Seen,
    /// The plan for encryption rules, schemas and links, once it is made.
    pub(crate) definitions: Option<definitions::Plan>,
}

impl Observation {
    /// The address of a pod.
    pub fn address(&self, pod: &str) -> Option<&Address> {
        self.addresses.iter().find(|address| address.pod == pod)
    }
}

/// Observes a store; `None` if it does not exist.
pub async fn observe(
    context: &Context,
    namespace: &str,
    name: &str,
) -> Result<Option<Observation>, Error> {
    let client = &context.client;
    let stores: Api<EventStore> = Api::namespaced(client.clone(), namespace);
    let Some(store) = bounded(stores.get_opt(name)).await? else {
        return Ok(None);
    };
    let ((set, mut pods, claims), authority) = tokio::try_join!(
        read_objects(client, namespace, name),
        security::read_authority(client, &store),
    )?;
    let replica_pods = read_replicas::take_pods(name, &mut pods.items);
    // A `StatefulSet` that does not belong to the store is ignored. A deletion does not wait for its pods either.
    let is_own = |set: &StatefulSet| ownership::is_own(&set.metadata, &store);
    if ownership::is_deleted(&store) && set.as_ref().is_some_and(|set| !is_own(set)) {
        pods.items.clear();
    }
    let set = set.filter(is_own);
    let archive = Box::pin(archive::observe(client, &store, &pods.items)).await?;
    let fallback_settings = voter_settings::fallback(&store, set.as_ref(), &pods.items);
    let access = security::credentials(&store, authority.as_ref());
    let mut addresses: Vec<Address> =
        pods.iter().filter_map(|pod| address(pod, namespace, access.clone())).collect();
    let (answers, replicas) = tokio::join!(
        join_all(addresses.iter().map(|address| context.nodes.status(address))),
        Box::pin(read_replicas::observe(context, &store, &replica_pods, &claims.items, access)),
    );
    let replicas = replicas?;
    let security = security::Seen::new(authority, &pods.items, &claims.items, &addresses, &answers)
        .with_read_replicas(&replica_pods, &replicas.addresses, &replicas.answers);
    let cluster_id = store.status.as_ref().and_then(|status| status.cluster_id.clone());
    let (membership, checked, leader_has_commits, retention) = tokio::join!(
        ask_for_membership(context, cluster_id.as_deref(), &addresses, &answers),
        ask_for_consistency(context, cluster_id.as_deref(), &addresses, &answers),
        ask_for_fenced_commits(context, cluster_id.as_deref(), &addresses, &answers),
        ask_for_retention(context, &store, &addresses, &answers),
    );

    let nodes = answers
        .iter()
        .zip(leader_has_commits)
        .map(|(answer, leader_has_commits)| {
            answer.as_ref().map(|answer| NodeView { leader_has_commits, ..node_view(answer) })
        })
        .collect();
    // The planner's rules run here because the next requests depend on whether the store has a valid leader.
    let received = Answers { nodes, membership, checked, retention };
    let Answers { nodes, membership, checked, retention } =
        received.discard_superseded(cluster_id.as_deref());
    report_majority(context, &addresses, &answers, membership.is_some()).await;
    let status = store.status.clone().unwrap_or_default();
    let leaderless = membership.is_none() && may_have_lost_quorum(&status, Timestamp::now());
    let holdings = if leaderless {
        ask_for_holdings(context, cluster_id.as_deref(), &addresses, &answers).await
    } else {
        vec![None; answers.len()]
    };

    let node = |uid: &str| {
        let position = addresses.iter().position(|address| address.uid == uid)?;
        let view = nodes[position].clone()?;
        Some(match holdings[position] {
            Some(whole) => with_end_of_whole_log(view, whole),
            None => view,
        })
    };
    let mut pods: Vec<PodView> = pods
        .iter()
        .filter_map(|pod| pod_view(&store, name, set.as_ref(), pod, node(&pod.uid()?)))
        .collect();
    pods.sort_by_key(|pod| pod.ordinal);
    let claim_views = volumes::claims(client, &store, &pods, &claims.items).await;
    let (credentials, secret) = credentials(client, &store, set.as_ref()).await?;
    let missing = MissingForBackups { secret, claim: missing_backup_claim(client, &store).await? };
    let observed = Observed {
        now: Timestamp::now(),
        desired: desired(&store, &context.pods.node_image, missing),
        status,
        set: refusals::view_with_refusal(client, set.as_ref(), &pods).await,
        pods,
        claims: claim_views,
        read_replicas: replicas.view,
        membership,
        checked,
        retention,
        archive,
        job: context.jobs.of(&store.uid().unwrap_or_default()),
        upgraded_first: None,
    };
    addresses.extend(replicas.addresses);
    Ok(Some(Observation {
        store,
        observed,
        addresses,
        claims: claims.items,
        claim_template: set.as_ref().and_then(claim_template),
        replica_claim_template: replicas.claim_template,
        set_generation: set.as_ref().and_then(|set| set.metadata.generation),
        credentials,
        fallback_settings,
        security,
        definitions: None,
    }))
}

/// The `StatefulSet` of the voters, and the pods and claims of all members.
async fn read_objects(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<(Option<StatefulSet>, ObjectList<Pod>, ObjectList<PersistentVolumeClaim>), Error> {
    let sets: Api<StatefulSet> = Api::namespaced(client.clone(), namespace);
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), namespace);
    let pod_list = ListParams::default().labels(&as_selector_text(&member_labels(name)));
    let claim_list = ListParams::default().labels(&format!("{LABEL_STORE}={name}"));
    tokio::try_join!(
        bounded(sets.get_opt(name)),
        bounded(pods.list(&pod_list)),
        bounded(claims.list(&claim_list)),
    )
}

/// The UID of the Secret with the backup credentials, and the name of the Secret if it does not exist. In that case
/// running pods are not replaced: they would lose their credentials.
async fn credentials(
    client: &Client,
    store: &EventStore,
    set: Option<&StatefulSet>,
) -> Result<(Option<String>, Option<String>), Error> {
    let wanted = store.spec.backup.as_ref().and_then(|backup| backup.credentials.as_ref());
    let Some(name) = wanted else { return Ok((None, None)) };
    let namespace = store.namespace().unwrap_or_default();
    Ok(match requests::metadata::<Secret>(client, &namespace, name).await? {
        Some(secret) => (secret.uid, None),
        None => (set.and_then(revision::credentials), Some(name.clone())),
    })
}

/// The name of the claim for backups, if pods cannot mount it. Kubernetes would not start a pod with this claim.
async fn missing_backup_claim(
    client: &Client,
    store: &EventStore,
) -> Result<Option<String>, Error> {
    let wanted = store.spec.backup.as_ref().and_then(|backup| backup.volume.as_ref());
    let Some(name) = wanted else { return Ok(None) };
    let namespace = store.namespace().unwrap_or_default();
    let found = requests::metadata::<PersistentVolumeClaim>(client, &namespace, name).await?;
    let is_usable = found.is_some_and(|claim| claim.deletion_timestamp.is_none());
    Ok((!is_usable).then(|| name.clone()))
}

/// Tells stalled nodes whether a leader has confirmed its quorum. They stay ready only if none has. Without a leader, ready
/// nodes are told too, because they are about to stall. The next reconcile repeats the report.
async fn report_majority(
    context: &Context,
    addresses: &[Address],
    answers: &[Option<v1::StatusResponse>],
    serves: bool,
) {
    join_all(addresses.iter().zip(answers).map(|(address, answer)| async move {
        if answer.as_ref().is_some_and(|it| it.stall.is_some() || (!serves && it.ready))
            && let Err(error) = context.nodes.report_majority(address, serves).await
        {
            tracing::debug!(pod = address.pod, %error, "the majority was not reported");
        }
    }))
    .await;
}

/// Asks the leader for the result of its last consistency checks. `None` if its version has no such checks.
async fn ask_for_consistency(
    context: &Context,
    cluster_id: Option<&str>,
    addresses: &[Address],
    answers: &[Option<v1::StatusResponse>],
) -> Option<Checked> {
    let (address, _) = leader(cluster_id?, addresses, answers)?;
    let report = context.nodes.consistency(address).await.ok()?;
    let result = match report.result() {
        v1::ConsistencyResult::Unknown => return None,
        v1::ConsistencyResult::Healthy => Consistency::Healthy,
        v1::ConsistencyResult::Degraded => Consistency::Degraded,
        v1::ConsistencyResult::NoQuorum => Consistency::NoQuorum,
        v1::ConsistencyResult::SplitBrain => Consistency::SplitBrain,
    };
    let problems = report.checks.iter().filter(|check| check.status() == report.result());
    let problems: Vec<&str> = problems.map(|check| check.message.as_str()).collect();
    let logs = report.checks.iter().filter_map(|check| match &check.data {
        Some(v1::check::Data::Log(log)) => Some(log),
        _ => None,
    });
    let diverged = logs.flat_map(|log| {
        let minority = log.divergences.iter().filter(|divergence| divergence.minority);
        minority.map(|divergence| divergence.node_id).chain(log.regressed.iter().copied())
    });
    let diverged = diverged.collect();
    Some(Checked { result, message: problems.join("; "), diverged })
}

/// Asks the leader, for each fenced node, whether the leader's log has the last entry that the node committed.
async fn ask_for_fenced_commits(
    context: &Context,
    cluster_id: Option<&str>,
    addresses: &[Address],
    answers: &[Option<v1::StatusResponse>],
) -> Vec<Option<bool>> {
    let leader = cluster_id.and_then(|cluster_id| leader(cluster_id, addresses, answers));
    join_all(answers.iter().map(|answer| async move {
        let (leader, _) = leader?;
        let fenced =
            answer.as_ref().filter(|answer| Some(answer.cluster_id.as_str()) == cluster_id)?;
        let fence = fenced.fence.as_ref()?;
        let request = v1::HoldsRequest {
            cluster_id: fenced.cluster_id.clone(),
            log_term: fence.last_group_term,
            log_index: fence.last_group_index,
            digest: fence.last_group_digest.clone(),
        };
        context.nodes.holds(leader, request).await.ok()
    }))
    .await
}

/// Asks each member what the store would contain if it continued with this member. Fenced members report this in their
/// status.
async fn ask_for_holdings(
    context: &Context,
    cluster_id: Option<&str>,
    addresses: &[Address],
    answers: &[Option<v1::StatusResponse>],
) -> Vec<Option<v1::HoldingsResponse>> {
    join_all(addresses.iter().zip(answers).map(|(address, answer)| async move {
        let answer = answer.as_ref()?;
        let member = answer.node_id != 0 && Some(answer.cluster_id.as_str()) == cluster_id;
        if !member || answer.fence.is_some() {
            return None;
        }
        context.nodes.holdings(address).await.ok()
    }))
    .await
}

/// The nodes of this store that answered and are not fenced.
fn nodes_of_store<'a>(
    cluster_id: &'a str,
    addresses: &'a [Address],
    answers: &'a [Option<v1::StatusResponse>],
) -> impl Iterator<Item = (&'a Address, &'a v1::StatusResponse)> {
    addresses.iter().zip(answers).filter_map(move |(address, answer)| {
        let answer = answer.as_ref()?;
        let is_member = answer.node_id != 0 && answer.cluster_id == cluster_id;
        (is_member && answer.fence.is_none()).then_some((address, answer))
    })
}

/// The leader. If several nodes claim to lead, the newest epoch and membership decide before the term: a node that
/// leads by a replaced membership may have any term.
fn leader<'a>(
    cluster_id: &'a str,
    addresses: &'a [Address],
    answers: &'a [Option<v1::StatusResponse>],
) -> Option<(&'a Address, &'a v1::StatusResponse)> {
    nodes_of_store(cluster_id, addresses, answers)
        .filter(|(_, answer)| answer.role() == v1::Role::Leader)
        .max_by_key(|(_, answer)| (answer.epoch, membership_seen(answer), answer.term))
}

/// Asks the leader for the membership; without a known leader, all nodes of this store at once.
async fn ask_for_membership(
    context: &Context,
    cluster_id: Option<&str>,
    addresses: &[Address],
    answers: &[Option<v1::StatusResponse>],
) -> Option<Membership> {
    let cluster_id = cluster_id?;
    if let Some((address, _)) = leader(cluster_id, addresses, answers)
        && let Ok(members) = context.nodes.members(address).await
    {
        return membership_of_store(cluster_id, members);
    }
    let mut asked: FuturesUnordered<_> = nodes_of_store(cluster_id, addresses, answers)
        .map(|(address, _)| context.nodes.members(address))
        .collect();
    while let Some(answer) = asked.next().await {
        if let Some(membership) =
            answer.ok().and_then(|members| membership_of_store(cluster_id, members))
        {
            return Some(membership);
        }
    }
    None
}

/// The address of a pod, if the pod is running.
pub(crate) fn address(
    pod: &Pod,
    namespace: &str,
    credentials: Option<Arc<Credentials>>,
) -> Option<Address> {
    let status = pod.status.as_ref()?;
    let ip: IpAddr = status.pod_ip.as_deref()?.parse().ok()?;
    (status.phase.as_deref() == Some("Running")).then_some(Address {
        namespace: namespace.to_owned(),
        pod: pod.name_any(),
        uid: pod.uid()?,
        ip,
        credentials,
    })
}

/// Whether Kubernetes reports a pod as ready.
pub(crate) fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
    conditions.is_some_and(|conditions| {
        conditions.iter().any(|one| one.type_ == "Ready" && one.status == "True")
    })
}
