//! `reckon cause` with its subcommands `show`, `effects`, `chain`, `correlated` and `graph`.

mod graph;

use clap::Subcommand;
use graph::Graph;
use reckon_api::{Client, v1};
use serde::Serialize;

use crate::arguments::completeness::CompletenessArgs;
use crate::arguments::consistency::ConsistencyArgs;
use crate::event_json::Printed;
use crate::failure::Failure;
use crate::output::events::{self, Shown};
use crate::output::removed::report_missing;
use crate::output::{self, Output};

/// Show the causes and effects of events.
///
/// An event names its cause and its correlation by their ids: see `--cause` and `--correlation` of `reckon append`. An id
/// is a UUID in any spelling, or a text of your own.
#[derive(Debug, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    arg_required_else_help = true,
    after_help = "\
Examples:
  reckon cause 0190163d-8694-739b-aea5-966c26f8ad91
  reckon cause effects order-17
  reckon cause graph --correlation order-17 --output mermaid"
)]
pub struct Cause {
    /// The id of the event whose cause to show, as with `show`.
    #[arg(value_name = "EVENT")]
    event: Option<String>,
    #[command(subcommand)]
    command: Option<CauseCommand>,
}

#[derive(Debug, Subcommand)]
enum CauseCommand {
    /// Show the event that caused an event.
    #[command(name = "get", visible_alias = "show")]
    Show(Show),
    /// Show the events that an event caused.
    Effects(Effects),
    /// Show an event and all its causes, the first cause first.
    Chain(Chain),
    /// Show the events of a correlation.
    Correlated(Correlated),
    /// Show the graph of an event with its causes and effects, or the graph of a correlation.
    Graph(Graph),
}

/// Show the event that caused an event.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon cause get 0190163d-8694-739b-aea5-966c26f8ad91")]
struct Show {
    /// The id of the event.
    #[arg(value_name = "EVENT")]
    event: String,
    #[command(flatten)]
    options: Options,
}

/// Show the events that an event caused. The cause may also be outside of the store, such as a command.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon cause effects 0190163d-8694-739b-aea5-966c26f8ad91
  reckon cause effects order-17 --limit 20 --output json | jq .type")]
struct Effects {
    /// The id of the cause.
    #[arg(value_name = "EVENT")]
    event: String,
    #[command(flatten)]
    limit: Limit,
    #[command(flatten)]
    options: Options,
}

/// Show an event and all its causes, the first cause first.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon cause chain 0190163d-8694-739b-aea5-966c26f8ad91")]
struct Chain {
    /// The id of the event.
    #[arg(value_name = "EVENT")]
    event: String,
    #[command(flatten)]
    options: Options,
}

/// Show the events of a correlation, in the order of their positions.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon cause correlated order-17
  reckon cause correlated order-17 --limit 20")]
struct Correlated {
    /// The id of the correlation.
    #[arg(value_name = "CORRELATION")]
    correlation: String,
    #[command(flatten)]
    limit: Limit,
    #[command(flatten)]
    options: Options,
}

/// The options that all subcommands have in common.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
struct Options {
    /// Include events of system streams, whose names start with `$`.
    #[arg(long)]
    include_system: bool,
    #[command(flatten)]
    consistency: ConsistencyArgs,
    #[command(flatten)]
    completeness: CompletenessArgs,
}

#[derive(Debug, Clone, Copy, clap::Args)]
struct Limit {
    /// Show at most this many events.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
}

/// The events of a page, the token of the next one, and the fields `removed` and `doubt`.
type EventPage = (Vec<v1::Event>, String, Option<v1::RemovedEvents>, bool);

impl Limit {
    /// Prints the events of the pages that `fetch` returns for their tokens, and then what they lack.
    async fn print(
        self,
        fetch: impl AsyncFn(String) -> Result<EventPage, Failure>,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let (mut left, mut token, mut removed, mut doubt) =
            (self.events_max(), String::new(), None, false);
        loop {
            let (found, next_token, page_removed, page_doubt) = fetch(token).await?;
            found
                .iter()
                .take(left)
                .try_for_each(|event| events::print(event, output, Shown::Position))?;
            (left, token) = (left.saturating_sub(found.len()), next_token);
            (removed, doubt) = (removed.or(page_removed), doubt || page_doubt);
            if left == 0 || token.is_empty() {
                return report_missing(removed, doubt, output);
            }
        }
    }

    fn events_max(self) -> usize {
        self.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
    }

    /// The size of a page. The server reduces it to its maximum.
    fn page_size(self) -> u32 {
        u32::try_from(self.events_max()).unwrap_or(u32::MAX)
    }
}

