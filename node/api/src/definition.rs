//! The settings of subscriptions, with their defaults, limits, feature levels and help texts.
//!
//! A setting is a field of a definition with a number, a text, or yes or no. The node checks definitions by this list,
//! the operator reads resources by it, and the command line has one option for each setting.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::ops::RangeInclusive;

use crate::v1::{self, start_from};

/// The longest backoff between two deliveries of an event, in milliseconds.
pub const RETRY_BACKOFF_MS_MAX: u64 = 24 * HOUR_MS;

const HOUR_MS: u64 = 3_600 * 1_000;

/// The feature level that every store has.
const FIRST_LEVEL: u32 = 1;
/// The feature level from which members keep the field `kurrentdb`.
const KURRENTDB_LEVEL: u32 = 7;

/// A setting of a definition.
#[derive(Debug)]
pub struct Setting<'a> {
    /// The name of the field in the protocol. Fields of the sink start with `sink.`.
    pub name: &'static str,
    /// What the setting does, for the help of the command line.
    pub help: &'static str,
    /// The feature level from which a store accepts a value other than the default. Below it, members of an older
    /// version would drop the value.
    pub feature_level: u32,
    pub field: Field<'a>,
}

/// The value of a setting, with its default and its limits.
#[derive(Debug)]
pub enum Field<'a> {
    Number {
        value: &'a mut dyn Number,
        default: u64,
        within: RangeInclusive<u64>,
    },
    /// A text of at most `bytes_max` bytes. The default is an empty text.
    Text {
        value: &'a mut String,
        bytes_max: usize,
    },
    /// The default is only for new subscriptions: see [`v1::SubscriptionDefinition::fill_flags`].
    Flag {
        value: &'a mut Option<bool>,
        default: bool,
    },
}

/// A field with a number.
pub trait Number: Debug {
    /// `None`: the number is not set.
    fn get(&self) -> Option<u64>;
    /// Sets the number, or the largest one that the field can have.
    fn set(&mut self, number: u64);
}

impl Number for u64 {
    fn get(&self) -> Option<u64> {
        Some(*self).filter(|number| *number != 0)
    }

    fn set(&mut self, number: u64) {
        *self = number;
    }
}

impl Number for u32 {
    fn get(&self) -> Option<u64> {
        u64::from(*self).get()
    }

    fn set(&mut self, number: u64) {
        *self = Self::try_from(number).unwrap_or(Self::MAX);
    }
}

/// A number that can be set to 0.
impl Number for Option<u32> {
    fn get(&self) -> Option<u64> {
        self.map(u64::from)
    }

    fn set(&mut self, number: u64) {
        self.insert(0).set(number);
    }
}

impl Field<'_> {
    fn is_default(&self) -> bool {
        match self {
            Self::Number { value, default, .. } => {
                value.get().is_none_or(|number| number == *default)
            }
            Self::Text { value, .. } => value.is_empty(),
            Self::Flag { value, default } => value.is_none_or(|flag| flag == *default),
        }
    }

    fn reset(self) {
        match self {
            Self::Number { value, default, .. } => value.set(default),
            Self::Text { value, .. } => value.clear(),
            Self::Flag { value, .. } => *value = None,
        }
    }
}

impl<'a> Setting<'a> {
    fn number(
        name: &'static str,
        value: &'a mut dyn Number,
        default: u64,
        within: RangeInclusive<u64>,
        help: &'static str,
    ) -> Self {
        Self {
            name,
            help,
            feature_level: FIRST_LEVEL,
            field: Field::Number { value, default, within },
        }
    }

    /// Whether the setting is a time in milliseconds.
    pub fn is_time(&self) -> bool {
        self.name.contains("_ms")
    }
}

impl v1::SubscriptionDefinition {
    /// The fields that cannot change: they determine which events are delivered, from where, and in which order.
    pub const FIXED_FIELDS: [&str; 5] =
        ["type", "selector", "start_from", "key_expression", "partition"];

