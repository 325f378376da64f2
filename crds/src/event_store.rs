//! The resource `EventStore`. All defaults and validation rules are in the schema.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Affinity, Toleration, TopologySpreadConstraint};
use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::access::{ImagePullSecret, ServiceAccountMetadata, TrustedCertificates};
use crate::archive::ArchiveSpec;
use crate::backup::{BackupSpec, RestoreFrom};
use crate::definitions::{EncryptionSpec, LinkSpec, SchemaSpec};
use crate::monitoring::MonitoringSpec;
use crate::read_replicas::ReadReplicas;
use crate::remediation::RemediationSpec;
use crate::retention::RetentionSpec;
use crate::schema;
use crate::security::{AccessSpec, TlsSpec};
use crate::standby::StandbySpec;
use crate::status::EventStoreStatus;
use crate::storage::Storage;

/// The longest name of an `EventStore`. A `StatefulSet` labels its pods with its own name and a hash of 11 characters,
/// and a label value has at most 63.
pub const NAME_LENGTH_MAX: usize = 52;

/// The default of `spec.replicas`.
pub const REPLICAS_DEFAULT: i32 = 3;

/// A removed `restoreFrom` may return only as the revert of its removal. The status has another type, so each field that
/// selects the point is compared. With variables for both, the API server could not bound the cost of the rule.
fn restore_returns_unchanged() -> String {
    let (now, was) = ("self.spec.restoreFrom", "oldSelf.status.initialisation.restoreFrom");
    let is_equal = ["clusterID", "backupID", "position", "time"].map(|field| {
        format!("(has({now}.{field}) ? has({was}.{field}) && {now}.{field} == {was}.{field} : !has({was}.{field}))")
    });
    format!(
        "!has({now}) || has(oldSelf.spec.restoreFrom) || (has(oldSelf.status) && has(oldSelf.status.initialisation) && \
         has({was}) && {now}.url == {was}.url && {})",
        is_equal.join(" && ")
    )
}

