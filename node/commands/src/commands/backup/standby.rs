//! `reckon standby` and `reckon restore --follow`.

use std::time::Duration;

use clap::Subcommand;
use reckon_api::v1::promote_standby_response::State;
use reckon_api::{Client, v1};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::show::{PrintedRestored, last_event, report_origin};
use crate::failure::Failure;
use crate::output::progress::ProgressLine;
use crate::output::{self, Output};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long a promotion is awaited without a new point or further bytes, besides `--timeout`. It covers the wait for
/// the source, and that for a location that does not answer.
const PROMOTION_PATIENCE: Duration = Duration::from_secs(30);

/// Show the state of a standby, or promote it. `reckon restore --follow` creates one.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon standby status -e standby-0:7430
  reckon standby promote -e standby-0:7430")]
pub struct Standby {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show the position and the lag of each endpoint. Fails if one does not advance, or cannot be promoted.
    #[command(after_help = "\
Examples:
  reckon standby status -e standby-0:7430 -e standby-1:7430
  reckon standby status --output json | jq .lag_ms")]
    Status,
    /// Close the source, and make the first endpoint the founder of the store that replaces it. Once the source is
    /// told to close, this cannot be taken back. Until then the request ends with the command.
    #[command(after_help = "\
Examples:
  reckon standby promote -e standby-0:7430
  reckon standby promote -e standby-0:7430 --approve-loss 5f0e6c1d9a7b3e42")]
    Promote {
        /// Continue without the last events of a source that does not close. The command shows this nonce with the
        /// loss.
        #[arg(long, value_name = "NONCE")]
        approve_loss: Option<String>,
    },
}

impl Standby {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        match self.command {
            Command::Status => show(client, output).await,
            Command::Promote { approve_loss } => {
                promote(client, approve_loss.unwrap_or_default(), output).await
            }
        }
    }
}

pub(crate) async fn follow(
    client: &Client,
    request: v1::FollowBackupsRequest,
    output: &mut Output,
) -> Result<(), Failure> {
    let before = client.ask_first_when_up(|node| client.status(node)).await?.standby;
    let answer =
        client.ask_first_when_up(|node| client.follow_backups(node, request.clone())).await?;
    if let Some(before) = before.filter(|it| it.cluster_id != request.cluster_id) {
        let old = output::escape_control(&before.cluster_id);
        output.notice(&format!(
            "the id of the new store was {old}: change it on all nodes of this standby"
        ))?;
    }
    let standby = answer.standby.unwrap_or_default();
    if output.is_json() {
        return output.json(&PrintedStandby::from(&standby));
    }
    let v1::StandbyStatus { from_cluster_id, cluster_id, .. } = standby;
    output.line(&output::escape_control(&format!(
        "the node is a standby of the store {from_cluster_id}, and can found or join only the store {cluster_id}; \
         `reckon standby status` shows its progress"
    )))
}

async fn show(client: &Client, output: &mut Output) -> Result<(), Failure> {
    #[derive(Serialize)]
    struct OfEndpoint<'a> {
        endpoint: &'a str,
        #[serde(flatten)]
        standby: PrintedStandby<'a>,
    }

    let mut failure = None;
    for (endpoint, answer) in
        client.ask_when_up(&client.options().endpoints, |it| client.status(it)).await
    {
        let problem = match answer.map(|status| (status.standby, status.cluster_id)) {
            Err(error) => Some(error.into()),
            Ok((None, id)) if id.is_empty() => {
                Some(Failure::usage(format!("{endpoint} is no standby: its volume is empty")))
            }
            Ok((None, id)) => Some(Failure::usage(format!(
                "{endpoint} is no standby: it is a member of the store {id}"
            ))),
            Ok((Some(status), _)) => {
                let standby = PrintedStandby::from(&status);
                if output.is_json() {
                    output.json(&OfEndpoint { endpoint: &endpoint, standby })?;
                } else {
                    output.line(&format!("{endpoint}: {}", standby.line()))?;
                }
                let now_us = u64::try_from(jiff::Timestamp::now().as_microsecond()).unwrap_or(0);
                output.notices(silence_notice(&endpoint, &status, now_us))?;
                (!status.error.is_empty()).then(|| Failure::Finding {
                    message: format!("{endpoint} does not advance, or cannot be promoted"),
                    hint: "its status above names the cause",
                })
            }
        };
        failure = failure.or(problem);
    }
    output.flush()?;
    failure.map_or(Ok(()), Err)
}

