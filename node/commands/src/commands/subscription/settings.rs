//! The settings of a definition, as options of the command line and as text. `reckon_api::definition` lists them.

use clap::{Arg, ArgGroup, ArgMatches, Command, value_parser};
use reckon_api::definition::{Field, Setting};
use reckon_api::v1;

use super::definition::{CONSUMERS_HEADING, SINK_HEADING};
use crate::arguments::time::duration;

/// How the names of the sink's settings start.
const OF_SINK: &str = "sink.";

/// One option for each setting.
#[derive(Debug, Clone)]
pub struct SettingArgs(ArgMatches);

impl clap::Args for SettingArgs {
    fn augment_args(command: Command) -> Command {
        let sink = Some(v1::Sink::default());
        let mut definition = v1::SubscriptionDefinition { sink, ..Default::default() };
        let options: Vec<Arg> = definition.settings().iter().map(option).collect();
        let names = options.iter().map(Arg::get_id);
        let group = ArgGroup::new("SettingArgs").multiple(true).args(names);
        command.group(group).args(options)
    }

    fn augment_args_for_update(command: Command) -> Command {
        <Self as clap::Args>::augment_args(command)
    }
}

impl clap::FromArgMatches for SettingArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self(matches.clone()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self(matches.clone());
        Ok(())
    }
}

impl SettingArgs {
    /// Whether an option for a setting of the sink is given.
    pub fn has_sink_option(&self) -> bool {
        self.0.ids().any(|id| id.as_str().starts_with(OF_SINK))
    }

    /// Notices about options without effect: the protocol cannot tell 0 or an empty text from an omitted setting.
    pub fn describe_ignored(&self, subscription: &v1::Subscription) -> Vec<String> {
        let Some(stored) = &subscription.definition else { return Vec::new() };
        let mut wanted = stored.clone();
        self.apply(&mut wanted);
        let ignored = rows(stored).into_iter().zip(rows(&wanted)).filter(|(is, given)| is != given);
        let describe = |(name, value): (String, String)| {
            let option = name.replace(' ', "-");
            format!(
                "--{option} is 0 or empty, which counts as omitted: the subscription has `{value}`"
            )
        };
        ignored.map(|(row, _)| describe(row)).collect()
    }

    /// Sets the settings for which options are given.
    pub fn apply(&self, definition: &mut v1::SubscriptionDefinition) {
        let Self(options) = self;
        for Setting { name, field, .. } in definition.settings() {
            match field {
                Field::Number { value, .. } => {
                    if let Some(number) = options.get_one::<u64>(name) {
                        value.set(*number);
                    }
                }
                Field::Text { value, .. } => {
                    if let Some(text) = options.get_one::<String>(name) {
                        value.clone_from(text);
                    }
                }
                Field::Flag { value, .. } => {
                    if let Some(flag) = options.get_one::<bool>(name) {
                        *value = Some(*flag);
                    }
                }
            }
        }
    }
}

fn option(setting: &Setting<'_>) -> Arg {
    let is_of_sink = setting.name.starts_with(OF_SINK);
    let option = Arg::new(setting.name)
        .long(words(setting, "-"))
        .help(setting.help.trim_end_matches('.'))
        .help_heading(if is_of_sink { SINK_HEADING } else { CONSUMERS_HEADING });
    match setting.field {
        Field::Number { .. } if setting.is_time() => {
            let millis = |text: &str| {
                duration(text).map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
            };
            option.value_name("TIME").value_parser(millis)
        }
        Field::Number { .. } => {
            let number = value_parser!(u64).range(..=u64::from(u32::MAX));
            option.value_name("N").value_parser(number)
        }
        Field::Text { .. } => option.value_name("TEXT"),
        Field::Flag { .. } => option
            .value_name("true|false")
            .value_parser(value_parser!(bool))
            .num_args(0..=1)
            .default_missing_value("true")
            .require_equals(true),
    }
}

/// The name of a setting without its unit.
fn words(setting: &Setting<'_>, separator: &str) -> String {
    setting.name.replace("_ms", "").replace(['_', '.'], separator)
}

/// The name and the value of each setting.
pub fn rows(definition: &v1::SubscriptionDefinition) -> Vec<(String, String)> {
    let mut definition = definition.clone();
    let row = |setting: &Setting<'_>| {
        let value = match &setting.field {
            Field::Number { value, .. } => match value.get() {
                None => "-".to_owned(),
                Some(time) if setting.is_time() => format!("{time} ms"),
                Some(number) => number.to_string(),
            },
            Field::Text { value, .. } if value.is_empty() => "-".to_owned(),
            Field::Text { value, .. } => (*value).clone(),
            Field::Flag { value: Some(true), .. } => "yes".to_owned(),
            Field::Flag { .. } => "no".to_owned(),
        };
        (words(setting, " "), value)
    };
    definition.settings().iter().map(row).collect()
}