/// The store that the operator creates and maintains.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[cfg_attr(feature = "cel", kube(cel))]
#[kube(
    group = "reckon.dev",
    version = "v1alpha1",
    kind = "EventStore",
    plural = "eventstores",
    shortname = "evs",
    category = "reckon",
    namespaced,
    status = "EventStoreStatus",
    derive = "PartialEq",
    doc = "A replicated event store: an odd number of nodes that hold the same events in the same order.",
    annotation("helm.sh/resource-policy", "keep"),
    annotation("argocd.argoproj.io/sync-options", "Prune=false,Delete=false"),
    annotation("kustomize.toolkit.fluxcd.io/prune", "disabled"),
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "Members",
        type_ = "string",
        json_path = ".status.membersReady",
        description = "Ready voters and wanted voters"
    ),
    printcolumn(name = "Leader", type_ = "string", json_path = ".status.leader"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version"),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason",
        priority = "1"
    ),
    printcolumn(
        name = "Level",
        type_ = "integer",
        json_path = ".status.featureLevel",
        description = "The feature level of the store",
        priority = "1"
    ),
    printcolumn(
        name = "Level Status",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"FeatureLevelRaised\")].reason",
        description = "Whether the feature level is the newest that all members support, or why not",
        priority = "1"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(
        name = "State",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason",
        description = "The reason of Ready, such as Standby, Hibernated or NoQuorum"
    ),
    printcolumn(
        name = "Last Backup",
        type_ = "date",
        json_path = ".status.backup.lastSuccess.time",
        description = "The age of the newest backup"
    ),
    validation = Rule::new("size(self.metadata.name) <= 52")
        .message("metadata.name must have at most 52 characters: pods, Services and labels are named after it"),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')")
        .message("metadata.name must start with a letter and consist of lower-case letters, digits and '-': Services are named after it"),
    validation = Rule::new("!has(self.spec.readReplicas) || size(self.metadata.name) <= 47")
        .message("metadata.name must have at most 47 characters with spec.readReplicas: their StatefulSet is <name>-read"),
    validation = Rule::new("!has(self.spec.restoreFrom) || !has(oldSelf.spec.restoreFrom) || self.spec.restoreFrom == oldSelf.spec.restoreFrom")
        .message("spec.restoreFrom is immutable: only a new store can be restored"),
    validation = Rule::new("has(self.spec.restoreFrom) || !has(oldSelf.spec.restoreFrom) || (has(oldSelf.status) && has(oldSelf.status.clusterID))")
        .message("spec.restoreFrom can be removed only when the store exists: delete this EventStore to give up its restore"),
    validation = Rule::new(restore_returns_unchanged())
        .message("spec.restoreFrom cannot be added: only a new store can be restored"),
    validation = Rule::new("!has(self.spec.standby) || (has(self.spec.restoreFrom) && !has(self.spec.restoreFrom.position) && !has(self.spec.restoreFrom.time) && !has(self.spec.restoreFrom.backupID))")
        .message("spec.standby needs spec.restoreFrom without position, time and backupID: a standby follows the newest point"),
    validation = Rule::new("!has(self.spec.standby) || has(oldSelf.spec.standby)")
        .message("spec.standby cannot be added: create a new EventStore with empty volumes"),
    validation = Rule::new("!has(oldSelf.spec.standby) || (has(oldSelf.status) && has(oldSelf.status.clusterID)) || (has(self.spec.standby) && (self.spec.standby.promote || !oldSelf.spec.standby.promote))")
        .message("spec.standby cannot be removed before its promotion is complete, and standby.promote cannot be taken back: delete the standby instead"),
    validation = Rule::new("!has(oldSelf.spec.encryption) || has(self.spec.encryption)")
        .message("spec.encryption cannot be removed: encrypted events need their master key"),
    validation = Rule::new("!has(oldSelf.spec.archive) || has(self.spec.archive) || (has(oldSelf.spec.archive.allowChange) && oldSelf.spec.archive.allowChange)")
        .message("spec.archive cannot be removed: its archives would become unreadable. To remove it anyway, first apply archive.allowChange: true"),
    validation = Rule::new("!has(oldSelf.spec.archive) || !has(self.spec.archive) || (has(self.spec.archive.allowChange) && self.spec.archive.allowChange) || (self.spec.archive.url == oldSelf.spec.archive.url && (!has(self.spec.archive.volume) || !has(oldSelf.spec.archive.volume) || self.spec.archive.volume == oldSelf.spec.archive.volume))")
        .message("archive.url and archive.volume cannot be changed: no archive is moved. Copy the objects to the new location, and set archive.allowChange: true"),
    validation = Rule::new("has(self.spec.archive) || !has(self.spec.retention) || self.spec.retention.rules.all(rule, !has(rule.archive) || !rule.archive)")
        .message("retention.rules[].archive needs spec.archive")
)]
// Kubernetes drops an empty field before any rule sees it. This rule is on `spec`, so that the status of an existing
// store can still be written.
#[x_kube(
    validation = Rule::new("!has(self.archive) || !has(self.retention) || self.retention.rules.all(rule, has(rule.archive) || (!has(rule.maxAge) && !has(rule.maxEvents)))")
        .message("with spec.archive, each retention rule with maxAge or maxEvents must have archive: true or false")
)]
#[serde(rename_all = "camelCase")]
pub struct EventStoreSpec {
    /// The number of voters; each is a pod with its own volume. 1 voter tolerates no failure, 3 tolerate one, 5 two and
    /// 7 three.
    #[serde(default = "replicas_default")]
    #[schemars(range(min = 1, max = 7))]
    #[x_kube(
        validation = Rule::new("self in [1, 3, 5, 7]")
            .message("replicas must be 1, 3, 5 or 7: an even number of voters tolerates no more failures than one voter less")
    )]
    pub replicas: i32,

    /// Further pods that serve reads, behind the Service `<name>-read`. They do not count for the quorum or for `Ready`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_replicas: Option<ReadReplicas>,

    /// The container image of the nodes. Absent: the image that belongs to the operator's version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub image: Option<String>,

    /// The volumes of the nodes.
    pub storage: Storage,

    /// CPU and memory of each node.
    #[serde(default = "Resources::default_for_node")]
    pub resources: Resources,

    /// Settings of the nodes, with the names and values of the node's configuration file. The operator overrides the
    /// settings that it controls: names, advertised addresses, formation, discovery and the data folder.
    #[serde(default, skip_serializing_if = "serde_json::Map::is_empty")]
    #[schemars(schema_with = "schema::free_form")]
    pub config: serde_json::Map<String, serde_json::Value>,

    /// The log level, and the export of spans and logs by OpenTelemetry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monitoring: Option<MonitoringSpec>,

    /// Additional labels and annotations for the pods.
    #[serde(default, skip_serializing_if = "PodMetadata::is_empty")]
    pub pod_metadata: PodMetadata,

    /// Secrets with credentials of image registries. The pods of the store's sinks use them too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[schemars(length(max = 16))]
    pub image_pull_secrets: Vec<ImagePullSecret>,

    /// Metadata for the `ServiceAccount` of the pods.
    #[serde(default, skip_serializing_if = "ServiceAccountMetadata::is_empty")]
    pub service_account: ServiceAccountMetadata,

    /// Certificates of private authorities that the pods trust in addition to the public ones, for example for an
    /// object store. The pods of the store's sinks trust them too, unless the sink has its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted_certificates: Option<TrustedCertificates>,

    /// TLS for clients and between members. Changes need no restart.
    #[serde(default, skip_serializing_if = "TlsSpec::is_empty")]
    pub tls: TlsSpec,

    /// Which callers may do what. Changes need no restart.
    #[serde(default, skip_serializing_if = "AccessSpec::is_empty")]
    pub access: AccessSpec,

    /// On which Kubernetes nodes the pods may run.
    #[serde(default)]
    pub scheduling: Scheduling,

    /// Which pods and addresses may connect to the nodes. Absent: the operator creates no `NetworkPolicy`, and only the
    /// cluster's own policies apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network_policy: Option<NetworkAccess>,

    /// The protocols of other stores that the nodes serve. A change restarts the pods one after the other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocols: Option<Protocols>,

    /// Additional metadata for the store's Services.
    #[serde(default, skip_serializing_if = "Services::is_empty")]
    pub services: Services,

    /// Scheduled backups of the store. Absent: no backups are made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupSpec>,

    /// The backup that a new store starts from; immutable. Once the store exists, it has no effect and may be removed.
    /// Absent: the store starts empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_from: Option<RestoreFrom>,

    /// Makes a new store follow the backups in `restoreFrom`, and serve no clients until it is promoted. It has no
    /// effect afterwards. Absent: the store is restored at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbySpec>,

    /// Which old events the store removes in the background. Absent: none, unless rules were set with `reckon
    /// retention`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<RetentionSpec>,

    /// Where the store archives events before it removes them. Absent: it cannot write or read archives.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveSpec>,

    /// The encryption of streams, which makes their data erasable. It cannot be removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<EncryptionSpec>,

    /// The schemas of event types. A schema that is removed here stays in the store, with its enforcement.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["eventType".into()]))]
    #[schemars(length(max = 256))]
    pub schemas: Vec<SchemaSpec>,

    /// Links, which derive streams from other streams. A link that is removed here is deleted; its stream stays.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[schemars(length(max = 256))]
    pub links: Vec<LinkSpec>,

    /// If true, the operator reports the status, and changes only the signing keys of tokens. It renews no certificates.
    #[serde(default)]
    pub paused: bool,

    /// If true, the store has no pods. Its volumes, configuration and identity are kept, but events cannot be read or
    /// appended.
    #[serde(default)]
    pub hibernate: bool,

    /// Restarts the pods one after the other whenever this text changes, for example to the current time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub restart: Option<String>,

    /// How the store is upgraded to a new version.
    #[serde(default)]
    pub updates: Updates,

    /// If true, the store cannot be deleted. The API server refuses the deletion if the chart's admission policy is
    /// installed. If the API server has accepted it, the operator keeps the store running.
    #[serde(default)]
    pub deletion_protection: bool,

    /// What the operator does when the store cannot recover by itself.
    #[serde(default)]
    pub remediation: RemediationSpec,
}

