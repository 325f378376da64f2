//! Runs a command for each event.

use std::ffi::OsString;
use std::io;
use std::process::{ExitStatus, Stdio};

use reckon_api::client::Settlement;
use reckon_api::v1;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};

use crate::event_json::Printed;
use crate::process::TRACE_VARIABLE;

/// `EX_TEMPFAIL` of `sysexits.h`: the event is to be retried.
const EXIT_RETRY: i32 = 75;

/// A command, and the meaning of its exit codes.
#[derive(Debug)]
pub struct Exec {
    program: OsString,
    arguments: Vec<OsString>,
    /// Exit codes that park the event.
    park_on: Vec<i32>,
    subscription: String,
}

impl Exec {
    /// `None` if `words` is empty.
    pub fn new(words: Vec<OsString>, park_on: Vec<i32>, subscription: &str) -> Option<Self> {
        let mut words = words.into_iter();
        let program = words.next()?;
        let subscription = subscription.to_owned();
        Some(Self { program, arguments: words.collect(), park_on, subscription })
    }

    /// The name of the program, for messages.
    pub fn program(&self) -> String {
        self.program.to_string_lossy().into_owned()
    }

    /// Runs the command for one event. Fails if the command cannot be started.
    pub async fn run(&self, delivery: &v1::Delivery) -> io::Result<Settlement> {
        let none = v1::Event::default();
        let event = delivery.event.as_ref().unwrap_or(&none);
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).stdin(Stdio::piped()).kill_on_drop(true);
        // Ctrl-C sends a signal to the whole process group of a terminal. It must end only this program, which then
        // waits for the command.
        command.process_group(0);
        let numbers = [event.version, event.position, u64::from(delivery.attempt)];
        let [version, position, attempt] = numbers.map(|number| number.to_string());
        for (name, value) in [
            ("RECKON_SUBSCRIPTION", self.subscription.as_str()),
            ("RECKON_EVENT_ID", &event.event_id),
            ("RECKON_EVENT_TYPE", &event.event_type),
            ("RECKON_STREAM", &event.stream_id),
            ("RECKON_VERSION", &version),
            ("RECKON_POSITION", &position),
            ("RECKON_ATTEMPT", &attempt),
            ("RECKON_KEY", if delivery.key.is_empty() { &event.stream_id } else { &delivery.key }),
        ] {
            // An environment variable cannot contain a NUL. The command also receives the value on its standard input.
            if !value.contains('\0') {
                command.env(name, value);
            }
        }
        match event.traceparent.as_str() {
            "" => command.env_remove(TRACE_VARIABLE),
            context => command.env(TRACE_VARIABLE, context),
        };
        let mut group = ProcessGroup(command.spawn()?);
        let child = &mut group.0;
        let mut line = serde_json::to_vec(&Printed::from(event)).map_err(io::Error::from)?;
        line.push(b'\n');
        if let Some(mut stdin) = child.stdin.take() {
            // A command may ignore its input. Only its exit code counts.
            let _ = stdin.write_all(&line).await;
        }
        Ok(self.settlement(child.wait().await?))
    }

    fn settlement(&self, status: ExitStatus) -> Settlement {
        match status.code() {
            Some(0) => Settlement::Ack,
            Some(code) if self.park_on.contains(&code) => {
                Settlement::park(format!("the command ended with exit code {code}"))
            }
            Some(EXIT_RETRY) => Settlement::retry("the command asked for a retry"),
            Some(code) => Settlement::retry(format!("the command ended with exit code {code}")),
            None => Settlement::retry(format!("the command was killed: {status}")),
        }
    }
}

/// Completes at SIGHUP, which does not reach the process groups of the commands. Under `nohup` it never completes.
pub(crate) async fn wait_for_hangup() {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    if is_hangup_fatal(&status)
        && let Ok(mut hangups) = signal(SignalKind::hangup())
    {
        hangups.recv().await;
    } else {
        std::future::pending::<()>().await;
    }
}

/// SIGHUP is the lowest bit of the ignored signals.
fn is_hangup_fatal(process_status: &str) -> bool {
    let ignored = process_status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    ignored.is_some_and(|mask| u64::from_str_radix(mask.trim(), 16).is_ok_and(|it| it & 1 == 0))
}

/// A command with its own children. If it is dropped while the command runs, all are killed.
struct ProcessGroup(Child);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // A child has an id only until it is reaped, so the id cannot belong to another process.
        if let Some(leader) = self.0.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_hangup_stays_ignored() {
        let statuses = ["Pid:\t1\nSigIgn:\t0000000000001000", "SigIgn:\t0000000000001001", ""];
        assert_eq!(statuses.map(is_hangup_fatal), [true, false, false]);
    }

    async fn ran(script: &str) -> Settlement {
        let words = ["sh", "-c", script].map(OsString::from).to_vec();
        let exec = Exec::new(words, vec![3], "billing").unwrap();
        let event = v1::Event {
            stream_id: "orders-1".to_owned(),
            version: 7,
            event_type: "Placed".to_owned(),
            ..v1::Event::default()
        };
        let delivery = v1::Delivery { event: Some(event), attempt: 2, ..v1::Delivery::default() };
        exec.run(&delivery).await.unwrap()
    }

    #[tokio::test]
    async fn exit_code_settles_the_event() {
        assert_eq!(ran("exit 0").await, Settlement::Ack);
        assert_eq!(ran("exit 75").await, Settlement::retry("the command asked for a retry"));
        assert_eq!(ran("exit 3").await, Settlement::park("the command ended with exit code 3"));
        assert_eq!(ran("exit 1").await, Settlement::retry("the command ended with exit code 1"));
        assert!(matches!(ran("kill -9 $$").await, Settlement::Retry { .. }));
    }

    #[tokio::test]
    async fn command_receives_the_event() {
        let script = "read line; case \"$line\" in '{\"event_id\":'*'\"stream\":\"orders-1\"'*) ;; *) exit 1;; esac; \
             test \"$RECKON_SUBSCRIPTION $RECKON_STREAM $RECKON_VERSION $RECKON_EVENT_TYPE $RECKON_ATTEMPT $RECKON_KEY\" \
             = 'billing orders-1 7 Placed 2 orders-1'";
        assert_eq!(ran(script).await, Settlement::Ack);
    }

    #[tokio::test]
    async fn missing_command_is_an_error() {
        let exec = Exec::new(vec!["/does/not/exist".into()], Vec::new(), "billing").unwrap();
        assert!(exec.run(&v1::Delivery::default()).await.is_err());
    }
}
