//! The objects of a store's read replicas. Their pods are those of the voters, with other labels and settings.

use std::time::Duration;

use k8s_openapi::api::apps::v1::{StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use reckon_crds::pods;

use super::data::set_variable;
use super::{Error, Inputs, Names, digest, node_yaml, revision, services, settings, stateful_set};

pub(super) const LAG_VARIABLE: &str = "RECKON_REPLICA_LAG_MS_MAX";

/// The objects of the read replicas.
#[derive(Debug, Clone, PartialEq)]
pub struct ReplicaObjects {
    pub service: Service,
    pub set: StatefulSet,
}

impl ReplicaObjects {
    /// `inputs` has the number of pods, and the claim template of their `StatefulSet`.
    pub fn build(inputs: Inputs<'_>) -> Result<Self, Error> {
        let store = inputs.store;
        let mut set = build_set(inputs)?;
        set.metadata.name = Some(Names::read_replicas(&store.name_any()));
        let spec = set.spec.get_or_insert_default();
        // A volume without a pod would keep erased keys.
        let when_scaled = if store.spec.hibernate { "Retain" } else { "Delete" };
        spec.persistent_volume_claim_retention_policy =
            Some(StatefulSetPersistentVolumeClaimRetentionPolicy {
                when_deleted: Some("Delete".to_owned()),
                when_scaled: Some(when_scaled.to_owned()),
            });
        let template = &mut spec.template;
        revision::add(template, inputs, |it| Ok(build_set(it)?.spec.unwrap_or_default().template))?;
        settings::embed(template, &node_yaml(store)?, inputs.fallback_settings);
        let cluster_id = store.status.as_ref().and_then(|status| status.cluster_id.clone());
        if let (Some(pod), Some(cluster_id)) = (&mut template.spec, cluster_id) {
            set_variable(pod, "RECKON_FORMATION_CLUSTER_ID", cluster_id);
        }
        Ok(Self { service: services::read_replicas(store), set })
    }
}

fn build_set(inputs: Inputs<'_>) -> Result<StatefulSet, Error> {
    let mut store = inputs.store.clone();
    let wanted = inputs.store.spec.read_replicas.as_ref();
    if let Some(wanted) = wanted {
        store.spec.resources = wanted.resources.clone().unwrap_or(store.spec.resources);
        store.spec.scheduling = wanted.scheduling.clone().unwrap_or(store.spec.scheduling);
    }
    // They make no backups, and the claim of these may be mountable on one machine only.
    let inputs = Inputs { store: &store, lacks_backup_claim: true, ..inputs };
    let configuration = digest(node_yaml(&store)?.as_bytes());
    let own = pods::read_replica_labels(&store.name_any());
    let mut set = stateful_set::stateful_set(inputs, &configuration, &own);
    let pod = set.spec.get_or_insert_default().template.spec.get_or_insert_default();
    set_variable(pod, "RECKON_FORMATION_MODE", "replica".to_owned());
    if let Some(wanted) = wanted {
        set_variable(pod, LAG_VARIABLE, Duration::from(wanted.max_lag).as_millis().to_string());
    }
    Ok(set)
}
