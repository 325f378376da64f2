//! Tests failures of the leader: its pod is killed, its node is disconnected, or its node crashes.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use reckon_api::{Client, v1::MembersResponse};
use reckon_e2e::{
    cluster::{Cluster, Node},
    wait::wait_until,
    workload::{Ledger, start_writers, verify},
};

use crate::suite::{Fixture, READY_LIMIT, SOON};

/// The number of acknowledged appends to wait for between two steps.
const APPENDS: u64 = 200;

/// Timeout of an append to the disconnected leader. The leader must refuse the append much earlier.
const REFUSAL_TIMEOUT: &str = "--timeout=10s";

pub async fn killing_leaders_loses_no_acknowledged_event(fixture: Arc<Fixture>) -> Result<()> {
    fixture.ready_store("orders", 3).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&client, &ledger, "writer", 4);
    wait_for_appends(&ledger, APPENDS).await?;
    for _ in 0..3 {
        let before = client.members().await?;
        let leader = leader(&before)?.name.clone();
        let killed = Instant::now();
        fixture.kubernetes.kill_pod(&fixture.namespace, &leader).await?;
        wait_for_new_leader(&client, before.term).await?;
        wait_for_appends(&ledger, APPENDS).await?;
        report_append_gap(&fixture, &format!("{leader} killed"), &ledger, killed);
        fixture.wait_ready("orders").await?;
        wait_until("three members are ready", READY_LIMIT, || async {
            let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
            Ok((pods.iter().filter(|pod| reckon_e2e::kubernetes::pod_is_ready(pod)).count() == 3)
                .then_some(()))
        })
        .await?;
    }
    writers.finish().await?;
    let verified = verify(&client, &ledger).await?;
    ensure!(verified.read_back >= ledger.counts().acknowledged, "{verified:?}");
    Ok(())
}

pub async fn isolated_leader_refuses_appends_and_majority_continues(
    fixture: Arc<Fixture>,
) -> Result<()> {
    let cluster = fixture.local_cluster()?;
    fixture.ready_store_apart("orders", 3).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let before = client.members().await?;
    let isolated = leader(&before)?.name.clone();
    let (node, old_address, majority) = locate_member(&fixture, cluster, &isolated).await?;
    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&majority, &ledger, "writer", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    let since = Instant::now();
    node.disconnect()?;
    wait_for_new_leader(&majority, before.term).await?;
    wait_for_appends(&ledger, APPENDS).await?;
    report_append_gap(&fixture, "the leader's node disconnected", &ledger, since);

    // Append from the network of the disconnected node, where its pod is still reachable. The old leader must never
    // commit this event.
    let reckon = fixture
        .programs
        .as_ref()
        .context("the programs of the local cluster are missing")?
        .path("reckon")?;
    let (login, folder) = (fixture.login("orders").await?, tempfile::tempdir()?);
    let mut refused = node.command(reckon);
    refused.envs(login.export(folder.path())?);
    refused.args(["--endpoint", &old_address, REFUSAL_TIMEOUT]);
    refused.args(["append", "lost", "--type", "Lost", "--data", "{}"]);
    let output = refused.output().await?;
    let message = String::from_utf8_lossy(&output.stderr);
    fixture.progress.print(format_args!("the old leader answers: {}", message.trim()));
    ensure!(!output.status.success(), "the old leader acknowledged an append without a majority");
    ensure!(
        message.contains("gave up") && !message.contains("certificate"),
        "the append must fail because the quorum is missing: {message}"
    );

    wait_for_appends(&ledger, APPENDS).await?;
    node.reconnect()?;
    cluster.wait_node(node.name(), true, SOON).await?;
    fixture.wait_ready("orders").await?;
    writers.finish().await?;
    // Read through the reconnected node, with linearizable reads. The stream `lost` must not exist. Kubernetes may only
    // now detect the lost node and replace its pod, which then has another address.
    wait_until("all events can be read from the reconnected node", SOON, || async {
        let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
        let pod = pods.iter().find(|pod| pod.name_any() == isolated);
        let endpoint =
            fixture.kubernetes.pod_endpoint(pod.context("the old leader has no pod")?).await?;
        let reconnected = login.client([endpoint.address()])?;
        Ok(Some(verify(&reconnected, &ledger).await?))
    })
    .await?;
    Ok(())
}

