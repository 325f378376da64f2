//! Walks every field of both resources, with a simulated API server and simulated nodes.

mod table;
mod walk;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use k8s_openapi::ByteString;
use kube::CustomResourceExt as _;
use reckon_crds::{EventStore, Subscription};
use reckon_operator::lease::Leadership;
use reckon_operator::nodes::Nodes;
use reckon_operator::store::resources::PodDefaults;
use reckon_operator::store::{controller, observe};
use reckon_operator::subscription;
use serde_json::{Value, json};

pub use self::table::merge;
use self::table::{Group, Table};
use self::walk::{COLLECTIONS, Cluster, Resource, Snapshot, walk};
use crate::support::api_server::ApiServer;
use crate::support::nodes::FakeStore;

/// A limit that no step of the walk reaches.
const RECONCILES_MAX: usize = 150;

/// Kubernetes defines the fields of these, and the operator passes them on as a whole.
const EMBEDDED: [&str; 5] =
    ["affinity", "tolerations", "topologySpreadConstraints", "clients", "metrics"];

#[test]
fn every_field_has_an_entry() {
    let table = Table::read();
    for (resource, groups) in
        [(Resource::Store, &table.stores), (Resource::Subscription, &table.subscriptions)]
    {
        let mut fields = BTreeSet::new();
        collect_fields("", &schema(resource)["properties"]["spec"], &mut fields);
        let entries: BTreeSet<_> =
            groups.iter().flat_map(|group| group.fields.keys().cloned()).collect();
        assert_eq!(fields.symmetric_difference(&entries).collect::<Vec<_>>(), [""; 0]);
        for (path, it) in groups.iter().flat_map(|group| &group.fields) {
            let checks = [&it.input, &it.changes, &it.checked_by];
            assert!(
                !it.effect.is_empty() || checks.iter().any(|check| check.is_some()),
                "{path} shows no effect"
            );
        }
    }
}

#[tokio::test]
async fn fields_of_stores_take_effect_and_revert() {
    let table = Table::read();
    check_groups(Resource::Store, &table.stores, &table.objects).await;
}

#[tokio::test]
async fn fields_of_subscriptions_take_effect_and_revert() {
    let table = Table::read();
    check_groups(Resource::Subscription, &table.subscriptions, &table.objects).await;
}

