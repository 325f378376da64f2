//! `kubectl reckon logs`.

use std::time::Duration;

use futures::stream::{BoxStream, select_all};
use futures::{AsyncBufReadExt as _, StreamExt as _, TryStreamExt as _};
use k8s_openapi::api::core::v1::Pod;
use kube::api::LogParams;
use kube::{Api, ResourceExt};
use reckon_crds::pods::NODE_CONTAINER;
use serde::Serialize;

use super::pods;
use super::target::Store;
use crate::arguments::time::duration;
use crate::failure::Failure;
use crate::format::FAINT;
use crate::output::{self, Output};

/// Print the logs of all pods of the store. Each line starts with the name of its pod.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  kubectl reckon orders logs
  kubectl reckon logs --store orders --follow --tail 20
  kubectl reckon orders logs --since 1h --output json | jq -r 'select(.pod == \"orders-0\").line'")]
pub struct Logs {
    /// Continue with new lines as they are written, until interrupted.
    #[arg(long, short)]
    follow: bool,

    /// Start with the last lines of each pod, this many. Default: all lines.
    #[arg(long, value_name = "LINES", value_parser = clap::value_parser!(i64).range(0..))]
    tail: Option<i64>,

    /// Only lines that are not older than this, such as 10s, 5m or 1h.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    since: Option<Duration>,

    /// Print the logs of the previous containers, from before their last restart.
    #[arg(long, short, conflicts_with = "follow")]
    previous: bool,
}

#[derive(Debug, Serialize)]
struct PrintedLine<'a> {
    pod: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
}

/// The name of a pod with a line of its log, or with the error that ended the log.
type Line = (String, Result<String, String>);

impl Logs {
    /// Fails if no pod returns its logs.
    pub async fn run(self, store: &Store, output: &mut Output) -> Result<(), Failure> {
        let all: Api<Pod> = Api::namespaced(store.client.clone(), &store.namespace);
        let listed = pods::PodTunnel::new(store).list().await;
        let listed = listed.map_err(Failure::cluster("the pods of the store"))?;
        let mut names: Vec<String> = listed.iter().map(ResourceExt::name_any).collect();
        names.sort_unstable();

        let parameters = self.parameters();
        let opened = names.iter().map(|pod| open(&all, pod, &parameters));
        let mut lines = Vec::new();
        let mut refused = None;
        for (pod, opened) in names.iter().zip(futures::future::join_all(opened).await) {
            match opened {
                Ok(stream) => lines.push(stream),
                // Some pods may not run yet. Print the logs of the others.
                Err(error) => {
                    let why = Failure::cluster("its log")(error);
                    print(&(pod.clone(), Err(why.to_string())), output)?;
                    refused = Some(why);
                }
            }
        }
        if lines.is_empty() {
            output.flush()?;
            return Err(refused.unwrap_or_else(|| pods::no_pods(&store.name, &store.namespace)));
        }
        if !self.follow {
            // Print the pods one after the other, so that the log of each pod stays together.
            for mut stream in lines {
                while let Some(line) = stream.next().await {
                    print(&line, output)?;
                }
            }
            return Ok(());
        }
        let mut lines = select_all(lines);
        while let Some(line) = lines.next().await {
            print(&line, output)?;
            output.flush()?;
        }
        Ok(())
    }

    fn parameters(&self) -> LogParams {
        LogParams {
            container: Some(NODE_CONTAINER.to_owned()),
            follow: self.follow,
            previous: self.previous,
            tail_lines: self.tail,
            since_seconds: self.since.map(|since| since.as_secs().max(1).cast_signed()),
            ..LogParams::default()
        }
    }
}

async fn open(
    all: &Api<Pod>,
    pod: &str,
    parameters: &LogParams,
) -> Result<BoxStream<'static, Line>, kube::Error> {
    let pod = pod.to_owned();
    let lines = all.log_stream(&pod, parameters).await?.lines();
    let lines = lines.map_err(|error| format!("its log: {error}"));
    Ok(lines.map(move |line| (pod.clone(), line)).boxed())
}

fn print((pod, line): &Line, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        let (line, error) = (line.as_deref().ok(), line.as_ref().err().map(String::as_str));
        return output.json(&PrintedLine { pod, line, error });
    }
    let name = output.paint(pod, FAINT);
    match line {
        // Escape control characters, because log lines can contain data of clients.
        Ok(line) => output.line(&format!("{name}  {}", output::escape_control(line))),
        Err(error) => output.line(&format!("{name}  {}", output::escape_control(error))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_converted_to_log_parameters() {
        let logs = Logs {
            follow: true,
            tail: Some(20),
            since: Some(Duration::from_mins(90)),
            previous: false,
        };
        let parameters = logs.parameters();
        assert_eq!(parameters.container.as_deref(), Some("node"));
        assert_eq!((parameters.follow, parameters.tail_lines), (true, Some(20)));
        assert_eq!(parameters.since_seconds, Some(5_400));
        let moment = Logs { since: Some(Duration::from_millis(1)), ..logs };
        assert_eq!(moment.parameters().since_seconds, Some(1), "0 would mean all lines");
    }
}
