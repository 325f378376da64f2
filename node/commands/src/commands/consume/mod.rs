//! `reckon consume`: prints the events of a subscription, or runs a command for each.

mod exec;
mod unhandled;

use std::cell::RefCell;
use std::ffi::OsString;
use std::time::Duration;

use reckon_api::client::{ConsumerOptions, Progress, Settlement};
use reckon_api::{Client, v1};
use tokio::sync::oneshot;

use self::exec::Exec;
use self::unhandled::{Unhandled, count_parked};
use crate::arguments::time::duration;
use crate::arguments::upcast::UpcastArgs;
use crate::failure::Failure;
use crate::output::events::{Shown, print};
use crate::output::failures::Failures;
use crate::output::{Output, print_notice, print_status_line, print_wait};
use crate::process::{consumer_name, termination_signal};

/// Consume a subscription: print its events, or run a command for each, and acknowledge them.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The command receives the event as a line of JSON on its standard input, and in the environment
variables RECKON_SUBSCRIPTION, RECKON_EVENT_ID, RECKON_EVENT_TYPE, RECKON_STREAM, RECKON_VERSION,
RECKON_POSITION, RECKON_ATTEMPT and RECKON_KEY. Events of one key are handled one after the other.

The exit code of the command decides what happens to the event:
  0                   the event is acknowledged
  75                  the event is retried
  a code of --park-on the event is parked
  any other           the event is retried, with the code as the reason
A command that outlasts the ack timeout by --extend-for is killed, and its event is retried.
Each failure is reported on standard error.

Examples:
  reckon consume billing
  reckon consume billing --limit 10 --output json | jq .type
  reckon consume billing --concurrency 4 --park-on 65 --exec ./bill --currency CHF")]
pub struct Consume {
    /// The name of the subscription.
    subscription: String,
    /// Run this command for each event. All words after it belong to the command, so this option must be the last one.
    #[arg(long, value_name = "PROGRAM [ARGUMENT]...", num_args = 1.., allow_hyphen_values = true)]
    exec: Vec<OsString>,
    /// An exit code of the command that parks the event. Can be repeated.
    #[arg(long, value_name = "CODE", requires = "exec", value_parser = clap::value_parser!(i32).range(1..=255))]
    park_on: Vec<i32>,
    /// How many commands run at the same time, each for an event of a different key.
    #[arg(long, value_name = "N", default_value_t = ConsumerOptions::CONCURRENCY_DEFAULT as u32, value_parser = clap::value_parser!(u32).range(1..))]
    concurrency: u32,
    /// End after this many deliveries. An event that is retried counts again.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// End when all existing events are handled, without waiting for retries. Fails if one has failed or is parked.
    #[arg(long)]
    until_caught_up: bool,
    #[command(flatten)]
    conversion: UpcastArgs,
    /// How long a command may run beyond the subscription's ack timeout.
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration, requires = "exec")]
    extend_for: Duration,
    /// How long to wait for running commands at the end.
    #[arg(long, value_name = "TIME", default_value = "25s", value_parser = duration)]
    drain_timeout: Duration,
}

