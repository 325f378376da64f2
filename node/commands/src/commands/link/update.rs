//! `reckon link update`: changes the named parts of a definition.

use clap::ArgGroup;
use reckon_api::{Client, v1};

use super::{parse_expression, show};
use crate::arguments::time::milliseconds;
use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Args)]
#[command(group(ArgGroup::new("change").required(true).multiple(true)), after_help = "\
Examples:
  reckon link update paid --filter 'has(event.data.paid) && event.data.paid == true'
  reckon link update paid --skip-failed --unset max-age")]
pub struct Update {
    /// The name of the link.
    name: String,
    /// Derive only the events for which this expression is true.
    #[arg(long, group = "change", value_name = "CEL", value_parser = parse_expression)]
    filter: Option<String>,
    /// A map with any of `data`, `metadata`, `event_type` and `tags`.
    #[arg(long, group = "change", value_name = "CEL", value_parser = parse_expression)]
    transform: Option<String>,
    /// Skip and count the events that fail, instead of stopping at them.
    #[arg(long, group = "change")]
    skip_failed: bool,
    /// Let the transform copy encrypted data into metadata, type or tags, which no erasure covers.
    #[arg(long, group = "change")]
    accept_uncovered: bool,
    /// Remove derived events that are older than this, such as 12h or 30d.
    #[arg(long, group = "change", value_name = "TIME")]
    max_age: Option<String>,
    /// Remove the oldest derived events until the stream has this number.
    #[arg(long, group = "change", value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_events: Option<u64>,
    /// Remove this option from the link. Can be repeated.
    #[arg(long, group = "change", value_name = "OPTION")]
    unset: Vec<Part>,
}

/// An optional part of a definition.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Part {
    Filter,
    Transform,
    SkipFailed,
    AcceptUncovered,
    MaxAge,
    MaxEvents,
}

impl Update {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let answer = client.link(v1::GetLinkRequest { name: self.name.clone() }).await?;
        let stored = answer.link.and_then(|link| link.definition).unwrap_or_default();
        let request = v1::UpdateLinkRequest { definition: Some(self.apply(stored)?) };
        let answer = client.update_link(request).await?;
        let verb = if answer.updated { "is updated and" } else { "is unchanged and" };
        show::status(&answer.link.unwrap_or_default(), verb, output)
    }

    fn apply(self, mut definition: v1::LinkDefinition) -> Result<v1::LinkDefinition, Failure> {
        for part in self.unset {
            match part {
                Part::Filter => definition.filter.clear(),
                Part::Transform => definition.transform.clear(),
                Part::SkipFailed => definition.skip_failed = false,
                Part::AcceptUncovered => definition.accept_uncovered = false,
                Part::MaxAge => definition.age_ms_max = 0,
                Part::MaxEvents => definition.events_max = 0,
            }
        }
        if let Some(age) = &self.max_age {
            definition.age_ms_max = milliseconds("--max-age", Some(age)).map_err(Failure::usage)?;
        }
        Ok(v1::LinkDefinition {
            filter: self.filter.unwrap_or(definition.filter),
            transform: self.transform.unwrap_or(definition.transform),
            skip_failed: self.skip_failed || definition.skip_failed,
            accept_uncovered: self.accept_uncovered || definition.accept_uncovered,
            events_max: self.max_events.unwrap_or(definition.events_max),
            ..definition
        })
    }
}