async fn check_groups(resource: Resource, groups: &[Group], objects: &[Value]) {
    let mut failures = Vec::new();
    for group in groups {
        let cluster = Simulated::start(objects).await;
        if resource == Resource::Subscription {
            cluster
                .apply(Resource::Store, &Resource::Store.smallest_spec())
                .await
                .expect("a store");
            for _ in 0..20 {
                cluster.step().await;
            }
        }
        failures.extend(walk(&cluster, resource, group).await.expect("a walk"));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn schema(resource: Resource) -> Value {
    let definition =
        if resource == Resource::Store { EventStore::crd() } else { Subscription::crd() };
    json!(definition.spec.versions[0].schema)["openAPIV3Schema"].take()
}

fn collect_fields(path: &str, schema: &Value, fields: &mut BTreeSet<String>) {
    let is_embedded = path.rsplit('.').next().is_some_and(|name| EMBEDDED.contains(&name));
    let (inner, separator) = match &schema["items"] {
        Value::Null => (schema, if path.is_empty() { "" } else { "." }),
        items => (items, "[]."),
    };
    match inner["properties"].as_object().filter(|_| !is_embedded) {
        Some(properties) => {
            for (name, property) in properties {
                collect_fields(&format!("{path}{separator}{name}"), property, fields);
            }
        }
        None => drop(fields.insert(path.to_owned())),
    }
}

struct Simulated {
    server: ApiServer,
    nodes: FakeStore,
    stores: Arc<controller::Context>,
    subscriptions: Arc<subscription::controller::Context>,
    schemas: [jsonschema::Validator; 2],
}

impl Simulated {
    async fn start(objects: &[Value]) -> Self {
        let server = ApiServer::default();
        server.create("/.well-known/openid-configuration", json!({ "issuer": "https://a" }));
        server.create("/openid/v1/jwks", json!({ "keys": [] }));
        for mut object in objects.iter().cloned() {
            for (key, text) in object["stringData"].take().as_object().into_iter().flatten() {
                object["data"][key] = json!(ByteString(text.as_str().expect("a text").into()));
            }
            let plural = object["kind"].as_str().expect("a kind").to_lowercase() + "s";
            let name = object["metadata"]["name"].as_str().expect("a name");
            server.create(&format!("/api/v1/namespaces/shop/{plural}/{name}"), object.clone());
        }
        server.withhold_volumes_of_class("misspelt");
        let nodes = FakeStore::start(5, &server).await;
        nodes.set_level(10);
        let mut stores = controller::Context::new(
            server.client(),
            Nodes::by_address_on(nodes.port),
            Leadership::forever(),
            Arc::default(),
            PodDefaults::of_image("reckon.dev/node:1"),
            "test".to_owned(),
        );
        stores.commit_delay = Duration::ZERO;
        let stores = Arc::new(stores);
        let mut subscriptions =
            subscription::controller::Context::new(Arc::clone(&stores), Duration::from_hours(1));
        subscriptions.store_age_max = Duration::ZERO;
        let schemas = [Resource::Store, Resource::Subscription]
            .map(|it| jsonschema::draft4::new(&schema(it)).expect("a schema"));
        Self { server, nodes, stores, subscriptions: Arc::new(subscriptions), schemas }
    }

    fn get<K: serde::de::DeserializeOwned>(&self, resource: Resource) -> Option<K> {
        serde_json::from_value(self.server.get(&resource.path("shop"))?).ok()
    }

    /// A failed reconcile shows in the conditions.
    async fn step(&self) {
        if let Some(store) = self.get(Resource::Store) {
            let _ = controller::reconcile(Arc::new(store), Arc::clone(&self.stores)).await;
        }
        if let Some(one) = self.get(Resource::Subscription) {
            let _ =
                subscription::controller::reconcile(Arc::new(one), Arc::clone(&self.subscriptions))
                    .await;
        }
        self.server.run_controllers("shop", |pod| self.nodes.joined(pod));
        self.server.roll_out_deployments("shop");
    }

    async fn snapshot(&self, resource: Resource) -> Result<Snapshot> {
        let mut snapshot = Snapshot::default();
        snapshot.resource = self.get(resource).unwrap_or_default();
        for (kind, group, plural) in COLLECTIONS {
            for object in self.server.list(&format!("/{group}/namespaces/shop/{plural}")) {
                snapshot.add(resource, kind, &object);
            }
        }
        snapshot.stored = if resource == Resource::Store {
            let seen = observe::observe(&self.stores, "shop", "orders").await?;
            let certificates =
                json!(self.server.list("/apis/cert-manager.io/v1/namespaces/shop/certificates"));
            let (definitions, retention) =
                (self.nodes.definitions.describe(), self.nodes.retention.retention());
            format!(
                "{:?} {certificates} {definitions} {retention:?}",
                seen.map(|it| it.observed.desired)
            )
        } else {
            format!(
                "{:?}",
                ["billing", "invoices"].map(|name| self.nodes.subscriptions.definition(name))
            )
        };
        Ok(snapshot)
    }
}

impl Cluster for Simulated {
    const SHOWS_INPUT: bool = true;

    async fn apply(&self, resource: Resource, spec: &Value) -> Result<()> {
        let manifest = resource.manifest(spec);
        self.schemas[resource as usize].validate(&manifest).map_err(|error| anyhow!("{error}"))?;
        if resource == Resource::Store {
            let new: EventStore = serde_json::from_value(manifest.clone())?;
            self.get(resource)
                .map_or_else(|| new.validate_cel(), |old| new.validate_cel_update(&old))?;
        } else {
            let new: Subscription = serde_json::from_value(manifest.clone())?;
            self.get(resource)
                .map_or_else(|| new.validate_cel(), |old| new.validate_cel_update(&old))?;
        }
        let mut object = self.get(resource).unwrap_or(manifest);
        object["spec"] = spec.clone();
        self.server.create(&resource.path("shop"), object);
        Ok(())
    }

    async fn delete(&self, resource: Resource) -> Result<()> {
        self.server.delete(&resource.path("shop"));
        for _ in 0..RECONCILES_MAX {
            if self.get::<Value>(resource).is_none() {
                if resource == Resource::Store {
                    self.nodes.forget_store();
                }
                return Ok(());
            }
            self.step().await;
        }
        Err(anyhow!("the resource is not deleted"))
    }

    async fn wait(
        &self,
        resource: Resource,
        check: impl Fn(&Snapshot) -> Result<()>,
    ) -> Result<Snapshot> {
        let mut reconciles = 0;
        loop {
            let writes = self.server.writes();
            self.step().await;
            reconciles += 1;
            if self.server.writes() == writes || reconciles >= RECONCILES_MAX {
                let snapshot = self.snapshot(resource).await?;
                match check(&snapshot) {
                    Err(_) if reconciles < RECONCILES_MAX => {}
                    outcome => return outcome.map(|()| snapshot),
                }
            }
        }
    }
}