    /// All settings. Those of the sink are included only if the definition has one.
    pub fn settings(&mut self) -> Vec<Setting<'_>> {
        let backoff_ms_max = self.retry_backoff_ms_min.max(30_000);
        let holds_key = !self.is_of_kurrentdb();
        let mut settings = vec![
            Setting {
                name: "description",
                help: "A text for people. It has no effect.",
                feature_level: 2,
                field: Field::Text { value: &mut self.description, bytes_max: 1_024 },
            },
            Setting::number(
                "pool_size",
                &mut self.pool_size,
                1,
                1..=1_024,
                "The most consumers that receive events at the same time. Further consumers are on standby.",
            ),
            // A longer timeout would delay the events of a lost consumer too long.
            Setting::number(
                "ack_timeout_ms",
                &mut self.ack_timeout_ms,
                30_000,
                100..=12 * HOUR_MS,
                "How long a consumer may take to acknowledge the next event of a key.",
            ),
            Setting::number(
                "max_retries",
                &mut self.max_retries,
                10,
                0..=u64::from(u32::MAX),
                "How many times a failed event is retried before it is parked. With 0 it is parked after the first \
                 failure.",
            ),
            Setting::number(
                "retry_backoff_ms_min",
                &mut self.retry_backoff_ms_min,
                100,
                1..=RETRY_BACKOFF_MS_MAX,
                "The time before the first retry. It doubles with each retry.",
            ),
            Setting::number(
                "retry_backoff_ms_max",
                &mut self.retry_backoff_ms_max,
                backoff_ms_max,
                1..=RETRY_BACKOFF_MS_MAX,
                "The longest time between two attempts.",
            ),
            Setting::number(
                "max_in_flight",
                &mut self.max_in_flight,
                1_000,
                1..=100_000,
                "The most pending events: delivered, but not acknowledged.",
            ),
            Setting::number(
                "buffer_size",
                &mut self.buffer_size,
                1_000,
                1..=100_000,
                "The most events that the store reads ahead of the consumers.",
            ),
            Setting::number(
                "buffer_warning_percent",
                &mut self.buffer_warning_percent,
                80,
                1..=100,
                "The used share of the buffer, in percent, above which the store warns.",
            ),
            Setting {
                name: "hold_key",
                help: "Hold the later events of a key behind its parked event. With false, they overtake it.",
                feature_level: FIRST_LEVEL,
                field: Field::Flag { value: &mut self.hold_key, default: holds_key },
            },
        ];
        settings.extend(self.sink.iter_mut().flat_map(v1::Sink::settings));
        settings
    }

    /// Sets the flags that are not set: to those of the existing subscription, or to their defaults for a new one. In
    /// the definition of an existing subscription, a flag that is not set is false.
    pub fn fill_flags(&mut self, existing: Option<&Self>) {
        let mut existing = existing.cloned();
        let existing = existing.as_mut().map(Self::settings);
        for Setting { name, field, .. } in self.settings() {
            let Field::Flag { value, default } = field else { continue };
            let kept = existing.iter().flatten().find(|setting| setting.name == name);
            value.get_or_insert(match kept.map(|setting| &setting.field) {
                Some(Field::Flag { value, .. }) => **value == Some(true),
                _ => default,
            });
        }
    }

    /// Sets every field that has a default and is not set, except for the flags.
    pub fn fill_defaults(&mut self) {
        for setting in self.settings() {
            if let Field::Number { value, default, .. } = setting.field {
                let number = value.get().unwrap_or(default);
                value.set(number);
            }
        }
        let start = self.start_from.get_or_insert_default();
        start.kind.get_or_insert(start_from::Kind::Beginning(true));
        if self.strategy == 0 {
            self.set_strategy(v1::BufferStrategy::Block);
        }
        if let Some(sink) = self.sink.as_mut().filter(|sink| sink.mode == 0) {
            sink.set_mode(v1::SinkMode::Binary);
        }
    }

    /// Takes the fields that can change, and are not set, from another definition.
    pub fn inherit_omitted(&mut self, mut other: Self) {
        self.fill_flags(Some(&other));
        if self.strategy == 0 {
            self.strategy = other.strategy;
        }
        if self.sink.is_none() {
            self.sink.clone_from(&other.sink);
        }
        for (own, other) in self.settings().into_iter().zip(other.settings()) {
            match (own.field, other.field) {
                (Field::Number { value, .. }, Field::Number { value: other, .. }) => {
                    if let Some(number) = value.get().or(other.get()) {
                        value.set(number);
                    }
                }
                (Field::Text { value, .. }, Field::Text { value: other, .. })
                    if value.is_empty() =>
                {
                    value.clone_from(other);
                }
                _ => {}
            }
        }
    }

    /// The lowest feature level at which a store accepts this definition.
    pub fn needed_feature_level(&self) -> u32 {
        let mut definition = self.clone();
        let settings = definition.settings();
        let used = settings.iter().filter(|setting| !setting.field.is_default());
        let of_protocol = self.is_of_kurrentdb().then_some(KURRENTDB_LEVEL);
        used.map(|setting| setting.feature_level).chain(of_protocol).max().unwrap_or(FIRST_LEVEL)
    }

    /// Whether this is a persistent subscription of the KurrentDB protocol.
    pub fn is_of_kurrentdb(&self) -> bool {
        !self.kurrentdb.is_empty()
    }

    /// Resets the settings that need a higher feature level to their defaults. 0 means the first level.
    pub fn reset_settings_above(&mut self, feature_level: u32) {
        for setting in self.settings() {
            if setting.feature_level > feature_level.max(FIRST_LEVEL) {
                setting.field.reset();
            }
        }
    }

    /// The names of the fields in which two definitions differ.
    pub fn differences(&self, other: &Self) -> BTreeSet<String> {
        let fields = |definition: &Self| {
            let json = serde_json::to_value(definition).expect("JSON has a form for every field");
            json.as_object().cloned().unwrap_or_default()
        };
        let (one, other) = (fields(self), fields(other));
        let names = one.keys().chain(other.keys());
        names.filter(|name| one.get(*name) != other.get(*name)).cloned().collect()
    }
}

