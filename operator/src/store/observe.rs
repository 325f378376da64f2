//! The first step of a reconcile: reads Kubernetes and the nodes live, and returns plain data.
//!
//! This module decides nothing. The answer of a node counts only if it reports the UID of the current pod. A node also
//! reports its epoch (the generation of the store's history, which a recovery from a lost quorum increments), and
//! whether it is fenced (excluded from Raft).

mod archive;
mod members;
mod moves;
mod obstacles;
mod read_replicas;
mod refusals;
mod retention;
mod secrets;
mod views;
mod volumes;

use std::net::IpAddr;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::future::join_all;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, ListParams, ObjectList, ObjectMeta};
use kube::{Client, ResourceExt};
use members::{
    ask_for_consistency, ask_for_fenced_commits, ask_for_holdings, ask_for_membership, leader,
    report_majority,
};
use obstacles::Rollout;
use reckon_api::v1;
use reckon_crds::EventStore;
use reckon_crds::pods::{as_selector_text, member_labels};
use retention::ask_for_retention;
use views::{MissingForBackups, desired, node_view, pod_view, with_end_of_whole_log};

use crate::nodes::{Address, Credentials};
use crate::ownership;
use crate::requests;
use crate::store::context::Context;
use crate::store::plan::{Answers, NodeView, Observed, PodView, may_have_lost_quorum};
use crate::store::resources::{ClaimTemplate, LABEL_STORE, revision, settings};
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
    pub secrets: secrets::Secrets,
    /// The current pods of an earlier operator, each as the metadata that gives it its revision.
    pub inherited_pods: Vec<ObjectMeta>,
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
pub fn observe<'a>(
    context: &'a Context,
    namespace: &'a str,
    name: &'a str,
) -> BoxFuture<'a, Result<Option<Observation>, Error>> {
    Box::pin(async move {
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
        let fallback_settings = settings::fallback(&store, set.as_ref(), &pods.items);
        let access = security::credentials(&store, authority.as_ref());
        let mut addresses: Vec<Address> =
            pods.iter().filter_map(|pod| address(pod, namespace, access.clone())).collect();
        let (answers, replicas) = tokio::join!(
            join_all(addresses.iter().map(|address| context.nodes.status(address))),
            Box::pin(read_replicas::observe(context, &store, &replica_pods, &claims.items, access)),
        );
        let mut replicas = replicas?;
        let security =
            security::Seen::new(authority, &pods.items, &claims.items, &addresses, &answers)
                .with_read_replicas(&replica_pods, &replicas.addresses, &replicas.answers);
        let Answers { nodes, membership, checked, retention } =
            Box::pin(ask_members(context, &store, &addresses, &answers)).await;
        let node =
            |uid: &str| nodes[addresses.iter().position(|address| address.uid == uid)?].clone();
        let mut pod_views: Vec<PodView> = pods
            .iter()
            .filter_map(|pod| pod_view(&store, name, set.as_ref(), pod, node(&pod.uid()?)))
            .collect();
        pod_views.sort_by_key(|pod| pod.ordinal);
        addresses.extend(replicas.addresses);
        let voters =
            Rollout { store: &store, set: set.as_ref(), pods: &pods.items, addresses: &addresses };
        let readers = Rollout { set: replicas.set.as_ref(), pods: &replica_pods, ..voters };
        Box::pin(obstacles::add(context, voters, &mut pod_views)).await?;
        Box::pin(obstacles::add(context, readers, &mut replicas.view.pods)).await?;
        let inherited_pods = [voters, readers].into_iter().flat_map(find_inherited_pods).collect();
        let claim_views = volumes::claims(client, &store, &pod_views, &claims.items).await;
        let secrets = secrets::observe(client, &store, set.as_ref()).await?;
        let missing = MissingForBackups {
            secret: secrets.missing_for_backups.clone(),
            claim: missing_backup_claim(client, &store).await?,
        };
        let mut observed = Observed {
            now: Timestamp::now(),
            desired: desired(&store, &context.pods.node_image, missing),
            status: store.status.clone().unwrap_or_default(),
            set: refusals::view_with_refusal(client, set.as_ref(), &pod_views).await,
            pods: pod_views,
            claims: claim_views,
            read_replicas: replicas.view,
            membership,
            checked,
            retention,
            archive,
            job: context.jobs.of(&store.uid().unwrap_or_default()),
            upgraded_first: None,
        };
        Box::pin(moves::add_halts(context, set.as_ref(), &addresses, &mut observed)).await;
        Ok(Some(Observation {
            store,
            observed,
            addresses,
            claims: claims.items,
            claim_template: set.as_ref().and_then(ClaimTemplate::of_set),
            replica_claim_template: replicas.set.as_ref().and_then(ClaimTemplate::of_set),
            set_generation: set.as_ref().and_then(|set| set.metadata.generation),
            secrets,
            inherited_pods,
            fallback_settings,
            security,
            definitions: None,
        }))
    })
}

/// Makes the calls that follow from the status of the nodes.
async fn ask_members(
    context: &Context,
    store: &EventStore,
    addresses: &[Address],
    answers: &[Option<v1::StatusResponse>],
) -> Answers {
    let status = store.status.clone().unwrap_or_default();
    let cluster_id = status.cluster_id.as_deref();
    let (membership, checked, leader_has_commits, retention) = tokio::join!(
        ask_for_membership(context, cluster_id, addresses, answers),
        ask_for_consistency(context, cluster_id, addresses, answers),
        ask_for_fenced_commits(context, cluster_id, addresses, answers),
        ask_for_retention(context, store, addresses, answers),
    );
    let nodes = answers
        .iter()
        .zip(leader_has_commits)
        .map(|(answer, leader_has_commits)| {
            answer.as_ref().map(|answer| NodeView { leader_has_commits, ..node_view(answer) })
        })
        .collect();
    // The planner's rules run here because the next requests depend on whether the store has a valid leader.
    let mut valid =
        Answers { nodes, membership, checked, retention }.discard_superseded(cluster_id);
    report_majority(context, addresses, answers, valid.membership.is_some()).await;
    if valid.membership.is_none() && may_have_lost_quorum(&status, Timestamp::now()) {
        let holdings = ask_for_holdings(context, cluster_id, addresses, answers).await;
        for (node, whole) in valid.nodes.iter_mut().zip(holdings) {
            if let Some(whole) = whole {
                *node = node.take().map(|view| with_end_of_whole_log(view, whole));
            }
        }
    }
    valid
}

fn find_inherited_pods(rollout: Rollout<'_>) -> impl Iterator<Item = ObjectMeta> {
    rollout.pods.iter().filter_map(move |pod| {
        let annotations = revision::missing_annotations(pod, rollout.set?, rollout.store)?;
        let ObjectMeta { name, uid, .. } = pod.metadata.clone();
        Some(ObjectMeta { name, uid, annotations: Some(annotations), ..ObjectMeta::default() })
    })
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
