//! Watches the logs, the alerts and the processes of all pods during the soak, and judges them at its end.

use std::{collections::HashSet, time::Duration};

use anyhow::{Result, ensure};
use k8s_openapi::{api::core::v1::Pod, jiff::Timestamp};
use kube::{Api, ResourceExt, api::ListParams};
use tokio::time::sleep;

use super::{
    alerts::Prometheus,
    faults::Outage,
    installation::is_of_earlier_release,
    logs::Logs,
    usage::{Thirds, Usage},
};
use crate::suite::Fixture;

/// Shorter than the life of any pod.
const INTERVAL: Duration = Duration::from_secs(2);

/// With longer outages, too little time would remain in which an error counts.
const OUTAGES_PERCENT_MAX: i64 = 67;

/// The most findings in the message of a failure.
const SHOWN_MAX: usize = 50;

/// An error in a log, or an alert.
#[derive(Debug)]
pub struct Finding {
    pub at: Timestamp,
    pub text: String,
}

pub struct Observer<'a> {
    fixture: &'a Fixture,
    logs: Logs,
    prometheus: Prometheus,
    usage: Usage,
    /// The UIDs of the pods of the earlier release. Their errors do not count.
    earlier_pods: HashSet<String>,
}

impl<'a> Observer<'a> {
    pub async fn start(fixture: &'a Fixture) -> Result<Self> {
        Ok(Self {
            fixture,
            logs: Logs::new(fixture.local_cluster()?),
            prometheus: Prometheus::start(&list_pods(fixture).await?).await?,
            usage: Usage::default(),
            earlier_pods: HashSet::new(),
        })
    }

    /// Observes until `work` ends.
    pub async fn during<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let observing = async {
            loop {
                self.observe().await?;
                sleep(INTERVAL).await;
            }
        };
        tokio::select! {
            outcome = work => outcome,
            failure = observing => failure,
        }
    }

    /// Prints what it has seen. Fails for a leak, a panic, and an error or alert outside the outages.
    pub fn check(&self, outages: &[Outage], thirds: &Thirds) -> Result<()> {
        let progress = self.fixture.progress;
        let mut problems = Vec::new();
        for growth in self.usage.compare(thirds)? {
            progress.print(&growth);
            problems.extend(growth.is_excessive().then(|| growth.to_string()));
        }
        let errors: Vec<_> = self.logs.errors(&self.earlier_pods).collect();
        let alerts = self.prometheus.alerts();
        for finding in errors.iter().copied().chain(alerts) {
            let outage = outages.iter().find(|outage| outage.time.contains(&finding.at));
            let line = format!("{} {}", finding.at, finding.text);
            match outage.filter(|_| !finding.text.contains("panicked")) {
                Some(outage) => progress.print(format_args!("during {:?}: {line}", outage.fault)),
                None => problems.push(line),
            }
        }
        let percent = share_percent(outages, thirds.last.end);
        progress.print(format_args!(
            "{} errors in {} lines of logs, {} alerts; the {} outages took {percent}% of the time",
            errors.len(),
            self.logs.lines(),
            alerts.len(),
            outages.len()
        ));
        if percent > OUTAGES_PERCENT_MAX {
            problems.push(format!("outages took {percent}%, at most {OUTAGES_PERCENT_MAX}% may"));
        }
        let shown = problems[..problems.len().min(SHOWN_MAX)].join("\n");
        ensure!(problems.is_empty(), "{} problems:\n{shown}", problems.len());
        Ok(())
    }

    async fn observe(&mut self) -> Result<()> {
        let pods = list_pods(self.fixture).await?;
        let earlier = pods.iter().filter(|pod| is_of_earlier_release(pod));
        self.earlier_pods.extend(earlier.filter_map(ResourceExt::uid));
        self.logs.read()?;
        self.usage.measure(&pods)?;
        self.prometheus.set_targets(&pods)?;
        self.prometheus.read_alerts().await
    }
}

/// The pods of all namespaces.
pub async fn list_pods(fixture: &Fixture) -> Result<Vec<Pod>> {
    let pods: Api<Pod> = Api::all(fixture.kubernetes.client());
    Ok(pods.list(&ListParams::default()).await?.items)
}

fn share_percent(outages: &[Outage], end: Timestamp) -> i64 {
    let start = outages.first().map_or(end, |outage| outage.time.start);
    let seconds = outages.iter().map(|it| it.time.end.duration_since(it.time.start).as_secs());
    seconds.sum::<i64>() * 100 / end.duration_since(start).as_secs().max(1)
}