impl v1::Sink {
    fn settings(&mut self) -> [Setting<'_>; 3] {
        [
            Setting::number(
                "sink.batch_max",
                &mut self.batch_max,
                1,
                1..=1_000,
                "The most events in one request. Above 1, requests always have the CloudEvents JSON batch format.",
            ),
            Setting::number(
                "sink.timeout_ms",
                &mut self.timeout_ms,
                10_000,
                1..=600_000,
                "How long to wait for the answer to a request.",
            ),
            Setting::number(
                "sink.concurrency",
                &mut self.concurrency,
                8,
                1..=256,
                "The most requests in progress.",
            ),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_within_their_limits() {
        let sink = Some(v1::Sink::default());
        let mut definition = v1::SubscriptionDefinition { sink, ..Default::default() };
        for Setting { name, field, .. } in definition.settings() {
            if let Field::Number { default, within, .. } = field {
                assert!(within.contains(&default), "{name}");
            }
        }
    }

    #[test]
    fn defaults_do_not_replace_given_values() {
        let mut definition = v1::SubscriptionDefinition {
            pool_size: 7,
            max_retries: Some(0),
            retry_backoff_ms_min: 60_000,
            strategy: v1::BufferStrategy::Error.into(),
            ..Default::default()
        };
        definition.fill_defaults();
        assert_eq!(definition.pool_size, 7);
        assert_eq!(definition.max_retries, Some(0));
        assert_eq!(definition.retry_backoff_ms_max, 60_000);
        assert_eq!(definition.strategy(), v1::BufferStrategy::Error);
        assert_eq!(definition.buffer_size, 1_000);
    }

    #[test]
    fn omitted_flag_is_kept_or_has_its_default() {
        let with = |hold_key| v1::SubscriptionDefinition { hold_key, ..Default::default() };
        for (given, existing, expected) in [
            (None, None, true),
            (Some(false), None, false),
            (None, Some(with(None)), false),
            (None, Some(with(Some(true))), true),
            (Some(false), Some(with(Some(true))), false),
        ] {
            let mut definition = with(given);
            definition.fill_flags(existing.as_ref());
            assert_eq!(definition.hold_key, Some(expected), "{given:?} {existing:?}");
        }
    }

    #[test]
    fn only_settings_above_the_level_are_reset() {
        let plain =
            v1::SubscriptionDefinition { pool_size: 7, hold_key: Some(true), ..Default::default() };
        let described =
            v1::SubscriptionDefinition { description: "orders".to_owned(), ..plain.clone() };
        for (level, expected, needed) in [(0, &plain, 1), (1, &plain, 1), (2, &described, 2)] {
            let mut definition = described.clone();
            definition.reset_settings_above(level);
            assert_eq!(&definition, expected, "level {level}");
            assert_eq!(definition.needed_feature_level(), needed, "level {level}");
        }
    }

    #[test]
    fn differences_name_the_fields() {
        let one = v1::SubscriptionDefinition { pool_size: 2, ..Default::default() };
        let sink = Some(v1::Sink::default());
        let other = v1::SubscriptionDefinition { sink, hold_key: Some(true), ..one.clone() };
        assert_eq!(one.differences(&one), BTreeSet::new());
        assert_eq!(
            one.differences(&other),
            BTreeSet::from(["hold_key", "sink"].map(str::to_owned))
        );
    }

    #[test]
    fn fixed_fields_exist() {
        let definition = v1::SubscriptionDefinition {
            r#type: "all".to_owned(),
            selector: Some(v1::Selector { kind: Some(v1::selector::Kind::All(true)) }),
            start_from: Some(v1::StartFrom { kind: Some(start_from::Kind::End(true)) }),
            key_expression: "event.actor_id".to_owned(),
            partition: Some(v1::Partition { index: 0, count: 2 }),
            ..Default::default()
        };
        let differences = definition.differences(&v1::SubscriptionDefinition::default());
        let fixed = v1::SubscriptionDefinition::FIXED_FIELDS.map(str::to_owned);
        assert_eq!(differences, BTreeSet::from(fixed));
    }
}
