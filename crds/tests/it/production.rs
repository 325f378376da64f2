//! Checks that the files of the production example fit together.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::resources::check;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read<const N: usize>(file: &str) -> [Value; N] {
    let text = std::fs::read_to_string(root().join("charts/production").join(file)).expect(file);
    let documents = text.split("\n---\n").map(|it| serde_saphyr::from_str(it).expect(file));
    documents.collect::<Vec<Value>>().try_into().expect("the number of documents")
}

#[test]
fn each_voter_requires_its_own_zone() {
    let ([store], [class]) = (read("store/store.yaml"), read("store/storage-class.yaml"));
    check("store.yaml", store.clone());
    let spec = &store["spec"];
    let required = json!([{
        "topologyKey": "topology.kubernetes.io/zone",
        "maxSkew": 1,
        "whenUnsatisfiable": "DoNotSchedule",
        "minDomains": spec["replicas"],
    }]);
    assert_eq!(spec["scheduling"]["topologySpreadConstraints"], required);
    assert_eq!(spec["storage"]["storageClassName"], class["metadata"]["name"]);
    assert_eq!(class["volumeBindingMode"], "WaitForFirstConsumer");
}

#[test]
fn pruning_keeps_store_class_and_checkpoints() {
    for file in ["store/namespace.yaml", "store/storage-class.yaml", "store/store.yaml"] {
        let [object] = read(file);
        let marks = &object["metadata"]["annotations"];
        assert_eq!(marks["argocd.argoproj.io/sync-options"], "Prune=false,Delete=false", "{file}");
        assert_eq!(marks["kustomize.toolkit.fluxcd.io/prune"], "disabled", "{file}");
    }
    let [subscription] = read("store/subscription.yaml");
    assert_eq!(subscription["spec"]["deletionPolicy"], "Retain");
}

#[test]
fn flux_has_the_values_of_the_example() {
    let [_, _, operator] = read("flux/operator/releases.yaml");
    let [values] = read("values.yaml");
    assert_eq!(operator["spec"]["values"], values);
}
