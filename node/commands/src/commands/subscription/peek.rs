//! `reckon subscription peek`. It follows the selector from the checkpoint, so the subscription sees no consumer.

use std::collections::BTreeSet;

use futures::TryStreamExt as _;
use reckon_api::Client;
use reckon_api::client::{Changed, Followed};
use reckon_api::selector::{ALL_STREAM, literal_pattern};
use reckon_api::v1::start_from::Kind as Start;
use reckon_api::v1::{self, change_item, filter_term, selector};

use super::SubscriptionArgs;
use crate::arguments::read_from::From;
use crate::arguments::time::Moment;
use crate::arguments::upcast::UpcastArgs;
use crate::failure::Failure;
use crate::output::Output;
use crate::output::events::{self, Shown};
use crate::output::failures::Failures;
use crate::output::removed::{DOUBT, OVERTAKEN, report_left_out};
use crate::output::words::count;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon subscription peek billing
  reckon subscription peek billing --limit 1 --output json | jq .data")]
pub struct Peek {
    #[command(flatten)]
    target: SubscriptionArgs,
    /// Print at most this many events.
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    limit: u64,
    #[command(flatten)]
    conversion: UpcastArgs,
    /// Include the held events of deleted and truncated streams. Needs the right subscription/consume.
    #[arg(long)]
    held: bool,
}

