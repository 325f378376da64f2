//! The faults of the soak, and the times in which they excuse errors and alerts.

use std::{fmt, ops::Range, time::Duration};

use anyhow::{Context, Result, ensure};
use http::StatusCode;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use reckon_e2e::{cluster::Node, wait::wait_until};
use reckon_testkit::RequestFault;
use tokio::time::sleep;

use super::{
    installation::Installation,
    manifests::{APPLICATION, SOURCE, STANDBY, SUBSCRIPTIONS},
    observer::list_pods,
    process::Process,
    writers::Activity,
};
use crate::{
    failures::leader,
    suite::{Fixture, SOON},
};

/// The duration of a fault. It is long enough for an election and for a new status, and too short for an eviction.
const DURATION: Duration = Duration::from_secs(10);

/// The faults of the measured thirds. A restart would hide a leak, so they spare the first pod of each store, and the
/// operators, the sink and the sidecar.
const SPARING: [Fault; 7] = [
    Fault::KillLeader,
    Fault::FailBucket,
    Fault::DisconnectLeader,
    Fault::KillStandby,
    Fault::CrashDatabase,
    Fault::KillFollower,
    Fault::DisconnectFollower,
];

/// The further faults of the first third.
const ENDING: [Fault; 4] =
    [Fault::CrashNodeOfLeader, Fault::KillOperators, Fault::KillSink, Fault::KillSidecar];

#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// A spared leader is disconnected instead.
    KillLeader,
    KillFollower,
    KillStandby,
    KillOperators,
    KillSink,
    KillSidecar,
    /// Cuts off the Kubernetes node, with all its pods.
    DisconnectLeader,
    DisconnectFollower,
    CrashNodeOfLeader,
    FailBucket,
    CrashDatabase,
}

/// A fault with the time from its beginning until everything was ready again.
#[derive(Debug)]
pub struct Outage {
    pub fault: Fault,
    pub time: Range<Timestamp>,
}

impl Fault {
    pub fn of_minute(minute: usize, first_measured: usize) -> Self {
        if minute >= first_measured {
            SPARING[minute % SPARING.len()]
        } else if minute.is_multiple_of(2) {
            ENDING[minute / 2 % ENDING.len()]
        } else {
            SPARING[minute / 2 % SPARING.len()]
        }
    }

    /// Returns when everything has recovered.
    pub async fn inject(
        self,
        fixture: &Fixture,
        installation: &mut Installation<'_>,
        activity: &Activity,
    ) -> Result<Outage> {
        let leader = find_leader(fixture).await?;
        let follower = format!("{SOURCE}-{}", if leader.ends_with("-1") { 2 } else { 1 });
        let begun = Timestamp::now();
        match self {
            Self::KillLeader if !leader.ends_with("-0") => kill(fixture, &leader).await?,
            Self::KillFollower => kill(fixture, &follower).await?,
            Self::KillStandby => kill(fixture, &format!("{STANDBY}-1")).await?,
            Self::KillOperators => kill(fixture, "reckon-operator").await?,
            Self::KillSink => kill(fixture, &format!("{}-sink", SUBSCRIPTIONS[1])).await?,
            Self::KillSidecar => kill(fixture, APPLICATION).await?,
            Self::KillLeader | Self::DisconnectLeader => disconnect(fixture, &leader).await?,
            Self::DisconnectFollower => disconnect(fixture, &follower).await?,
            Self::CrashNodeOfLeader => {
                let node = find_node(fixture, &leader).await?;
                node.crash()?;
                sleep(DURATION).await;
                node.start()?;
            }
            Self::FailBucket => {
                let bucket = installation.bucket();
                bucket.inject(|_| Some(RequestFault::Answer(StatusCode::SERVICE_UNAVAILABLE)));
                sleep(DURATION).await;
                bucket.release();
            }
            Self::CrashDatabase => {
                installation.restart_database().await;
                sleep(DURATION).await;
            }
        }
        activity.wait_for_all().await?;
        installation.wait_settled().await?;
        Ok(Outage { fault: self, time: begun..Timestamp::now() })
    }
}

impl fmt::Display for Outage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.time.end.duration_since(self.time.start).as_secs();
        write!(formatter, "{:?}, all ready after {seconds} s", self.fault)
    }
}

/// The name of the leader's pod.
async fn find_leader(fixture: &Fixture) -> Result<String> {
    let (client, _endpoint) = fixture.client(SOURCE).await?;
    wait_until("the store has a leader", SOON, || async {
        Ok(Some(leader(&client.members().await?)?.name.clone()))
    })
    .await
}

async fn find_node<'a>(fixture: &'a Fixture, member: &str) -> Result<&'a Node> {
    let pods = fixture.kubernetes.pods(&fixture.namespace, SOURCE).await?;
    let pod = pods.iter().find(|pod| pod.name_any() == member);
    fixture.local_cluster()?.node_of(pod.with_context(|| format!("{member} has no pod"))?)
}

/// Kills the pods whose names begin with `prefix`. Even a forced deletion would first let them shut down. They are deleted
/// afterwards, because the kubelet delays each further restart of a container longer.
async fn kill(fixture: &Fixture, prefix: &str) -> Result<()> {
    let mut pods = list_pods(fixture).await?;
    pods.retain(|pod| pod.name_any().starts_with(prefix));
    let processes = Process::list(&pods)?;
    ensure!(!processes.is_empty(), "no pod {prefix} runs");
    processes.iter().try_for_each(Process::kill)?;
    for pod in &pods {
        fixture.kubernetes.kill_pod(&pod.namespace().unwrap_or_default(), &pod.name_any()).await?;
    }
    sleep(DURATION).await;
    Ok(())
}

async fn disconnect(fixture: &Fixture, member: &str) -> Result<()> {
    let node = find_node(fixture, member).await?;
    node.disconnect()?;
    sleep(DURATION).await;
    node.reconnect()
}
