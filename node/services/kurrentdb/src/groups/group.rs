//! The definition of a group, and the subscription of Reckon that implements it.

use reckon_api::v1;
use reckon_base::limits;
use reckon_kurrentdb_api::groups::definition::Source as Given;
use reckon_kurrentdb_api::{self as api, groups};
use reckon_security::right::Action;
use serde::{Deserialize, Serialize};
use tonic::Status;

use super::name::GroupName;
use crate::filter::Filter;
use crate::needs::Needs;
use crate::read::Place;
use crate::refusal::{missing, shortened};
use crate::source::{ALL, Source};

/// The consumer strategies with the keys of their events, in the order of their numbers. From version 0.2.4 on, the
/// leader chooses the keys of the pinned ones itself.
const STRATEGIES: [(&str, &str); 4] = [
    ("DispatchToSingle", "event.event_id"),
    ("RoundRobin", "event.event_id"),
    ("Pinned", ""),
    ("PinnedByCorrelation", "event.correlation_id"),
];
const TICKS_PER_MILLISECOND: i64 = 10_000;

/// A group as its client has defined it. It is stored as JSON in the field `kurrentdb` of the subscription, so the names
/// of these fields cannot change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct Group {
    #[serde(flatten)]
    pub name: GroupName,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<Filter>,
    /// The first revision or position on the wire. −1: the end.
    pub start: i64,
    /// The client has named the position 0 of `$all`, and not its start.
    #[serde(default)]
    pub starts_at_origin: bool,
    pub strategy: String,
    pub resolve_links: bool,
    /// 0: no timeout.
    pub message_timeout_ms: i32,
    pub max_retry_count: i32,
    /// 0: no limit.
    pub max_subscriber_count: i32,
    pub live_buffer_size: i32,
    /// A group on `$all` without a filter also gets the metadata of streams, and tombstones.
    #[serde(default)]
    pub system_events: bool,
    /// The number of updates. Each one drops the consumers, even if no setting changes.
    #[serde(default)]
    pub updates: u64,
    // Reckon needs none of the others, and only reports them.
    pub history_buffer_size: i32,
    pub read_batch_size: i32,
    pub checkpoint_after_ms: i32,
    pub min_checkpoint_count: i32,
    pub max_checkpoint_count: i32,
    pub extra_statistics: bool,
}

impl Group {
    pub fn of(request: &groups::DefineRequest) -> Result<Self, Status> {
        let given = request.definition.as_ref().ok_or_else(|| missing("the group"))?;
        let settings =
            given.settings.as_ref().ok_or_else(|| missing("the field with the settings"))?;
        let (stream, all, place, filter) = match &given.source {
            Some(Given::Stream(it)) => (it.stream.as_ref(), None, Place::in_stream(it)?, None),
            Some(Given::All(it)) => {
                (None, Some(api::Empty {}), Place::in_all(it)?, it.filter.as_ref())
            }
            None => (given.old_stream.as_ref(), None, Place::at(settings.old_revision), None),
        };
        let numbered =
            (0..).zip(STRATEGIES).find(|(number, _)| *number == settings.strategy_number);
        let strategy = match (settings.strategy.as_str(), numbered) {
            ("", Some((_, (name, _)))) => name.to_owned(),
            ("", None) => settings.strategy_number.to_string(),
            (name, _) => shortened(name).to_owned(),
        };
        let milliseconds = |ms: Option<i32>, ticks: Option<i64>| {
            ms.unwrap_or_else(|| {
                i32::try_from(ticks.unwrap_or(0) / TICKS_PER_MILLISECOND).unwrap_or(i32::MAX)
            })
        };
        Ok(Self {
            name: GroupName::of(stream, all, &given.group)?,
            filter: filter.map(Filter::of).transpose()?,
            start: match place {
                Place::Start => 0,
                Place::At(number) => number.cast_signed(),
                Place::End => -1,
            },
            starts_at_origin: all.is_some() && place == Place::At(0),
            strategy,
            resolve_links: settings.resolve_links,
            message_timeout_ms: milliseconds(
                settings.message_timeout_ms,
                settings.message_timeout_ticks,
            ),
            max_retry_count: settings.max_retry_count,
            max_subscriber_count: settings.max_subscriber_count,
            live_buffer_size: settings.live_buffer_size,
            system_events: false,
            updates: 0,
            history_buffer_size: settings.history_buffer_size,
            read_batch_size: settings.read_batch_size,
            checkpoint_after_ms: milliseconds(
                settings.checkpoint_after_ms,
                settings.checkpoint_after_ticks,
            ),
            min_checkpoint_count: settings.min_checkpoint_count,
            max_checkpoint_count: settings.max_checkpoint_count,
            extra_statistics: settings.extra_statistics,
        })
    }