impl Peek {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let request = v1::GetSubscriptionRequest { subscription: Some(self.target.reference()) };
        let subscription = client.get_subscription(request).await?;
        let checkpoint = subscription.checkpoint.unwrap_or_default();
        if self.held {
            return self.print_with_held(client, &checkpoint, output).await;
        }
        let pending = BTreeSet::from_iter(checkpoint.pending);
        let next_unprocessed = |from: u64| {
            pending.range(from..).next().copied().unwrap_or(from.max(checkpoint.next_position))
        };
        let definition = subscription.definition.unwrap_or_default();
        let follow = |start| client.follow(self.to_request(&definition, start));
        // Until its first checkpoint, a subscription starts where its definition says.
        let start = definition.start_from.and_then(|it| it.kind).filter(|_| checkpoint.at_us == 0);
        let mut following = follow(match start {
            Some(Start::End(_)) => Start::TimeUs(subscription.created_at_us),
            Some(start) => start,
            None => Start::Position(next_unprocessed(0)),
        });
        let (mut failures, mut left_out, mut is_overtaken) = (Failures::default(), None, false);
        let mut printed = 0;
        while printed < self.limit {
            // A follower would wait without end, for example for a missing master key.
            let next = tokio::time::timeout(client.options().deadline, following.try_next());
            let Ok(followed) = next.await else { return Err(self.explain_timeout(client).await) };
            if let Err(error) = &followed
                && let Some(position) = unconverted_position(error)
                && next_unprocessed(position) > position
            {
                following = follow(Start::Position(next_unprocessed(position)));
                continue;
            }
            let followed = followed?;
            left_out = left_out.or(following.take_left_out());
            is_overtaken |= following.take_overtaken();
            let Some(Followed::Events(batch)) = followed else { break };
            for event in &batch {
                if printed < self.limit && next_unprocessed(event.position) == event.position {
                    events::print(event, output, Shown::Position)?;
                    failures.add_event(event);
                    printed += 1;
                }
            }
            // Millions of processed events can follow one that waits for a retry.
            let next = batch.last().map_or(0, |last| last.position + 1);
            if next_unprocessed(next) > next {
                following = follow(Start::Position(next_unprocessed(next)));
            }
        }
        failures.filter = following.take_filter_failures();
        failures.report(output)?;
        report_left_out(left_out, None, output)?;
        let lag = if printed < self.limit { self.health(client).await?.lag_events } else { 0 };
        let unshown = format!(
            "the lag has {}; --held shows the held events of deleted and truncated streams",
            count(lag.saturating_sub(printed), "further event")
        );
        for (applies, notice) in [
            (is_overtaken, OVERTAKEN),
            (following.take_doubt(), DOUBT),
            (lag > printed, unshown.as_str()),
        ] {
            output.notices(applies.then(|| notice.to_owned()))?;
        }
        self.report_end(printed, lag, checkpoint.next_position, output)
    }

    /// Reads the changes of the subscription. Without a report, that acknowledges nothing.
    async fn print_with_held(
        &self,
        client: &Client,
        checkpoint: &v1::SubscriptionCheckpoint,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let waits = |position| {
            position >= checkpoint.next_position
                || checkpoint.pending.binary_search(&position).is_ok()
        };
        let first = *checkpoint.pending.first().unwrap_or(&checkpoint.next_position);
        let first = (checkpoint.at_us > 0).then_some(first);
        let mut changes = client.follow_changes(self.to_changes_request(client, first).await?);
        let mut failures = Failures::default();
        let mut notices = BTreeSet::new();
        let mut printed = 0;
        // A reopened call can repeat events.
        let mut last = None;
        while printed < self.limit {
            let next = tokio::time::timeout(client.options().deadline, changes.try_next());
            let Ok(answer) = next.await else { return Err(self.explain_timeout(client).await) };
            if let Err(error) = &answer
                && let Some(position) = unconverted_position(error).filter(|it| !waits(*it))
            {
                let request = self.to_changes_request(client, Some(position + 1)).await?;
                changes = client.follow_changes(request);
                continue;
            }
            let Some(Changed::Opened(batch) | Changed::Batch(batch)) = answer? else { break };
            notices.extend(
                batch.incomplete.then_some("some selected events are removed, and not held"),
            );
            notices.extend(batch.doubt.then_some(DOUBT));
            failures.filter = failures.filter.or(batch.filter_failures);
            for change in batch.changes {
                let Some(change_item::Kind::Event(event)) = change.kind else { continue };
                if waits(event.position) && printed < self.limit && last < Some(event.position) {
                    events::print(&event, output, Shown::Position)?;
                    failures.add_event(&event);
                    printed += 1;
                    last = Some(event.position);
                }
            }
            if batch.caught_up {
                break;
            }
        }
        failures.report(output)?;
        output.notices(notices.into_iter().map(str::to_owned))?;
        self.report_end(printed, 0, checkpoint.next_position, output)
    }

    /// Moves the first checkpoint of a reader to a position. `None`: it stays at the start of the subscription.
    async fn to_changes_request(
        &self,
        client: &Client,
        next_position: Option<u64>,
    ) -> Result<v1::FollowChangesRequest, Failure> {
        let mut request = v1::FollowChangesRequest {
            subscription: Some(self.target.reference()),
            accept_incomplete: true,
            ..Default::default()
        };
        if let Some(next_position) = next_position
            && let Some(Changed::Opened(batch)) =
                client.follow_changes(request.clone()).try_next().await?
            && let Some(first) = v1::ReaderCheckpoint::parse(&batch.checkpoint)
        {
            request.checkpoint =
                v1::ReaderCheckpoint { next_position, start_from: None, ..first }.to_text();
        }
        request.upcast = self.conversion.upcast;
        request.accept_unconverted = self.conversion.accept_unconverted;
        Ok(request)
    }

    fn report_end(
        &self,
        printed: u64,
        lag: u64,
        next_position: u64,
        output: &mut Output,
    ) -> Result<(), Failure> {
        for (applies, notice) in [
            (printed == 0 && lag == 0, "no new event waits"),
            (printed == self.limit, "--limit is reached: more events may wait"),
            // The store does not report replays, and only processed events can be parked.
            (
                next_position > 0,
                "parked events and their replays are not shown; replays count as lag",
            ),
        ] {
            output.notices(applies.then(|| notice.to_owned()))?;
        }
        Ok(())
    }

    async fn health(&self, client: &Client) -> Result<v1::SubscriptionHealth, Failure> {
        let request = v1::SubscriptionHealthRequest { subscription: Some(self.target.reference()) };
        Ok(client.subscription_health(request).await?.subscriptions.pop().unwrap_or_default())
    }

    async fn explain_timeout(&self, client: &Client) -> Failure {
        let health = match self.health(client).await {
            Ok(health) => health,
            Err(failure) => return failure,
        };
        let stall = if health.stalled { "; the subscription is stalled: " } else { "" };
        let last = format!("no further event was found{stall}{}", health.reason);
        Failure::WaitTimeout { wanted: "read to its end", waited: client.options().deadline, last }
    }

    fn to_request(
        &self,
        definition: &v1::SubscriptionDefinition,
        start: Start,
    ) -> v1::FollowRequest {
        let from = match start {
            Start::Beginning(_) => From::Start,
            Start::End(_) => From::End,
            Start::Position(at) | Start::Version(at) => From::At(at),
            Start::TimeUs(time_us) => From::Time(Moment(time_us)),
        };
        let is_position = matches!(start, Start::Position(_));
        // With the selector `stream` the start would be a version, but a checkpoint has only positions.
        let pattern = match definition.selector.as_ref().and_then(|it| it.kind.as_ref()) {
            Some(selector::Kind::Stream(stream)) if is_position && stream != ALL_STREAM => {
                Some(literal_pattern(stream))
            }
            _ => None,
        };
        let has_pattern = pattern.is_some();
        let kinds = [
            pattern.map(filter_term::Kind::StreamPattern),
            definition.partition.map(filter_term::Kind::Partition),
        ];
        let term = |kind| v1::FilterTerm { negate: false, kind: Some(kind) };
        v1::FollowRequest {
            from: Some(from.to_message()),
            selector: definition.selector.clone().filter(|_| !has_pattern),
            filter: Some(v1::Filter { terms: kinds.into_iter().flatten().map(term).collect() }),
            include_system: has_pattern,
            upcast: self.conversion.upcast,
            accept_unconverted: self.conversion.accept_unconverted,
            ..v1::FollowRequest::default()
        }
    }
}

/// The position of the event whose upcast has ended a call. That event may be parked already.
fn unconverted_position(error: &reckon_api::client::Error) -> Option<u64> {
    let is_upcast = error.reason() == Some(reckon_api::Reason::UpcastFailed);
    error.value("position").filter(|_| is_upcast)?.parse().ok()
}