/// The protocols of other stores.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Protocols {
    /// If true, programs that are written for KurrentDB can use the store. Its Services also get the port 2113. Needs
    /// version 0.2.3.
    #[serde(default)]
    pub kurrentdb: bool,
}

impl EventStoreSpec {
    /// Whether the nodes serve the KurrentDB protocol.
    pub fn serves_kurrentdb(&self) -> bool {
        self.protocols.is_some_and(|protocols| protocols.kurrentdb)
    }
}

fn replicas_default() -> i32 {
    REPLICAS_DEFAULT
}

/// CPU and memory of a container.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Resources {
    /// The resources that Kubernetes reserves for the container.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::quantities")]
    pub requests: BTreeMap<String, Quantity>,

    /// The most resources that the container may use.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::quantities")]
    pub limits: BTreeMap<String, Quantity>,
}

impl Resources {
    /// The default requests of a node. They are enough for an idle node; a node under load needs more.
    pub fn default_for_node() -> Self {
        Self::with_requests("100m", "128Mi")
    }

    /// The name of [`Self::default_for_node`] in version 0.1.
    #[doc(hidden)]
    pub fn of_a_node() -> Self {
        Self::default_for_node()
    }

    /// Requests for CPU and memory, without limits.
    pub(crate) fn with_requests(cpu: &str, memory: &str) -> Self {
        let requests = [("cpu", cpu), ("memory", memory)];
        Self {
            requests: requests
                .into_iter()
                .map(|(name, amount)| (name.to_owned(), Quantity(amount.to_owned())))
                .collect(),
            limits: BTreeMap::new(),
        }
    }
}

