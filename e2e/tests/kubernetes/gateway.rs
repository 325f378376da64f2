//! Tests two stores behind one gateway of the chart.

use std::{sync::Arc, time::SystemTime};

use anyhow::{Context, Result, ensure};
use futures::StreamExt as _;
use reckon_api::{
    Client, Reason,
    client::{Credentials, Followed, Options, Token},
    connect::tls::Tls,
    v1,
};
use reckon_e2e::{
    wait::wait_until,
    workload::{Ledger, is_user_event, read_everything, start_writers, verify},
};
use reckon_security::authority::{Authority, Usage, Validity};
use serde_json::json;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::{
    charts::chart,
    failures::{leader, wait_for_appends, wait_for_new_leader},
    security::wait_for_security,
    suite::{Fixture, SOON, manifest},
};

const APPENDS: u64 = 100;
const NAME: &str = "events.example.com";
const PODS: &str = "--selector=app.kubernetes.io/component=gateway";
const GRANT: &str =
    "  access:\n    grants: [{to: {serviceAccount: default}, can: ['*'], scopes: ['*']}]\n";

/// The gateway of a release that manages only the namespace of the test.
struct Gateway<'a> {
    fixture: &'a Fixture,
    address: String,
    tls: Tls,
}

pub async fn gateway_loses_nothing_and_separates_stores(fixture: Arc<Fixture>) -> Result<()> {
    fixture.local_cluster()?;
    fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 3, GRANT))?;
    fixture.kubernetes.apply(&fixture.namespace, &manifest("carts", 1, GRANT))?;
    let gateway = Gateway::install(&fixture).await?;
    fixture.wait_ready("orders").await?;
    fixture.wait_ready("carts").await?;
    wait_for_security(&fixture, "Enforced").await?;
    let client = gateway.client("orders", &["orders"]).await?;
    wait_until("the gateway reaches the store", SOON, || async {
        Ok(Some(client.members().await?))
    })
    .await?;

    let (record, followed) = watch::channel(Vec::new());
    let mut following = client.follow(v1::FollowRequest::default());
    let _follower = AbortOnDropHandle::new(tokio::spawn(async move {
        while let Some(next) = following.next().await {
            if let Ok(Followed::Events(events)) = next {
                record
                    .send_modify(|all| all.extend(events.into_iter().map(|event| event.event_id)));
            }
        }
    }));
    let ledger = Arc::new(Ledger::default());
    let mut writers = start_writers(&client, &ledger, "writer", 2);
    writers.during(wait_for_appends(&ledger, APPENDS)).await?;
    let before = client.members().await?;
    fixture.kubernetes.kill_pod(&fixture.namespace, &leader(&before)?.name).await?;
    wait_for_new_leader(&client, before.term).await?;
    // The client may be connected to either pod.
    for pod in fixture.kubectl(&["get", "pods", PODS, "--output=name"]).await?.lines() {
        writers.during(wait_for_appends(&ledger, APPENDS)).await?;
        writers.during(fixture.kubectl(&["delete", pod])).await?;
    }
    writers.during(wait_for_appends(&ledger, APPENDS)).await?;
    writers.finish().await?;
    verify(&client, &ledger).await?;
    let stored = read_everything(&client).await?;
    let stored: Vec<_> =
        stored.into_iter().filter(is_user_event).map(|event| event.event_id).collect();
    wait_until("the follower has each event once", SOON, || async {
        Ok((*followed.borrow() == stored).then_some(()))
    })
    .await?;
    gateway.check_separation().await
}

impl<'a> Gateway<'a> {
    async fn install(fixture: &'a Fixture) -> Result<Self> {
        let (kubernetes, namespace) = (&fixture.kubernetes, &fixture.namespace);
        let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
        let validity = Validity { not_before: now - 3_600, not_after: now + 3_600 };
        let authority = Authority::generate("gateway", validity)?;
        let pem = authority.issue(NAME, &[NAME.to_owned()], Usage::Member, validity)?.pem();
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "reckon-gateway-tls"},
            "stringData": {"tls.crt": pem, "tls.key": pem},
        });
        kubernetes.apply(namespace, &secret.to_string())?;
        let values = format!("--set=gateway.enabled=true,watchNamespaces={{{namespace}}}");
        let template = [
            "template",
            "reckon",
            &chart("reckon"),
            "-n",
            namespace,
            &values,
            "--show-only=templates/gateway.yaml",
        ];
        kubernetes.apply(namespace, &kubernetes.helm(&template).await?)?;
        fixture
            .kubectl(&["rollout", "status", "deployment/reckon-gateway", "--timeout=2m"])
            .await?;
        let address = kubernetes.endpoint(namespace, "reckon-gateway").await?.address().to_owned();
        let tls = Tls::new(authority.certificate_pem().as_bytes())?.with_server_name(NAME)?;
        Ok(Self { fixture, address, tls })
    }

    /// A client of a store, with a token for the stores in `audiences`.
    async fn client(&self, store: &str, audiences: &[&str]) -> Result<Client> {
        let namespace = &self.fixture.namespace;
        let flags: Vec<_> =
            audiences.iter().map(|it| format!("--audience=reckon://{namespace}/{it}")).collect();
        let arguments: Vec<_> = ["create", "token", "default"]
            .into_iter()
            .chain(flags.iter().map(String::as_str))
            .collect();
        let credentials = Credentials::default()
            .with_tls(self.tls.clone())
            .with_token(Token::fixed(&self.fixture.kubectl(&arguments).await?)?)
            .with_gateway_store(format!("{store}.{namespace}").parse()?);
        Ok(Client::with_credentials(Options::new([&self.address]), credentials)?)
    }

    async fn check_separation(&self) -> Result<()> {
        for (store, reason) in
            [("carts", Reason::InvalidDelegation), ("absent", Reason::StoreNotFound)]
        {
            let refused =
                self.client(store, &["orders"]).await?.members().await.err().context(store)?;
            ensure!(refused.reason() == Some(reason), "{refused}");
        }
        let machine = self
            .fixture
            .kubectl(&["get", "pod/carts-0", "--output=jsonpath={.spec.nodeName}"])
            .await?;
        for (audiences, kubernetes_node, expected) in [
            (&["orders"][..], "", &["orders"][..]),
            (&["orders", "carts"], "", &["carts", "orders"]),
            (&["carts"], machine.as_str(), &["carts"]),
            (&["carts"], "absent", &[]),
        ] {
            let request = v1::ListStoresRequest { kubernetes_node: kubernetes_node.to_owned() };
            let list = self.client("orders", audiences).await?.list_stores(request).await?;
            let names = list.stores.iter().filter_map(|store| store.name.split('.').next());
            ensure!(
                names.eq(expected.iter().copied()),
                "{audiences:?} on `{kubernetes_node}`: {list:?}"
            );
        }
        Ok(())
    }
}
