//! The objects of a store's read replicas. Their pods are those of the voters, with other labels and settings.

use std::time::Duration;

use k8s_openapi::api::apps::v1::{
    StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy, StatefulSetUpdateStrategy,
};
use k8s_openapi::api::core::v1::{EnvVar, Service};
use kube::ResourceExt;
use reckon_crds::{ReadReplicas, pods};

use super::{Error, Inputs, Names, digest, node_yaml, pod, services, stateful_set};

/// The objects of the read replicas.
#[derive(Debug, Clone, PartialEq)]
pub struct ReplicaObjects {
    pub service: Service,
    pub set: StatefulSet,
}

impl ReplicaObjects {
    /// `inputs` has the number of pods, and the claim template of their `StatefulSet`.
    pub fn build(inputs: Inputs<'_>, wanted: &ReadReplicas) -> Result<Self, Error> {
        let mut store = inputs.store.clone();
        store.spec.resources = wanted.resources.clone().unwrap_or(store.spec.resources);
        store.spec.scheduling = wanted.scheduling.clone().unwrap_or(store.spec.scheduling);
        // They make no backups, and the claim of these may be mountable on one machine only.
        let inputs = Inputs { store: &store, lacks_backup_claim: true, ..inputs };
        let name = store.name_any();
        let configuration = digest(node_yaml(&store)?.as_bytes());
        let mut set =
            stateful_set::stateful_set(inputs, &configuration, &pods::read_replica_labels(&name));
        set.metadata.name = Some(Names::read_replicas(&name));
        let spec = set.spec.get_or_insert_default();
        // No quorum depends on the order in which they are replaced.
        spec.update_strategy = Some(StatefulSetUpdateStrategy {
            type_: Some("RollingUpdate".to_owned()),
            rolling_update: None,
        });
        // A volume without a pod would keep erased keys.
        let when_scaled = if store.spec.hibernate { "Retain" } else { "Delete" };
        spec.persistent_volume_claim_retention_policy =
            Some(StatefulSetPersistentVolumeClaimRetentionPolicy {
                when_deleted: Some("Delete".to_owned()),
                when_scaled: Some(when_scaled.to_owned()),
            });
        let cluster_id = store.status.as_ref().and_then(|status| status.cluster_id.clone());
        let settings = [
            ("RECKON_FORMATION_MODE", Some("replica".to_owned())),
            ("RECKON_FORMATION_CLUSTER_ID", cluster_id),
            (
                "RECKON_REPLICA_LAG_MS_MAX",
                Some(Duration::from(wanted.max_lag).as_millis().to_string()),
            ),
        ];
        let node = pod::node_mut(spec.template.spec.get_or_insert_default());
        node.env.get_or_insert_default().extend(settings.into_iter().filter_map(
            |(name, value)| {
                Some(EnvVar { name: name.to_owned(), value: Some(value?), value_from: None })
            },
        ));
        Ok(Self { service: services::read_replicas(&store), set })
    }
}
