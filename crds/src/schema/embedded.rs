//! Schemas of the Kubernetes types that the operator copies into pods and network policies.
//!
//! The complete generated schemas would make each definition ten times as long. These have the type of each field. The
//! API server checks the other rules when the operator applies the objects that contain them.

use schemars::{Schema, SchemaGenerator, json_schema};

/// A `meta/v1` label selector. The API server would drop a misspelt field, and an empty selector matches all objects. So
/// unknown fields are kept, and counted to refuse them.
fn label_selector() -> Schema {
    json_schema!({
        "type": "object",
        "x-kubernetes-preserve-unknown-fields": true,
        "properties": {
            "matchExpressions": requirements(&["In", "NotIn", "Exists", "DoesNotExist"]),
            "matchLabels": { "type": "object", "additionalProperties": { "type": "string" } },
        },
        "anyOf": [
            { "required": ["matchLabels"], "maxProperties": 1 },
            { "required": ["matchExpressions"], "maxProperties": 1 },
            { "required": ["matchLabels", "matchExpressions"], "maxProperties": 2 },
            { "maxProperties": 0 },
        ],
    })
}

/// A list of requirements for the labels of an object.
fn requirements(operators: &[&str]) -> Schema {
    list_of(&json_schema!({
        "type": "object",
        "required": ["key", "operator"],
        "properties": {
            "key": { "type": "string" },
            "operator": { "type": "string", "enum": operators },
            "values": texts(),
        },
    }))
}

/// A `core/v1` affinity.
pub fn affinity(_: &mut SchemaGenerator) -> Schema {
    let of_nodes = requirements(&["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"]);
    let node_term = json_schema!({
        "type": "object",
        "properties": { "matchExpressions": of_nodes, "matchFields": of_nodes },
    });
    let node_selector = json_schema!({
        "type": "object",
        "required": ["nodeSelectorTerms"],
        "properties": { "nodeSelectorTerms": list_of(&node_term) },
    });
    let pod_term = json_schema!({
        "type": "object",
        "required": ["topologyKey"],
        "properties": {
            "labelSelector": label_selector(),
            "matchLabelKeys": texts(),
            "mismatchLabelKeys": texts(),
            "namespaceSelector": label_selector(),
            "namespaces": texts(),
            "topologyKey": { "type": "string" },
        },
    });
    let of_pods = scheduling_rules(&list_of(&pod_term), "podAffinityTerm", &pod_term);
    json_schema!({
        "type": "object",
        "properties": {
            "nodeAffinity": scheduling_rules(&node_selector, "preference", &node_term),
            "podAffinity": of_pods,
            "podAntiAffinity": of_pods,
        },
    })
}

/// One kind of affinity: its required rules, and its preferred ones with their term in the field `term_name`.
fn scheduling_rules(required: &Schema, term_name: &str, term: &Schema) -> Schema {
    let weighted = json_schema!({
        "type": "object",
        "required": ["weight", term_name],
        "properties": {
            "weight": { "type": "integer", "format": "int32", "minimum": 1, "maximum": 100 },
            term_name: term,
        },
    });
    json_schema!({
        "type": "object",
        "properties": {
            "preferredDuringSchedulingIgnoredDuringExecution": list_of(&weighted),
            "requiredDuringSchedulingIgnoredDuringExecution": required,
        },
    })
}

fn list_of(item: &Schema) -> Schema {
    json_schema!({ "type": "array", "items": item })
}

fn texts() -> Schema {
    list_of(&json_schema!({ "type": "string" }))
}

/// A list of `core/v1` tolerations.
pub fn tolerations(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "items": {
            "type": "object",
            "properties": {
                "effect": {
                    "type": "string",
                    "enum": ["NoSchedule", "PreferNoSchedule", "NoExecute"],
                },
                "key": { "type": "string" },
                "operator": { "type": "string", "enum": ["Exists", "Equal", "Lt", "Gt"] },
                "tolerationSeconds": { "type": "integer", "format": "int64" },
                "value": { "type": "string" },
            },
        },
    })
}

/// A list of `core/v1` topology spread constraints.
pub fn topology_spread_constraints(_: &mut SchemaGenerator) -> Schema {
    let policy = json_schema!({ "type": "string", "enum": ["Honor", "Ignore"] });
    json_schema!({
        "type": "array",
        "items": {
            "type": "object",
            "required": ["maxSkew", "topologyKey", "whenUnsatisfiable"],
            "properties": {
                "labelSelector": label_selector(),
                "matchLabelKeys": texts(),
                "maxSkew": { "type": "integer", "format": "int32", "minimum": 1 },
                "minDomains": { "type": "integer", "format": "int32", "minimum": 1 },
                "nodeAffinityPolicy": policy,
                "nodeTaintsPolicy": policy,
                "topologyKey": { "type": "string", "minLength": 1 },
                "whenUnsatisfiable": {
                    "type": "string",
                    "enum": ["DoNotSchedule", "ScheduleAnyway"],
                },
            },
        },
    })
}

/// A list of `networking.k8s.io/v1` peers.
pub fn network_peers(_: &mut SchemaGenerator) -> Schema {
    let labels = label_selector();
    json_schema!({
        "type": "array",
        "items": {
            "type": "object",
            "properties": {
                "ipBlock": {
                    "type": "object",
                    "required": ["cidr"],
                    "properties": {
                        "cidr": { "type": "string" },
                        "except": texts(),
                    },
                },
                "namespaceSelector": labels,
                "podSelector": labels,
            },
        },
    })
}