/// The followers elect a new leader, and the old leader receives the new term.
pub async fn leader_that_cannot_send_is_replaced(fixture: Arc<Fixture>) -> Result<()> {
    let cluster = fixture.local_cluster()?;
    fixture.ready_store_apart("orders", 3).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let before = client.members().await?;
    let blocked = leader(&before)?.name.clone();
    let (node, _, majority) = locate_member(&fixture, cluster, &blocked).await?;
    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&majority, &ledger, "writer", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    let since = Instant::now();
    node.block_outgoing()?;
    wait_for_new_leader(&majority, before.term).await?;
    wait_for_appends(&ledger, APPENDS).await?;
    report_append_gap(&fixture, "outgoing packets of the leader's node blocked", &ledger, since);
    node.unblock_outgoing()?;
    cluster.wait_node(node.name(), true, SOON).await?;
    fixture.wait_ready("orders").await?;
    writers.finish().await?;
    verify(&majority, &ledger).await?;
    Ok(())
}

pub async fn crashed_node_rejoins_with_its_data(fixture: Arc<Fixture>) -> Result<()> {
    let cluster = fixture.local_cluster()?;
    fixture.ready_store_apart("orders", 3).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let before = client.members().await?;
    let leader = leader(&before)?.name.clone();
    let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
    let pod = pods.iter().find(|pod| pod.name_any() == leader).context("the leader has no pod")?;
    let node = cluster.node_of(pod)?;

    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    let crashed = Instant::now();
    node.crash()?;
    wait_for_new_leader(&client, before.term).await?;
    wait_for_appends(&ledger, APPENDS).await?;
    report_append_gap(&fixture, "the leader's node crashed", &ledger, crashed);
    node.start()?;
    cluster.wait_node(node.name(), true, SOON).await?;
    let after = || async {
        let members = client.members().await?;
        let listed = members.membership.map_or_default(|it| it.members);
        let back = listed.iter().find(|member| member.name == leader);
        let known = before.membership.as_ref().map_or_default(|it| it.members.as_slice());
        let same = known.iter().find(|member| member.name == leader).map(|member| member.node_id);
        let back = back.context("the crashed node has lost its membership")?;
        ensure!(Some(back.node_id) == same, "the crashed node rejoined as another member");
        let connected = back.last_ack_age_ms.is_some_and(|age| age < 2_000);
        Ok(connected.then_some(()))
    };
    wait_until("the crashed node has rejoined the store", READY_LIMIT, after).await?;
    writers.finish().await?;
    fixture.wait_ready("orders").await?;
    verify(&client, &ledger).await?;
    Ok(())
}

/// Returns the Kubernetes node and the address of one member, and a client that uses only the other members.
async fn locate_member<'a>(
    fixture: &Fixture,
    cluster: &'a Cluster,
    member: &str,
) -> Result<(&'a Node, String, Client)> {
    let mut others = Vec::new();
    let mut one = None;
    for pod in fixture.kubernetes.pods(&fixture.namespace, "orders").await? {
        let address = fixture.kubernetes.pod_endpoint(&pod).await?.address().to_owned();
        if pod.name_any() == member {
            one = Some((cluster.node_of(&pod)?, address));
        } else {
            others.push(address);
        }
    }
    let (node, address) = one.with_context(|| format!("{member} has no pod"))?;
    Ok((node, address, fixture.login("orders").await?.client(others)?))
}

/// Prints the longest time without an acknowledged append since `since`.
pub fn report_append_gap(fixture: &Fixture, what: &str, ledger: &Ledger, since: Instant) {
    let seconds = ledger.longest_append_gap(since, Instant::now()).as_secs_f64();
    fixture.progress.print(format_args!("{what}: {seconds:.2} s without an acknowledged append"));
}

/// Waits until `more` further appends are acknowledged.
pub async fn wait_for_appends(ledger: &Ledger, more: u64) -> Result<()> {
    let goal = ledger.counts().acknowledged + more;
    wait_until("further appends are acknowledged", SOON + Duration::from_secs(30), || async {
        ledger.mark_awaited();
        Ok((ledger.counts().acknowledged >= goal).then_some(()))
    })
    .await
}

/// Waits for a leader with a later term than `before`.
pub async fn wait_for_new_leader(client: &Client, before: u64) -> Result<()> {
    wait_until("the store has a new leader", SOON, || async {
        Ok((client.members().await?.term > before).then_some(()))
    })
    .await
}

/// Returns the leader.
pub fn leader(members: &MembersResponse) -> Result<&reckon_api::v1::Member> {
    let listed = members.membership.as_ref().map_or_default(|it| it.members.as_slice());
    listed
        .iter()
        .find(|member| member.node_id == members.leader_id)
        .context("the store has no leader")
}
