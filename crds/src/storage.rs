//! The volumes of a store.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{PodMetadata, schema};

/// The default of `spec.storage.autoGrow.thresholdPercent`.
pub const THRESHOLD_PERCENT_DEFAULT: u8 = 80;

/// The default of `spec.storage.autoGrow.step`.
pub const GROWTH_STEP_DEFAULT: &str = "20%";

/// The volumes of a store's nodes: one per node, created by a storage class.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("quantity(self.size).isGreaterThan(quantity('0'))")
        .message("storage.size must be greater than zero"),
    validation = Rule::new("!has(self.autoGrow) || quantity(self.autoGrow.maxSize).compareTo(quantity(self.size)) >= 0")
        .message("storage.autoGrow.maxSize must be at least storage.size")
)]
pub struct Storage {
    /// The size of each node's volume. To grow, the storage class must allow volume expansion. A smaller size moves
    /// the members to new volumes, one after the other.
    #[schemars(schema_with = "schema::volume_size")]
    pub size: Quantity,

    /// The storage class of the volumes. Another class moves the members to new volumes, one after the other. Absent:
    /// new volumes get the cluster's default class, and no member moves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub storage_class_name: Option<String>,

    /// Additional labels and annotations for the volume claims, also for those that exist.
    #[serde(default, skip_serializing_if = "PodMetadata::is_empty")]
    pub claim_metadata: PodMetadata,

    /// What happens to volume claims that are no longer used, after the store is deleted or a node is removed.
    /// `Retain`: the claim is kept, and a new store with the same name uses it again. `Delete`: the claim is deleted
    /// after its pod.
    #[serde(default)]
    pub reclaim_policy: ReclaimPolicy,

    /// Grows the volumes automatically when they fill up. The grown size is shown in `status.storage`; `size` here does
    /// not change. Absent: the volumes keep the size in `size`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_grow: Option<AutoGrow>,
}

/// Automatic growth of a store's volumes. When one volume exceeds the threshold, all volumes grow by one step. The next
/// step follows at least 10 minutes after the last one is complete. Each growth in the last 24 hours doubles the next
/// step.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("self.step.endsWith('%') || quantity(self.step).isGreaterThan(quantity('0'))")
        .message("storage.autoGrow.step must be greater than zero: a percentage of the size such as 20%, or a quantity such as 10Gi")
)]
pub struct AutoGrow {
    /// The used share of a volume's file system, in percent, above which all volumes grow.
    #[serde(default = "threshold_percent_default")]
    #[schemars(range(min = 50, max = 95), extend("format" = "int32"))]
    pub threshold_percent: u8,

    /// How much the volumes grow in one step: a percentage of their size from `1%` to `100%`, or a quantity such as
    /// `10Gi`.
    #[serde(default = "growth_step_default")]
    #[schemars(schema_with = "schema::growth_step")]
    pub step: String,

    /// The largest size that volumes grow to automatically; at least `storage.size`.
    #[schemars(schema_with = "schema::volume_size")]
    pub max_size: Quantity,
}

fn threshold_percent_default() -> u8 {
    THRESHOLD_PERCENT_DEFAULT
}

fn growth_step_default() -> String {
    GROWTH_STEP_DEFAULT.to_owned()
}

/// What happens to a volume claim that is no longer used.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReclaimPolicy {
    /// The claim is kept. A new store with the same name uses it again.
    #[default]
    Retain,
    /// The claim is deleted after its pod.
    Delete,
}
