//! Walks every field of both resources on a real cluster, with the table and the steps of the operator's own tests.

#[path = "../../../operator/tests/it/fields/table.rs"]
#[expect(dead_code, reason = "only the tests of the operator check that the table is complete")]
mod table;
#[path = "../../../operator/tests/it/fields/walk.rs"]
mod walk;

use std::{fmt::Write as _, sync::Arc};

use anyhow::{Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _};
use reckon_api::{Client, v1};
use reckon_e2e::{login::Login, wait::wait_until};
use serde_json::{Value, json};

use self::{
    table::{Group, Table},
    walk::{COLLECTIONS, Cluster, Resource, Snapshot, walk},
};
use crate::{
    moves::copy_default_class,
    suite::{Fixture, READY_LIMIT},
};

/// The groups mostly wait for the operator.
const GROUPS_AT_ONCE: usize = 4;

pub async fn fields_of_stores_take_effect_and_revert(fixture: Arc<Fixture>) -> Result<()> {
    for class in ["first", "second"] {
        copy_default_class(&fixture, class).await?;
    }
    let table = Table::read();
    walk_groups(&fixture, Resource::Store, &table.stores, &table.objects).await
}

pub async fn fields_of_subscriptions_take_effect_and_revert(fixture: Arc<Fixture>) -> Result<()> {
    let table = Table::read();
    walk_groups(&fixture, Resource::Subscription, &table.subscriptions, &table.objects).await
}

async fn walk_groups(
    fixture: &Fixture,
    resource: Resource,
    groups: &[Group],
    objects: &[Value],
) -> Result<()> {
    let mut walks = Vec::new();
    for (index, group) in groups.iter().enumerate() {
        let namespace = Namespace { fixture, name: format!("{}-{index}", fixture.namespace) };
        walks.push(namespace.walk(resource, group, objects));
    }
    let failures: Vec<String> =
        futures::stream::iter(walks).buffer_unordered(GROUPS_AT_ONCE).try_concat().await?;
    ensure!(failures.is_empty(), "these fields fail:\n{}", failures.join("\n"));
    Ok(())
}

struct Namespace<'a> {
    fixture: &'a Fixture,
    name: String,
}

impl Namespace<'_> {
    async fn walk(
        self,
        resource: Resource,
        group: &Group,
        objects: &[Value],
    ) -> Result<Vec<String>> {
        let kubernetes = &self.fixture.kubernetes;
        kubernetes.kubectl(&["create", "namespace", &self.name]).await?;
        kubernetes.apply(
            &self.name,
            &json!({ "apiVersion": "v1", "kind": "List", "items": objects }).to_string(),
        )?;
        if resource == Resource::Subscription {
            self.apply(Resource::Store, &Resource::Store.smallest_spec()).await?;
            kubernetes.wait_ready(&self.name, "orders", READY_LIMIT).await?;
        }
        let failures = walk(&self, resource, group).await?;
        self.fixture.progress.print(format_args!(
            "{}: {} fields, of which these fail: {failures:#?}",
            self.name,
            group.fields.len()
        ));
        self.delete(Resource::Store).await?;
        kubernetes.kubectl(&["delete", "namespace", &self.name, "--wait=false"]).await?;
        Ok(failures)
    }

    async fn send(
        &self,
        request: http::request::Builder,
        body: &Value,
    ) -> Result<Value, kube::Error> {
        let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
        self.fixture
            .kubernetes
            .client()
            .request(request.body(body).map_err(kube::Error::HttpError)?)
            .await
    }

    async fn get(&self, path: String) -> Result<Value, kube::Error> {
        self.send(http::Request::get(path), &Value::Null).await
    }

    async fn snapshot(&self, resource: Resource) -> Result<Snapshot> {
        let mut snapshot = Snapshot::default();
        // First, so that the objects are at least as new as its status.
        snapshot.resource = self.get(resource.path(&self.name)).await?;
        let status = &snapshot.resource["status"];
        ensure!(
            status["observedGeneration"] == snapshot.resource["metadata"]["generation"],
            "the status is outdated"
        );
        let has_nodes = resource == Resource::Subscription || status["leader"].is_string();
        for (kind, group, plural) in COLLECTIONS {
            let list = self.get(format!("/{group}/namespaces/{}/{plural}", self.name)).await?;
            for object in list["items"].as_array().into_iter().flatten() {
                snapshot.add(resource, kind, object);
            }
        }
        if has_nodes {
            let kubernetes = &self.fixture.kubernetes;
            let endpoint = kubernetes.endpoint(&self.name, "orders").await?;
            let client = Login::administrator(kubernetes, &self.name, "orders")
                .await?
                .client([endpoint.address()])?;
            snapshot.stored = describe_stored(&client, resource).await?;
        }
        Ok(snapshot)
    }
}

impl Cluster for Namespace<'_> {
    const SHOWS_INPUT: bool = false;

    async fn apply(&self, resource: Resource, spec: &Value) -> Result<()> {
        let path = format!(
            "{}?fieldManager=walk&force=true&fieldValidation=Strict",
            resource.path(&self.name)
        );
        let request =
            http::Request::patch(path).header("content-type", "application/apply-patch+yaml");
        Ok(self.send(request, &resource.manifest(spec)).await.map(drop)?)
    }

    async fn delete(&self, resource: Resource) -> Result<()> {
        wait_until("the resource is deleted", READY_LIMIT, || async {
            match self.send(http::Request::delete(resource.path(&self.name)), &Value::Null).await {
                Err(kube::Error::Api(status)) if status.is_not_found() => Ok(Some(())),
                outcome => Ok(outcome.map(|_| None)?),
            }
        })
        .await
    }

    async fn wait(
        &self,
        resource: Resource,
        check: impl Fn(&Snapshot) -> Result<()>,
    ) -> Result<Snapshot> {
        wait_until("the step is complete", READY_LIMIT, || async {
            let snapshot = self.snapshot(resource).await?;
            check(&snapshot).map(|()| Some(snapshot))
        })
        .await
    }
}

async fn describe_stored(client: &Client, resource: Resource) -> Result<String> {
    let mut text = String::new();
    if resource == Resource::Subscription {
        for name in ["billing", "invoices"] {
            let request =
                v1::GetSubscriptionRequest { subscription: Some(v1::SubscriptionRef::named(name)) };
            write!(
                text,
                "{:?}",
                client.get_subscription(request).await.ok().map(|it| it.definition)
            )?;
        }
        return Ok(text);
    }
    let rules: Vec<_> = client.list_encryption_rules().try_collect().await?;
    let links = client.list_links(v1::ListLinksRequest {}).await?;
    let retention = client.retention(v1::GetRetentionRequest {}).await?.retention;
    write!(text, "{rules:?} {links:?} {retention:?}")?;
    for schema in client.schemas().await? {
        write!(text, "{schema:?} {:?}", client.schema(&schema.event_type, None).await?.definition)?;
    }
    Ok(text)
}