impl Cause {
    /// Whether the command prints a graph, which has formats of its own.
    pub const fn is_graph(&self) -> bool {
        matches!(self.command, Some(CauseCommand::Graph(_)))
    }

    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        match (self.command, self.event) {
            (Some(CauseCommand::Show(show)), _) => show.run(client, output).await,
            (Some(CauseCommand::Effects(effects)), _) => effects.run(client, output).await,
            (Some(CauseCommand::Chain(chain)), _) => chain.run(client, output).await,
            (Some(CauseCommand::Correlated(events)), _) => events.run(client, output).await,
            (Some(CauseCommand::Graph(graph)), _) => graph.run(client, output).await,
            (None, Some(event)) => {
                Show { event, options: Options::default() }.run(client, output).await
            }
            (None, None) => Err(Failure::usage("the id of an event is required")),
        }
    }
}

impl Show {
    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let request = v1::CauseRequest {
            event_id: self.event,
            include_system: self.options.include_system,
            consistency: self.options.consistency.to_message(),
        };
        events::print(&client.cause(request).await?, output, Shown::Position)
    }
}

impl Effects {
    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        self.options.completeness.apply_to(output);
        let request = v1::EffectsRequest {
            event_id: self.event,
            page_size: self.limit.page_size(),
            page_token: String::new(),
            include_system: self.options.include_system,
            consistency: self.options.consistency.to_message(),
        };
        let fetch = async |page_token| {
            let page =
                client.effects_page(v1::EffectsRequest { page_token, ..request.clone() }).await?;
            Ok((page.events, page.next_page_token, page.removed, page.doubt))
        };
        self.limit.print(fetch, output).await
    }
}

impl Correlated {
    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        self.options.completeness.apply_to(output);
        let request = v1::CorrelatedRequest {
            correlation_id: self.correlation,
            page_size: self.limit.page_size(),
            page_token: String::new(),
            include_system: self.options.include_system,
            consistency: self.options.consistency.to_message(),
        };
        let fetch = async |page_token| {
            let page = client
                .correlated_page(v1::CorrelatedRequest { page_token, ..request.clone() })
                .await?;
            Ok((page.events, page.next_page_token, page.removed, page.doubt))
        };
        self.limit.print(fetch, output).await
    }
}

/// A chain in the JSON format.
#[derive(Debug, Serialize)]
struct PrintedChain<'a> {
    events: Vec<Printed<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    external_cause_id: Option<&'a str>,
    truncated: bool,
    cyclic: bool,
}

impl Chain {
    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        self.options.completeness.apply_to(output);
        let request = v1::ChainRequest {
            event_id: self.event,
            include_system: self.options.include_system,
            consistency: self.options.consistency.to_message(),
        };
        let chain = client.cause_chain(request).await?;
        report_missing(chain.removed, chain.doubt, output)?;
        print_chain(&chain, output)
    }
}

fn print_chain(chain: &v1::ChainResponse, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(&PrintedChain {
            events: chain.events.iter().map(Printed::from).collect(),
            external_cause_id: chain.external_cause_id.as_deref(),
            truncated: chain.truncated,
            cyclic: chain.cyclic,
        });
    }
    if let Some(id) = &chain.external_cause_id {
        output.line(&format!("external  {}", output::escape_control(id)))?;
    }
    if chain.truncated {
        output.line("The first event has more causes: show its chain to continue.")?;
    }
    if chain.cyclic {
        output
            .line("There is no first cause: the first event was caused by one of these events.")?;
    }
    chain.events.iter().try_for_each(|event| events::print(event, output, Shown::Position))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    #[test]
    fn chain_begins_with_its_external_cause() {
        let event = v1::Event { event_type: "OrderPlaced".to_owned(), ..v1::Event::default() };
        let external_cause_id = Some("command-1".to_owned());
        let chain =
            v1::ChainResponse { events: vec![event], external_cause_id, ..Default::default() };
        let (mut output, written) = Output::to_memory(Format::Text);
        print_chain(&chain, &mut output).unwrap();
        let text = written.text();
        assert!(text.starts_with("external  command-1\n"), "{text}");
        assert!(text.lines().nth(1).unwrap().contains("OrderPlaced"), "{text}");

        let (mut output, written) = Output::to_memory(Format::Json);
        print_chain(&chain, &mut output).unwrap();
        let object: serde_json::Value = serde_json::from_str(&written.text()).unwrap();
        assert_eq!(object["external_cause_id"], "command-1");
        assert_eq!(object["events"][0]["type"], "OrderPlaced");
    }
}