    /// `None`: the subscription is not a group.
    pub fn stored_in(subscription: &v1::Subscription) -> Option<Self> {
        let definition = subscription.definition.as_ref()?;
        serde_json::from_str(&definition.kurrentdb)
            .ok()
            .filter(|it: &Self| it.name.to_string() == definition.name)
    }

    pub fn source(&self) -> Result<Source, Status> {
        if self.name.stream == ALL {
            Source::all(self.filter.clone())
        } else {
            Source::named(self.name.stream.clone())
        }
    }

    pub const fn place(&self) -> Place {
        Place::at(self.start.cast_unsigned())
    }

    /// The rights on the source that its definition needs.
    pub fn source_needs(&self) -> Result<Needs, Status> {
        Ok(Needs::of_source(Action::StreamSubscribe, &self.source()?))
    }

    /// Checks the settings, and converts them. Sizes and times beyond the limits of Reckon become those limits.
    pub fn definition(&self) -> Result<v1::SubscriptionDefinition, Status> {
        use v1::start_from::Kind;
        let source = self.source()?;
        let start = match (u64::try_from(self.start), &source) {
            (Err(_end), _) => Kind::End(true),
            (Ok(version), Source::Stream(_)) => Kind::Version(version),
            (Ok(revision), Source::View { .. }) => Kind::Position(revision),
            (Ok(position), _) => Kind::Position(position.saturating_sub(1)),
        };
        let Some((_, key)) = STRATEGIES.iter().find(|(name, _)| *name == self.strategy) else {
            let known = STRATEGIES.map(|(name, _)| name).join(", ");
            return Err(self.name.failed(&format!(
                "has the strategy {:?}, must have one of {known}",
                self.strategy
            )));
        };
        if self.read_batch_size >= self.history_buffer_size {
            let (batch, buffer) = (self.read_batch_size, self.history_buffer_size);
            return Err(self.name.failed(&format!("has the read batch size {batch}, must have less than its history buffer size {buffer}")));
        }
        let or_highest =
            |number: i32| u32::try_from(number).ok().filter(|it| *it > 0).unwrap_or(u32::MAX);
        let mut definition = v1::SubscriptionDefinition {
            name: self.name.to_string(),
            selector: Some(source.selector()),
            start_from: Some(v1::StartFrom { kind: Some(start) }),
            key_expression: (*key).to_owned(),
            pool_size: or_highest(self.max_subscriber_count),
            ack_timeout_ms: or_highest(self.message_timeout_ms)
                .max(limits::KURRENTDB_ACK_TIMEOUT_MS_MIN)
                .into(),
            max_retries: Some(u32::try_from(self.max_retry_count).unwrap_or(0)),
            max_in_flight: limits::KURRENTDB_PENDING_MAX,
            buffer_size: self.live_buffer_size.max(1).cast_unsigned(),
            hold_key: Some(false),
            kurrentdb: serde_json::to_string(self).expect("a group has only texts and numbers"),
            ..v1::SubscriptionDefinition::default()
        };
        for setting in definition.settings() {
            if let reckon_api::definition::Field::Number { value, within, .. } = setting.field
                && let Some(number) = value.get()
            {
                value.set(number.clamp(*within.start(), *within.end()));
            }
        }
        Ok(definition)
    }
}
