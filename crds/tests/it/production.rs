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

fn resolve(path: &Value) -> PathBuf {
    root().join(path.as_str().expect("a path"))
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
fn argocd_orders_types_operator_and_store() {
    let applications: [Value; 3] = read("argocd/applications.yaml");
    let contents = ["templates/eventstores.yaml", "templates/deployment.yaml", "store.yaml"];
    for (wave, (application, file)) in applications.iter().zip(contents).enumerate() {
        let annotations = &application["metadata"]["annotations"];
        assert_eq!(annotations["argocd.argoproj.io/sync-wave"], wave.to_string());
        assert!(resolve(&application["spec"]["source"]["path"]).join(file).exists(), "{file}");
    }
    let source = &applications[1]["spec"]["source"];
    let values = source["helm"]["valueFiles"][0].as_str().unwrap();
    assert!(resolve(&source["path"]).join(values).exists(), "{values}");
}

#[test]
fn flux_orders_types_operator_and_store() {
    let [_, releases, stores] = read("flux/sync.yaml");
    let [_, types, operator] = read("flux/operator/releases.yaml");
    for (first, second) in [(&types, &operator), (&releases, &stores)] {
        assert_eq!(second["spec"]["dependsOn"], json!([{ "name": first["metadata"]["name"] }]));
    }
    assert_eq!(releases["spec"]["wait"], true);
    for (path, file) in [
        (&types["spec"]["chart"]["spec"]["chart"], "templates/eventstores.yaml"),
        (&operator["spec"]["chart"]["spec"]["chart"], "templates/deployment.yaml"),
        (&releases["spec"]["path"], "releases.yaml"),
        (&stores["spec"]["path"], "store.yaml"),
    ] {
        assert!(resolve(path).join(file).exists(), "{path} lacks {file}");
    }
    let [values] = read("values.yaml");
    assert_eq!(operator["spec"]["values"], values);
}