fn silence_notice(endpoint: &str, status: &v1::StandbyStatus, now_us: u64) -> Option<String> {
    let minutes = status.source_silence_ms(now_us)? / 60_000;
    Some(format!(
        "{endpoint} has had no sign of life from its source for {minutes} minutes, and may lack its last events"
    ))
}

async fn promote(
    client: &Client,
    approve_loss: String,
    output: &mut Output,
) -> Result<(), Failure> {
    let status = client.ask_first_when_up(|node| client.status(node)).await?;
    if status.node_id == 0 && status.standby.is_none() {
        return Err(Failure::usage(
            "the node is no standby: `reckon restore --follow` makes it one",
        ));
    }
    if let Some(standby) = status.standby.filter(|standby| standby.promotion.is_none()) {
        output
            .confirmation
            .ask(&format!("close the store `{}`, and replace it", standby.from_cluster_id))?;
    }
    let request = v1::PromoteStandbyRequest {
        volume_id: status.volume_id,
        activate: true,
        approve_loss,
        is_only_founder: false,
    };
    let patience = client.options().deadline + PROMOTION_PATIENCE;
    let (mut progress, mut reached, mut advanced_at) =
        (ProgressLine::start(), (0, 0), Instant::now());
    loop {
        let answer =
            client.ask_first_when_up(|node| client.promote_standby(node, request.clone())).await?;
        let standby = match answer.state.ok_or(Failure::NoAnswer)? {
            State::Promoted(promoted) => return print_promoted(promoted, output),
            State::Standby(standby) => standby,
        };
        let printed = PrintedStandby::from(&standby);
        if printed.loss_nonce.is_some_and(|nonce| nonce != request.approve_loss) {
            let mut message = printed.line();
            if !request.approve_loss.is_empty() {
                message += "; --approve-loss has another nonce, so nothing is approved";
            }
            let hint = if printed.is_announced {
                "the promotion stays requested, and loses nothing if the source returns; or repeat it with \
                 --approve-loss and the nonce"
            } else {
                "repeat it later, or with --approve-loss and the nonce; the request ends with this command, unless a \
                 write without an answer has reached the location: `reckon standby status` shows that"
            };
            return Err(Failure::Finding { message, hint });
        }
        if std::mem::replace(&mut reached, (standby.position, standby.bytes_done)) != reached
            && standby.error.is_empty()
        {
            advanced_at = Instant::now();
        }
        if advanced_at.elapsed() > patience {
            let hint = if printed.is_announced {
                "the source is told to close, so the promotion continues once this cause is gone"
            } else {
                "repeat it once this cause is gone; the request ends with this command, unless a write without an \
                 answer has reached the location: `reckon standby status` shows that"
            };
            return Err(Failure::Finding { message: printed.line(), hint });
        }
        progress.show(|| printed.line());
        sleep(POLL_INTERVAL).await;
    }
}

