//! Why a pod of a store or a sink does not start, in the words of Kubernetes.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};

const CRASH_LOOP: &str = "CrashLoopBackOff";

/// The reasons of waiting containers that are a problem.
const REASONS: [&str; 7] = [
    CRASH_LOOP,
    "CreateContainerConfigError",
    "CreateContainerError",
    "ErrImageNeverPull",
    "ErrImagePull",
    "ImagePullBackOff",
    "InvalidImageName",
];

/// The maximum length of a quotation.
const MESSAGE_CHARS_MAX: usize = 240;

/// `own` is the name of Reckon's container. A problem of another one is named with its container.
pub fn describe(pod: &Pod, own: &str) -> Option<String> {
    let status = pod.status.as_ref()?;
    let containers =
        status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    let problems = containers.filter_map(|it| Some((it.name.as_str(), describe_waiting(it)?)));
    match problems.min_by_key(|(name, _)| *name != own) {
        Some((name, problem)) if name == own => return Some(problem),
        Some((name, problem)) => return Some(format!("container {name}: {problem}")),
        None => {}
    }
    let mut conditions = status.conditions.iter().flatten();
    let unschedulable = conditions.find(|one| {
        one.type_ == "PodScheduled"
            && one.status == "False"
            && one.reason.as_deref() == Some("Unschedulable")
    })?;
    Some(quote("Unschedulable", unschedulable.message.as_deref()))
}

fn describe_waiting(container: &ContainerStatus) -> Option<String> {
    let state = container.state.as_ref()?;
    let (reason, message) = match &state.terminated {
        // The kubelet shows each further crash before it waits again.
        Some(exit) if exit.exit_code != 0 && container.restart_count > 0 => (CRASH_LOOP, None),
        _ => {
            let waiting = state.waiting.as_ref()?;
            (
                waiting.reason.as_deref().filter(|reason| REASONS.contains(reason))?,
                waiting.message.as_deref(),
            )
        }
    };
    // The message of a backoff names only its delay.
    let exit =
        container.state.iter().chain(&container.last_state).find_map(|it| it.terminated.as_ref());
    let cause = exit.and_then(|exit| match exit.reason.as_deref()? {
        "OOMKilled" => Some("the container has exceeded its memory limit"),
        "StartError" => exit.message.as_deref(),
        _ => None,
    });
    Some(quote(reason, cause.or(message)))
}

fn quote(reason: &str, message: Option<&str>) -> String {
    let message: String = message.unwrap_or_default().chars().take(MESSAGE_CHARS_MAX).collect();
    if message.is_empty() { reason.to_owned() } else { format!("{reason}: {message}") }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_repeated_crash_is_a_problem() {
        for (restarts, problem) in [(0, None), (2, Some(CRASH_LOOP))] {
            let container = json!({
                "name": "node", "image": "", "imageID": "", "ready": false, "restartCount": restarts,
                "state": { "terminated": { "exitCode": 1, "reason": "Error" } },
            });
            assert_eq!(
                describe_waiting(&serde_json::from_value(container).unwrap()).as_deref(),
                problem
            );
        }
    }

    #[test]
    fn crash_loop_names_the_memory_limit() {
        let container = json!({
            "name": "node", "image": "", "imageID": "", "ready": false, "restartCount": 3,
            "state": { "waiting": { "reason": "CrashLoopBackOff", "message": "back-off 40s" } },
            "lastState": { "terminated": { "exitCode": 137, "reason": "OOMKilled" } },
        });
        let pod = json!({ "status": { "containerStatuses": [container] } });
        let problem = describe(&serde_json::from_value(pod).unwrap(), "node").unwrap();
        assert_eq!(problem, "CrashLoopBackOff: the container has exceeded its memory limit");
    }
}
