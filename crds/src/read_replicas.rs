//! The read replicas of a store.

use kube::KubeSchema;
use kube::core::Duration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::event_store::{Resources, Scheduling};
use crate::status::MemberStatus;
use crate::{duration, schema};

/// Pods that have all events, serve reads and forward appends. They never vote.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ReadReplicas {
    /// The number of read replicas. The leader sends its whole log to each. The volume of a removed one is deleted.
    #[schemars(range(min = 0, max = 8))]
    pub count: i32,

    /// The longest time by which a read replica may be behind the leader, from 2 seconds to 12 hours. Beyond it, the pod
    /// is not ready and refuses requests for events.
    #[serde(default = "max_lag_default", deserialize_with = "duration::deserialize")]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::between("2s", "12h"))
            .message("readReplicas.maxLag must be from 2s to 12h, such as 30s or 5m")
    )]
    pub max_lag: Duration,

    /// CPU and memory of each read replica. Absent: as in `spec.resources`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,

    /// On which Kubernetes nodes the read replicas may run. Absent: as in `spec.scheduling`. They are spread apart from
    /// each other, not from the voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduling: Option<Scheduling>,
}

fn max_lag_default() -> Duration {
    std::time::Duration::from_secs(30).into()
}

/// The pods of the read replicas.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ReadReplicasStatus {
    /// The number of pods.
    pub replicas: i32,
    /// The number of pods that serve reads.
    pub ready_replicas: i32,
    /// The read replicas in the membership. Without a leader, the last known ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<MemberStatus>,
}