/// Additional labels and annotations.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct PodMetadata {
    /// Labels. Labels that the operator sets have precedence.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,

    /// Annotations.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

impl PodMetadata {
    /// Whether there is no metadata.
    pub fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.annotations.is_empty()
    }
}

/// On which Kubernetes nodes the pods of a store or a sink may run.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Scheduling {
    /// Labels that a Kubernetes node must have, as in a pod.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_selector: BTreeMap<String, String>,

    /// Taints that the pods tolerate, as in a pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::tolerations")]
    pub tolerations: Vec<Toleration>,

    /// Affinity, as in a pod. It replaces `antiAffinity: Preferred`, and is added to `Required`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::affinity")]
    pub affinity: Option<Affinity>,

    /// Whether two of these pods may run on the same Kubernetes node. `Preferred`: only if there is no other node
    /// for them. `Required`: never; a pod without a node of its own stays pending.
    #[serde(default)]
    pub anti_affinity: AntiAffinity,

    /// How the pods are spread over the cluster, as in a pod. A constraint without `labelSelector` applies to these
    /// pods. Absent: evenly over zones if possible. An empty list: no constraints.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::topology_spread_constraints")]
    pub topology_spread_constraints: Option<Vec<TopologySpreadConstraint>>,

    /// The `PriorityClass` of the pods. It decides which pods are scheduled first when resources are short.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub priority_class_name: Option<String>,
}

/// Which pods and addresses may connect to the nodes of a store. The store's own nodes, its sinks and the operator
/// always may.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct NetworkAccess {
    /// Which clients may connect to the client port, as the `from` list of a `NetworkPolicy`. Absent: every pod in the
    /// namespace. An empty list: no clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::network_peers")]
    pub clients: Option<Vec<NetworkPolicyPeer>>,

    /// What may connect to the metrics port, as the `from` list of a `NetworkPolicy`. Absent: every address, because
    /// health probes come from addresses without labels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::network_peers")]
    pub metrics: Option<Vec<NetworkPolicyPeer>>,
}

/// Additional metadata for a store's Services.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Services {
    /// Annotations.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

impl Services {
    /// Whether there is no metadata.
    pub fn is_empty(&self) -> bool {
        self.annotations.is_empty()
    }
}

/// How a store is upgraded to a new version.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Updates {
    /// If true, the operator does not raise the feature level. Otherwise it raises the level at the end of an upgrade,
    /// when all members support the next one. Until then `spec.image` can go back to the previous version; afterwards
    /// older versions are refused.
    #[serde(default)]
    pub hold_feature_level: bool,
}

/// Whether two pods of a store may run on the same Kubernetes node.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AntiAffinity {
    /// Only if there is no other node for them.
    #[default]
    Preferred,
    /// Never. A pod without a node of its own stays pending.
    Required,
}