fn print_promoted(promoted: v1::PromotedStore, output: &mut Output) -> Result<(), Failure> {
    #[derive(Serialize)]
    struct Printed<'a> {
        #[serde(flatten)]
        store: PrintedRestored<'a>,
        is_lossless: bool,
        is_announced: bool,
    }

    let v1::PromotedStore { store, is_lossless, is_announced } = promoted;
    let store = store.unwrap_or_default();
    report_origin(&store, output)?;
    if !is_announced {
        output.notice("the source is not closed until this node can write to its location: keep its clients away")?;
    }
    output.notice(
        "erasures in the new store do not reach the source, only its backups: `reckon backup tidy` deletes them",
    )?;
    if output.is_json() {
        return output.json(&Printed {
            store: PrintedRestored::from(&store),
            is_lossless,
            is_announced,
        });
    }
    let loss =
        if is_lossless { "nothing is lost" } else { "any later events of the source are lost" };
    output.line(&output::escape_control(&format!(
        "the store {} replaces {}: all events below position {}, the last one from {}; {loss}",
        store.cluster_id,
        store.from_cluster_id,
        store.position,
        last_event(store.last_event_us)
    )))
}

/// The state of a standby.
#[derive(Debug, Serialize)]
pub struct PrintedStandby<'a> {
    url: &'a str,
    from_cluster_id: &'a str,
    cluster_id: &'a str,
    point_id: &'a str,
    position: u64,
    last_event_us: u64,
    lag_ms: u64,
    source_seen_us: u64,
    error: &'a str,
    bytes_total: u64,
    bytes_done: u64,
    is_promoting: bool,
    is_announced: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    loss_nonce: Option<&'a str>,
}

impl<'a> From<&'a v1::StandbyStatus> for PrintedStandby<'a> {
    fn from(status: &'a v1::StandbyStatus) -> Self {
        let promotion = status.promotion.as_ref();
        Self {
            url: &status.url,
            from_cluster_id: &status.from_cluster_id,
            cluster_id: &status.cluster_id,
            point_id: &status.point_id,
            position: status.position,
            last_event_us: status.last_event_us,
            lag_ms: status.lag_ms,
            source_seen_us: status.source_seen_us,
            error: &status.error,
            bytes_total: status.bytes_total,
            bytes_done: status.bytes_done,
            is_promoting: promotion.is_some(),
            is_announced: promotion.is_some_and(|it| it.is_announced),
            loss_nonce: promotion
                .map(|it| it.loss_nonce.as_str())
                .filter(|nonce| !nonce.is_empty()),
        }
    }
}

impl PrintedStandby<'_> {
    pub fn line(&self) -> String {
        let Self { from_cluster_id, cluster_id, lag_ms, position, bytes_done, bytes_total, .. } =
            *self;
        let mut parts = vec![format!(
            "standby of the store {from_cluster_id}, to become {cluster_id}: lag {lag_ms} ms"
        )];
        if !self.point_id.is_empty() {
            parts.push(format!(
                "it has all events below position {position}, last event {}",
                last_event(self.last_event_us)
            ));
            parts
                .push(format!("the source was last seen at {}", output::time(self.source_seen_us)));
        }
        if bytes_total > 0 {
            parts.push(format!("it has fetched {bytes_done} of {bytes_total} bytes of a backup"));
        }
        if !self.error.is_empty() {
            parts.push(self.error.to_owned());
        }
        parts.extend(match (self.loss_nonce, self.is_announced) {
            (Some(nonce), is_announced) => {
                let why = if is_announced { "has not sent its last increment (if it runs, it serves until it can upload, and its status shows why)" } else { "is not told to close, and may still serve" };
                Some(format!("the source {why}: the nonce {nonce} approves the loss of its events from position {position} on"))
            }
            (None, true) => Some("the promotion waits for the source to close".to_owned()),
            (None, false) => self.is_promoting.then(|| "the promotion is requested".to_owned()),
        });
        output::escape_control(&parts.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_is_silent_after_three_minutes() {
        let status = v1::StandbyStatus { source_seen_us: 1, ..Default::default() };
        assert_eq!(silence_notice("a", &status, 180_000_000), None);
        assert!(silence_notice("a", &status, 250_000_000).unwrap().contains("for 4 minutes"));
    }
}