impl Consume {
    /// `None`: it runs until a signal ends it.
    const fn describe_goal(&self) -> Option<&'static str> {
        match (self.until_caught_up, self.limit) {
            (true, _) => Some("the end of the subscription"),
            (false, Some(_)) => Some("its limit"),
            (false, None) => None,
        }
    }

    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let termination_signal = termination_signal()?;
        // An unavailable store ends the command if the consumer has never been open.
        let (give_up, never_opened) = oneshot::channel();
        let mut give_up = Some(give_up);

        let goal = self.describe_goal();
        let options = ConsumerOptions {
            name: consumer_name(),
            concurrency: self.concurrency as usize,
            limit: self.limit,
            until_caught_up: self.until_caught_up,
            drain_timeout: self.drain_timeout,
            ..ConsumerOptions::default()
        };
        let consumer = client
            .consumer(self.subscription.as_str())
            .options(options)
            .upcast(self.conversion.upcast)
            .accept_unconverted(self.conversion.accept_unconverted)
            .extend_for(self.extend_for)
            .observe(move |progress| match progress {
                Progress::Opened(opened) => {
                    give_up = None;
                    if opened.standby {
                        print_status_line("on standby");
                    }
                }
                Progress::Standby(true) => print_status_line("on standby"),
                Progress::Standby(false) => print_status_line("receiving events"),
                Progress::Interrupted(error) => match give_up.take() {
                    Some(give_up) => drop(give_up.send(error)),
                    None => print_wait(&error),
                },
                Progress::Outlasted(delivery) => print_notice(&describe_overrun(*delivery)),
                Progress::Hung { delivery, reason } => {
                    let retry = Settlement::retry(format!("{reason} (see --extend-for)"));
                    print_notice(&describe_failure(&delivery, &retry).unwrap_or(reason));
                }
                _ => {}
            });
        // With `--park-on`, the events that were parked earlier are expected.
        let expects_parking = self.until_caught_up && !self.park_on.is_empty();
        let parked_before =
            if expects_parking { count_parked(client, &self.subscription).await? } else { 0 };
        let exec = Exec::new(self.exec, self.park_on, &self.subscription);
        // A failure of this process ends the consumer. Neither the event nor the store causes it.
        let first_failure = RefCell::new(None::<Failure>);
        let output = RefCell::new(output);
        let unhandled = RefCell::new(Unhandled::default());
        let handler = async |delivery: v1::Delivery| {
            let mut failures = Failures::default();
            delivery.event.iter().for_each(|event| failures.add_event(event));
            failures.report(&mut output.borrow_mut())?;
            if let Some(exec) = &exec {
                let unable = |source| Failure::Input { name: exec.program(), source };
                let settlement = exec.run(&delivery).await.map_err(unable)?;
                output.borrow_mut().notices(describe_failure(&delivery, &settlement))?;
                if self.until_caught_up {
                    unhandled.borrow_mut().note(&delivery, &settlement);
                }
                return Ok(settlement);
            }
            let output = &mut **output.borrow_mut();
            // Flush before the acknowledgement: an acknowledged event must have been printed.
            print(&delivery.event.unwrap_or_default(), output, Shown::Position)?;
            output.flush()?;
            Ok(Settlement::Ack)
        };
        let (handler, first_failure) = (&handler, &first_failure);
        let shutdown = async {
            tokio::select! {
                () = termination_signal => {}
                () = exec::wait_for_hangup(), if exec.is_some() => {}
                Ok(error) = never_opened => drop(first_failure.replace(Some(error.into()))),
            }
            if let Some(goal) = goal {
                first_failure.borrow_mut().get_or_insert(Failure::Interrupted { goal });
            }
        };
        let ended = consumer
            .run_while(
                |delivery| async move {
                    let record = |failure| {
                        first_failure.borrow_mut().get_or_insert(failure);
                    };
                    handler(delivery).await.map_err(record).ok()
                },
                shutdown,
            )
            .await;
        if let Some(failure) = first_failure.take() {
            return Err(failure);
        }
        ended?;
        if self.until_caught_up {
            unhandled.take().check(client, &self.subscription, parked_before).await?;
        }
        Ok(())
    }
}

fn describe_overrun(delivery: v1::Delivery) -> String {
    let v1::Event { stream_id, version, .. } = delivery.event.unwrap_or_default();
    format!(
        "{stream_id}@{version}: the command outlasted its connection or its ack timeout, so the event is delivered again; \
         another consumer may have continued its key"
    )
}

/// A notice about an event that the command did not handle.
fn describe_failure(delivery: &v1::Delivery, settlement: &Settlement) -> Option<String> {
    let (reason, next) = match settlement {
        Settlement::Retry { reason, .. } => (reason, "is retried, or parked if no retry is left"),
        Settlement::Unavailable { reason, .. } => (reason, "is retried"),
        Settlement::Park { reason } => (reason, "is parked"),
        Settlement::Ack | Settlement::Skip => return None,
    };
    let v1::Event { stream_id, version, position, .. } = delivery.event.as_ref()?;
    let attempt = delivery.attempt;
    Some(format!(
        "{stream_id}@{version} at position {position}, attempt {attempt}: {reason}; the event {next}"
    ))
}
