//! Tests a store whose containers have little memory.

use std::{process::Stdio, sync::Arc};

use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use kube::ResourceExt;
use reckon_api::{
    Client, Reason,
    client::Expect,
    v1::{
        AppendRequest, ConfigureHealthRequest, MemoryLevel, NewEvent, ReadAllRequest, StreamAppend,
        streams_client::StreamsClient,
    },
};
use reckon_e2e::{
    progress::Size,
    workload::{Ledger, fill, start_writers, verify},
};
use tokio::{io::AsyncWriteExt, process::Child, task::JoinSet};

use crate::{
    failures::wait_for_appends,
    suite::{Fixture, manifest},
};

/// The memory limit of each container, as users set it for a small store.
const LIMIT: &str = "  resources:\n    limits:\n      memory: 256Mi\n";

/// The data that the test appends, in MiB: more than the memory limit.
const FILLED_MIB: usize = 384;

/// The number of concurrent readers, each of which reads the whole store again and again.
const READERS: usize = 24;

/// The input of each additional process in the container.
const BALLAST_BYTES: usize = 3 << 20;

/// The kernel ends a container that exceeds its memory limit. The node must refuse appends before.
pub async fn small_memory_limit_never_kills_a_node(fixture: Arc<Fixture>) -> Result<()> {
    fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 1, LIMIT))?;
    fixture.wait_ready("orders").await?;
    let (client, endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let mut readers = JoinSet::new();
    for _ in 0..READERS {
        readers.spawn(read_repeatedly(client.clone()));
    }
    fill(&client, &ledger, FILLED_MIB).await?;
    ensure!(readers.try_join_next().is_none(), "a reader has ended");
    let stats = client.memory_stats(endpoint.address()).await?;
    fixture.progress.print(format_args!(
        "memory under load: {} of {}, {:?}",
        Size(stats.used_bytes),
        Size(stats.total_bytes),
        stats.level()
    ));
    ensure!(stats.total_bytes == 256 << 20, "the node must find its limit: {stats:?}");

    readers.shutdown().await;

    // With these thresholds appends are refused at 70 %, which leaves memory for the processes of `kubectl exec`.
    let thresholds = ConfigureHealthRequest {
        memory_elevated_percent: Some(30),
        memory_critical_percent: Some(40),
        ..ConfigureHealthRequest::default()
    };
    client.configure_health(endpoint.address(), thresholds).await?;
    use_memory_until_refusal(&fixture, &client, endpoint.address()).await?;
    let writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, 100).await?;
    writers.finish().await?;
    verify(&client, &ledger).await?;
    ensure_no_restarts(&fixture).await
}

/// Fills the memory of the container with other processes until the node refuses appends, and then ends them.
async fn use_memory_until_refusal(fixture: &Fixture, client: &Client, address: &str) -> Result<()> {
    let mut streams = StreamsClient::new(client.channel(address)?);
    let mut processes = Vec::new();
    let stats = loop {
        let stats = client.check_memory(address).await?;
        let refused = streams.append(impossible_append()).await.err().context("no refusal")?;
        if Reason::of(&refused) == Some(Reason::MemoryPressure) {
            break stats;
        }
        processes.push(start_ballast(fixture).await?);
    };
    ensure!(stats.level() == MemoryLevel::Critical, "the level must be critical: {stats:?}");
    fixture.progress.print(format_args!("appends are refused at {}", Size(stats.used_bytes)));
    for mut process in processes {
        // This also closes the input.
        process.wait().await?;
    }
    Ok(())
}

/// Starts a command in the container that keeps its input in memory. When the input ends, the command fails because of
/// its invalid metadata.
async fn start_ballast(fixture: &Fixture) -> Result<Child> {
    let mut process = fixture
        .kubernetes
        .kubectl_command()
        .args(["--namespace", &fixture.namespace, "exec", "--stdin", "orders-0", "--"])
        .args(["/reckon", "append", "ballast", "--type=Ballast", "--content-type=text/plain"])
        .args(["--data=-", "--metadata=invalid"])
        .stdin(Stdio::piped())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()?;
    let input = process.stdin.as_mut().context("the input is not piped")?;
    input.write_all(&vec![b'x'; BALLAST_BYTES]).await?;
    Ok(process)
}

/// An append that changes nothing, because its stream does not exist.
fn impossible_append() -> AppendRequest {
    let event = NewEvent { event_type: "Probed".into(), ..NewEvent::default() };
    let append = StreamAppend {
        stream_id: "missing".into(),
        expectation: Some(Expect::StreamExists.to_message()),
        events: vec![event],
    };
    AppendRequest { appends: vec![append], condition: None, history: None }
}

/// Reads all events until the task is aborted. Errors are those of a busy store.
async fn read_repeatedly(client: Client) {
    loop {
        let Ok(mut events) = client.read_all(ReadAllRequest::default()).await else {
            tokio::task::yield_now().await;
            continue;
        };
        while let Some(Ok(_event)) = events.next().await {}
    }
}

async fn ensure_no_restarts(fixture: &Fixture) -> Result<()> {
    for pod in fixture.kubernetes.pods(&fixture.namespace, "orders").await? {
        let statuses = pod.status.as_ref().and_then(|status| status.container_statuses.as_ref());
        for container in statuses.context("a pod has no container status")? {
            ensure!(
                container.restart_count == 0,
                "{} was restarted: {:?}",
                pod.name_any(),
                container.last_state
            );
        }
    }
    Ok(())
}
