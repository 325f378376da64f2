//! Tests `reckon consume` with a broker in memory.

use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

use reckon_api::testing::{Broker, Outcome};
use reckon_api::{Reason, v1};
use tokio::process::Command;

async fn broker(streams: &[&str]) -> Broker {
    let broker = Broker::start(v1::SubscriptionDefinition::default()).await;
    for stream in streams {
        let event = v1::Event {
            stream_id: (*stream).to_owned(),
            event_type: "Placed".to_owned(),
            data: "{\"total\":7}".into(),
            ..v1::Event::default()
        };
        broker.offer(stream, event);
    }
    broker
}

/// Prepares `reckon consume`.
fn consume(broker: &Broker, arguments: &[&str]) -> Command {
    let mut command = Command::from(crate::program::reckon());
    let endpoint = broker.address.to_string();
    command.args(["-e", &endpoint, "consume", "billing"]).args(arguments);
    command
}

/// Runs `reckon consume` and returns the exit code, standard output and standard error.
async fn consumed(broker: &Broker, arguments: &[&str]) -> (i32, String, String) {
    let output = consume(broker, arguments).output().await.unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

fn outcomes(broker: &Broker) -> Vec<(u64, Outcome)> {
    broker.settled().into_iter().map(|settled| (settled.position, settled.outcome)).collect()
}

#[tokio::test]
async fn events_are_printed_and_acknowledged() {
    let broker = broker(&["a", "b", "a"]).await;
    let (code, stdout, stderr) = consumed(&broker, &["--until-caught-up", "-o", "json"]).await;
    assert_eq!((code, stderr.as_str()), (0, ""));
    assert_eq!(stdout.lines().count(), 3);
    for line in stdout.lines() {
        let event: serde_json::Value = serde_json::from_str(line).unwrap();
        assert_eq!(event["data"]["total"], 7);
    }
    assert_eq!(outcomes(&broker).len(), 3);
    assert!(outcomes(&broker).iter().all(|(_, outcome)| *outcome == Outcome::Ack));
}

#[tokio::test]
async fn limit_ends_the_consumer() {
    let broker = broker(&["a", "b", "c"]).await;
    let (code, stdout, _) = consumed(&broker, &["--limit", "2"]).await;
    assert_eq!((code, stdout.lines().count(), outcomes(&broker).len()), (0, 2, 2));
}

#[tokio::test]
async fn exit_code_of_the_command_settles_events() {
    let broker = broker(&["done", "again", "odd", "poison"]).await;
    let script = "test $RECKON_ATTEMPT = 1 || exit 0; \
         case $RECKON_STREAM in done) exit 0;; again) exit 75;; odd) exit 9;; *) exit 65;; esac";
    let arguments = ["--limit", "6", "--park-on", "65", "--exec", "sh", "-c", script];
    let (code, _, stderr) = consumed(&broker, &arguments).await;
    assert_eq!((code, stderr.lines().count()), (0, 3), "{stderr}");
    let parked =
        "at position 3, attempt 1: the command ended with exit code 65; the event is parked";
    assert!(stderr.contains(parked), "{stderr}");
    let found = outcomes(&broker);
    for expected in [
        (0, Outcome::Ack),
        (1, Outcome::Retry("the command asked for a retry".to_owned(), None)),
        (1, Outcome::Ack),
        (2, Outcome::Retry("the command ended with exit code 9".to_owned(), None)),
        (2, Outcome::Ack),
        (3, Outcome::Park("the command ended with exit code 65".to_owned())),
    ] {
        assert!(found.contains(&expected), "{expected:?} is not in {found:?}");
    }
}

#[tokio::test]
async fn only_unhandled_event_fails_the_catch_up() {
    for (stream, expected) in [("poison", 0), ("broken", 1)] {
        let broker = broker(&["done", stream]).await;
        let script = "case $RECKON_STREAM in poison) exit 65;; broken) exit 9;; esac";
        let arguments =
            ["--until-caught-up", "--limit=2", "--park-on", "65", "--exec", "sh", "-c", script];
        let (code, _, stderr) = consumed(&broker, &arguments).await;
        assert_eq!(code, expected, "{stream}: {stderr}");
        assert_eq!(stderr.contains("has failed for 1 event, first at position 1"), expected == 1);
    }
}

#[tokio::test]
async fn sigterm_waits_for_the_running_command() {
    let broker = broker(&["a", "a"]).await;
    let script = "kill -TERM $PPID; exit 0";
    let (code, _, stderr) = consumed(&broker, &["--exec", "sh", "-c", script]).await;
    assert_eq!(code, 0, "{stderr}");
    assert_eq!(outcomes(&broker)[0], (0, Outcome::Ack));
    assert_eq!(broker.calls().1, 1, "the client must end the call properly");
}

#[tokio::test]
async fn signal_before_the_end_is_a_failure() {
    for (end, signal) in [("--until-caught-up", "INT"), ("--limit=2", "TERM")] {
        let broker = broker(&["a", "a"]).await;
        let script = format!("kill -{signal} $PPID; exec sleep 30");
        let arguments = [end, "--drain-timeout=1ms", "--exec", "sh", "-c", &script];
        let (code, _, stderr) = consumed(&broker, &arguments).await;
        assert_eq!(code, 1, "{stderr}");
        assert!(stderr.contains("a signal has ended the command"), "{stderr}");
    }
}

#[tokio::test]
async fn interrupted_process_group_counts_no_failure() {
    let broker = broker(&["a"]).await;
    // Ctrl-C signals the whole process group of a terminal. The consumer's group has the consumer's process id.
    let script = "kill -s INT -- -$PPID; exec sleep 30";
    let arguments = ["--drain-timeout", "500ms", "--exec", "sh", "-c", script];
    let output = consume(&broker, &arguments).process_group(0).kill_on_drop(true).output().await;
    let output = output.unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(broker.delivered(), 1);
    // With `max_retries` 0 a single retry would park the event.
    assert_eq!(outcomes(&broker), []);
}

#[tokio::test]
async fn hanging_command_is_killed_with_its_children() {
    let definition = v1::SubscriptionDefinition { ack_timeout_ms: 400, ..Default::default() };
    let broker = Broker::start(definition).await;
    broker.offer("a", v1::Event::default());
    let script = "(sleep 60; echo survived) & wait";
    let arguments = ["--limit", "2", "--extend-for", "1ms", "--exec", "sh", "-c", script];
    let (code, stdout, stderr) = consumed(&broker, &arguments).await;
    assert_eq!((code, stdout.as_str()), (0, ""), "{stderr}");
    let reason = "the handler did not end within 401 ms";
    assert_eq!(stderr.matches(reason).count(), 2, "{stderr}");
    assert_eq!(outcomes(&broker), vec![(0, Outcome::Retry(reason.to_owned(), None)); 2]);
}

#[tokio::test]
async fn missing_command_ends_the_consumer() {
    let broker = broker(&["a"]).await;
    let (code, _, stderr) = consumed(&broker, &["--exec", "/does/not/exist"]).await;
    assert_eq!(code, 2, "{stderr}");
    assert!(stderr.contains("/does/not/exist"), "{stderr}");
    assert_eq!(outcomes(&broker), [], "no retry is counted");
    assert_eq!(broker.calls().1, 1, "the client must end the call properly");
}

#[tokio::test]
async fn closed_output_counts_no_failure() {
    let broker = broker(&["a", "a", "b"]).await;
    // Unlike closing a pipe, a shutdown also affects the copies in processes that other tests are starting.
    let (output, _peer) = UnixStream::pair().unwrap();
    output.shutdown(Shutdown::Write).unwrap();
    let status = consume(&broker, &[]).stdout(OwnedFd::from(output)).status().await.unwrap();
    assert_eq!(status.code(), Some(0));
    assert_eq!(outcomes(&broker), []);
    assert_eq!(broker.calls().1, 1, "the client must end the call properly");
}

#[tokio::test]
async fn unknown_subscription_is_refused_with_a_hint() {
    let broker = broker(&[]).await;
    broker.refuse(Reason::SubscriptionNotFound, []);
    let (code, _, stderr) = consumed(&broker, &[]).await;
    assert_eq!(code, 1, "{stderr}");
    assert!(stderr.contains("[SUBSCRIPTION_NOT_FOUND]") && stderr.contains("hint: "), "{stderr}");
}
