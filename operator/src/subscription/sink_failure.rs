//! Reads from the end of a sink pod's log why the pod exited.

use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Client, ResourceExt};
use reckon_crds::Subscription;

use super::sink::{self, Destination, LABEL_SUBSCRIPTION};
use crate::requests::api;
use crate::requests::{Error, bounded};
use crate::start_problem;
use crate::store::resources::ANNOTATION_CONFIGURATION;

/// What the command line prints before its final error, at the beginning of a line.
const ERROR_PREFIX: &str = "error: ";

/// The answer that the final error contains if the endpoint is gone permanently.
const GONE: &str = "410 Gone";

/// Why a pod of the sink exited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SinkFailure {
    /// The error as a sentence.
    pub message: String,
    /// The endpoint of the current definition is gone permanently.
    pub gone: bool,
}

/// The error with which a pod of the sink last exited, if the pod is not ready again; or else why a pod does not start.
pub(crate) async fn sink_failure(
    client: &Client,
    subscription: &Subscription,
    destination: Destination<'_>,
) -> Result<Option<SinkFailure>, Error> {
    let namespace = subscription.namespace().unwrap_or_default();
    let label = format!("{LABEL_SUBSCRIPTION}={}", subscription.name_any());
    let pods = api::<Pod>(client, &namespace);
    let pods = bounded(pods.list(&ListParams::default().labels(&label))).await?;
    let configuration = destination.configuration();
    let failures = pods.iter().filter_map(|pod| exit_error(pod, &configuration));
    // Other pods may not have sent a request to the endpoint yet.
    let unstarted = || {
        let problem = pods.iter().find_map(|pod| start_problem::describe(pod, sink::CONTAINER))?;
        let message =
            format!("A pod of the sink does not start: {}.", problem.trim_end_matches('.'));
        Some(SinkFailure { message, gone: false })
    };
    Ok(failures.max_by_key(|failure| failure.gone).or_else(unstarted))
}

/// The error with which a pod exited. It concerns the current endpoint only if the pod has this configuration.
fn exit_error(pod: &Pod, configuration: &str) -> Option<SinkFailure> {
    let containers = pod.status.as_ref()?.container_statuses.as_ref()?;
    let container = containers.iter().find(|it| it.name == sink::CONTAINER && !it.ready)?;
    let waiting =
        container.state.as_ref().and_then(|state| state.waiting.as_ref()?.reason.as_deref());
    if matches!(waiting, Some("ErrImagePull" | "ImagePullBackOff")) {
        return Some(SinkFailure {
            message: format!("The image {} cannot be pulled.", container.image),
            gone: false,
        });
    }
    let mut states =
        [container.state.as_ref(), container.last_state.as_ref()].into_iter().flatten();
    let ended = states.find_map(|state| state.terminated.as_ref())?;
    let mut lines = ended.message.as_ref()?.lines().rev();
    let error = lines.find_map(|line| line.strip_prefix(ERROR_PREFIX))?.trim();
    let of_pod = pod.annotations().get(ANNOTATION_CONFIGURATION);
    let is_current = of_pod.is_some_and(|of_pod| of_pod == configuration)
        && pod.metadata.deletion_timestamp.is_none();
    Some(SinkFailure {
        message: format!("The sink exited with an error: {error}."),
        gone: is_current && error.contains(GONE),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn last_error_of_the_log_is_reported() {
        let pod = |ready: bool, terminated: serde_json::Value| -> Pod {
            let container = json!({
                "name": "sink", "image": "", "imageID": "", "ready": ready, "restartCount": 1,
                "state": { "waiting": { "reason": "CrashLoopBackOff" } },
                "lastState": { "terminated": terminated },
            });
            let proxy = json!({
                "name": "istio-proxy", "image": "", "imageID": "", "ready": true, "restartCount": 0,
            });
            let status = json!({ "containerStatuses": [proxy, container] });
            let metadata = json!({ "annotations": { ANNOTATION_CONFIGURATION: "current" } });
            let pod = json!({ "metadata": metadata, "status": status });
            serde_json::from_value(pod).expect("a pod")
        };
        let log = "INFO delivering\nERROR an error: 1\nerror: the sink is gone: 410 Gone: error: 7\n\
                   hint: another";
        let terminated = json!({ "exitCode": 1, "message": log });
        let ended = pod(false, terminated.clone());
        let message =
            "The sink exited with an error: the sink is gone: 410 Gone: error: 7.".to_owned();
        for (configuration, gone) in [("current", true), ("changed", false)] {
            let failure = SinkFailure { message: message.clone(), gone };
            assert_eq!(exit_error(&ended, configuration), Some(failure));
        }
        assert_eq!(exit_error(&pod(false, json!({ "exitCode": 137 })), "current"), None);
        assert_eq!(exit_error(&pod(true, terminated), "current"), None, "the pod is ready again");
    }
}
