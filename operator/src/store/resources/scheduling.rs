//! On which machines the pods of a store or a sink may run.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, PodAffinityTerm, PodSpec, TopologySpreadConstraint, WeightedPodAffinityTerm,
};
use reckon_crds::{AntiAffinity, Scheduling};

use super::selector;

const HOSTNAME: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";

type Labels = BTreeMap<String, String>;

/// A pod with only the fields for the scheduler. `own`: the labels of the pods that it is kept apart from.
pub fn pod(scheduling: &Scheduling, own: &Labels) -> PodSpec {
    PodSpec {
        affinity: Some(affinity(scheduling, own)),
        topology_spread_constraints: Some(spread_constraints(scheduling, own))
            .filter(|list| !list.is_empty()),
        priority_class_name: scheduling.priority_class_name.clone(),
        node_selector: Some(scheduling.node_selector.clone()).filter(|map| !map.is_empty()),
        tolerations: Some(scheduling.tolerations.clone()).filter(|list| !list.is_empty()),
        ..PodSpec::default()
    }
}

/// The spread constraints of the specification; by default pods are spread evenly over zones.
fn spread_constraints(scheduling: &Scheduling, own: &Labels) -> Vec<TopologySpreadConstraint> {
    let selector = selector(own.clone());
    match &scheduling.topology_spread_constraints {
        None => vec![TopologySpreadConstraint {
            max_skew: 1,
            topology_key: ZONE.to_owned(),
            when_unsatisfiable: "ScheduleAnyway".to_owned(),
            label_selector: Some(selector),
            ..TopologySpreadConstraint::default()
        }],
        Some(asked) => asked
            .iter()
            .cloned()
            .map(|mut constraint| {
                constraint.label_selector.get_or_insert_with(|| selector.clone());
                constraint
            })
            .collect(),
    }
}

/// The affinity of the specification, with the rule that keeps the pods on different machines.
fn affinity(scheduling: &Scheduling, own: &Labels) -> Affinity {
    let mut affinity = scheduling.affinity.clone().unwrap_or_default();
    let term = PodAffinityTerm {
        label_selector: Some(selector(own.clone())),
        topology_key: HOSTNAME.to_owned(),
        ..PodAffinityTerm::default()
    };
    match scheduling.anti_affinity {
        AntiAffinity::Required => {
            let apart = affinity.pod_anti_affinity.get_or_insert_default();
            let required = &mut apart.required_during_scheduling_ignored_during_execution;
            required.get_or_insert_default().push(term);
        }
        AntiAffinity::Preferred if scheduling.affinity.is_none() => {
            let apart = affinity.pod_anti_affinity.get_or_insert_default();
            apart.preferred_during_scheduling_ignored_during_execution =
                Some(vec![WeightedPodAffinityTerm { weight: 100, pod_affinity_term: term }]);
        }
        AntiAffinity::Preferred => {}
    }
    affinity
}
