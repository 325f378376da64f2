//! `reckon subscription`: creates, changes, shows, resets and deletes subscriptions, and manages their parked events.

mod definition;
mod file;
mod health;
mod list;
mod parked;
mod peek;
mod settings;
mod show;

use clap::Subcommand;
use definition::{DefinitionArgs, START, Start};
use health::Health;
use list::List;
use parked::{Discard, Parked, Replay};
use peek::Peek;
use reckon_api::v1::ack_request::Upto;
use reckon_api::{Client, Reason, text, v1};

use crate::arguments::names::literal_wildcard;
use crate::failure::Failure;
use crate::input::STDIN;
use crate::output::Output;
use crate::output::answers::print_existence;

/// Create, change, show, reset and delete subscriptions.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon subscription create billing --stream-pattern 'orders-*'
  reckon subscription get billing
  reckon subscription health")]
pub struct Subscription {
    #[command(subcommand)]
    command: SubscriptionCommand,
}

#[derive(Debug, Subcommand)]
enum SubscriptionCommand {
    /// Create a subscription. If it exists with the same definition, nothing changes.
    Create(Box<Create>),
    /// Change a subscription. Fields without an option keep their values.
    Update(Box<Update>),
    /// Show one subscription.
    Get(Get),
    /// List the subscriptions with their lag.
    List(List),
    /// Print the next unprocessed events. Nothing is delivered or acknowledged.
    Peek(Peek),
    /// Delete a subscription, with its checkpoint and its list of parked events.
    Delete(Delete),
    /// Check whether a subscription exists.
    Exists(Exists),
    /// Move the checkpoint of a subscription, backward or forward.
    Reset(Reset),
    /// Acknowledge all events up to and including one event.
    Ack(Ack),
    /// Show the health of one subscription or of all.
    Health(Health),
    /// List parked events.
    Parked(Parked),
    /// Deliver parked events again, before the other events of their keys.
    Replay(Replay),
    /// Discard parked events: they count as processed and are not delivered again.
    Discard(Discard),
}

/// The arguments that `--file` replaces.
const DEFINITION: [&str; 6] =
    ["name", "SelectorArgs", "StartArgs", "ConsumerArgs", "SinkArgs", "SettingArgs"];

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon subscription create billing --stream-pattern 'orders-*' --pool-size 4
  reckon subscription create big --where 'total gte 100' --where 'land in [\"CH\"]' --from end
  reckon subscription create mirror --all --sink-url http://mirror/in --sink-batch-max 50
  reckon subscription create --file billing.yaml")]
struct Create {
    /// The name of the subscription.
    #[arg(required_unless_present = "file")]
    name: Option<String>,
    /// Read the definition from a file of YAML or JSON, as `get --output json` prints it; - is standard input.
    #[arg(long, value_name = "FILE", conflicts_with_all = DEFINITION)]
    file: Option<String>,
    /// Succeed although selected events from the start on are removed, or the start is after the end of the store.
    #[arg(long)]
    accept_incomplete: bool,
    #[command(flatten)]
    definition: DefinitionArgs,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon subscription update billing --pool-size 8 --ack-timeout 1m
  reckon subscription update --file billing.yaml")]
struct Update {
    /// The name of the subscription.
    #[arg(required_unless_present = "file")]
    name: Option<String>,
    /// Read the complete new definition from a file of YAML or JSON; - is standard input.
    #[arg(long, value_name = "FILE", conflicts_with_all = DEFINITION)]
    file: Option<String>,
    #[command(flatten)]
    definition: DefinitionArgs,
}

/// A subscription, by its name or key.
#[derive(Debug, clap::Args)]
pub struct SubscriptionArgs {
    /// The name of the subscription, or its key with --by-key.
    subscription: String,
    /// The argument is the subscription's key, not its name.
    #[arg(long)]
    by_key: bool,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon subscription get billing
  reckon subscription get billing --output json | jq .definition > billing.json")]
struct Get {
    #[command(flatten)]
    target: SubscriptionArgs,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon subscription delete billing
  reckon subscription delete billing --type event_pattern")]
struct Delete {
    #[command(flatten)]
    target: SubscriptionArgs,
    /// Delete the subscription only if it has this type, also with the prefix `by_`.
    #[arg(long = "type", value_name = "TYPE", default_value = "", hide_default_value = true)]
    kind: String,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon subscription exists billing
  reckon subscription exists billing --output json | jq .exists")]
struct Exists {
    #[command(flatten)]
    target: SubscriptionArgs,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon subscription reset billing --to beginning
  reckon subscription reset billing --to -1h
  reckon subscription reset one-order --to-version 12")]
struct Reset {
    #[command(flatten)]
    target: SubscriptionArgs,
    /// The next event to deliver: beginning, end, a position, or a time.
    #[arg(long, value_name = START, allow_hyphen_values = true, required_unless_present = "to_version")]
    to: Option<Start>,
    /// The version of the next event to deliver. Only for a subscription of one stream.
    #[arg(long, value_name = "VERSION", conflicts_with = "to")]
    to_version: Option<u64>,
    /// Succeed although selected events from the start on are removed, or the start is after the end of the store.
    #[arg(long)]
    accept_incomplete: bool,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon subscription ack billing --position 1204
  reckon subscription ack billing --stream orders-1 --version 7")]
struct Ack {
    #[command(flatten)]
    target: SubscriptionArgs,
    /// The position of the last processed event.
    #[arg(long, required_unless_present = "stream", conflicts_with_all = ["stream", "version"])]
    position: Option<u64>,
    /// The stream of the last processed event.
    #[arg(long, requires = "version")]
    stream: Option<String>,
    /// The version of that event in its stream.
    #[arg(long, requires = "stream")]
    version: Option<u64>,
}

impl SubscriptionArgs {
    pub fn reference(&self) -> v1::SubscriptionRef {
        if self.by_key {
            v1::SubscriptionRef::keyed(&self.subscription)
        } else {
            v1::SubscriptionRef::named(&self.subscription)
        }
    }
}

impl Subscription {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        match self.command {
            SubscriptionCommand::Create(create) => create.run(client, output).await,
            SubscriptionCommand::Update(update) => update.run(client, output).await,
            SubscriptionCommand::Get(get) => {
                let subscription = Some(get.target.reference());
                let request = v1::GetSubscriptionRequest { subscription };
                show::print_one(&client.get_subscription(request).await?, output)
            }
            SubscriptionCommand::List(list) => list.run(client, output).await,
            SubscriptionCommand::Peek(peek) => peek.run(client, output).await,
            SubscriptionCommand::Delete(delete) => delete.run(client, output).await,
            SubscriptionCommand::Exists(exists) => {
                let subscription = Some(exists.target.reference());
                let request = v1::ExistsSubscriptionRequest { subscription };
                print_existence(client.subscription_exists(request).await?.exists, output)
            }
            SubscriptionCommand::Reset(reset) => reset.run(client, output).await,
            SubscriptionCommand::Ack(ack) => ack.run(client, output).await,
            SubscriptionCommand::Health(health) => health.run(client, output).await,
            SubscriptionCommand::Parked(parked) => parked.run(client, output).await,
            SubscriptionCommand::Replay(replay) => replay.run(client, output).await,
            SubscriptionCommand::Discard(discard) => discard.run(client, output).await,
        }
    }
}

impl Create {
    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        // A file has the whole definition.
        let keep_omitted_settings = self.file.is_none();
        let definition = if let Some(file) = self.file {
            let definition = read(&file)?;
            file::check_start(&definition)
                .map_err(|error| Failure::usage(format!("`{file}`: {error}")))?;
            definition
        } else {
            let name = self.name.unwrap_or_default();
            let mut definition =
                v1::SubscriptionDefinition { name, ..v1::SubscriptionDefinition::default() };
            self.definition.clone().apply(&mut definition)?;
            if definition.selector.is_none() {
                return Err(Failure::usage(
                    "a selector is required: --all, --stream, --event-type, \
                         --stream-pattern, --fields, --where, --expression or --tag",
                ));
            }
            definition
        };
        output.notices(doubts(&definition))?;
        let request = v1::CreateSubscriptionRequest {
            definition: Some(definition),
            keep_omitted_settings,
            accept_incomplete: self.accept_incomplete,
        };
        let answer = client.create_subscription(request).await?;
        let done = if answer.created { "created" } else { "unchanged" };
        let subscription = answer.subscription.unwrap_or_default();
        output.notices(self.definition.settings.describe_ignored(&subscription))?;
        show::print_start(&subscription, done, answer.left_out, answer.doubt, output)
    }
}

impl Update {
    /// An update begins again after a concurrent one.
    const ATTEMPTS_MAX: u32 = 10;

    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let mut attempts = 0;
        let answer = loop {
            attempts += 1;
            let request = self.prepare_request(client).await?;
            match client.update_subscription(request).await {
                Err(error)
                    if error.reason() == Some(Reason::SubscriptionChanged)
                        && attempts < Self::ATTEMPTS_MAX => {}
                result => break result?,
            }
        };
        let done = if answer.changed { "updated" } else { "unchanged" };
        let subscription = answer.subscription.unwrap_or_default();
        output.notices(self.definition.settings.describe_ignored(&subscription))?;
        show::print_change(&subscription, done, output)
    }

    async fn prepare_request(
        &self,
        client: &Client,
    ) -> Result<v1::UpdateSubscriptionRequest, Failure> {
        if let Some(file) = &self.file {
            let definition = Some(read(file)?);
            return Ok(v1::UpdateSubscriptionRequest { definition, expected_revision: 0 });
        }
        let subscription = self.name.as_ref().map(v1::SubscriptionRef::named);
        let present = client.get_subscription(v1::GetSubscriptionRequest { subscription }).await?;
        let mut definition = present.definition;
        self.definition.clone().apply(definition.get_or_insert_default())?;
        Ok(v1::UpdateSubscriptionRequest { definition, expected_revision: present.revision })
    }
}

/// Notices about names in the selector that will not match what their author meant.
fn doubts(definition: &v1::SubscriptionDefinition) -> Vec<String> {
    use v1::selector::Kind;
    let (what, names) = match definition.selector.as_ref().and_then(|it| it.kind.as_ref()) {
        Some(Kind::Stream(name)) => ("the stream", std::slice::from_ref(name)),
        Some(Kind::EventType(name)) => ("the event type", std::slice::from_ref(name)),
        Some(Kind::Tags(tags)) => ("the tag", tags.tags.as_slice()),
        Some(Kind::EventPattern(v1::EventPattern {
            kind: Some(v1::event_pattern::Kind::Stream(pattern)),
        })) if pattern.starts_with('$') => {
            return vec![format!(
                "the pattern `{pattern}` selects nothing: patterns leave out system streams"
            )];
        }
        Some(Kind::EventPayload(payload)) => {
            let fields = payload.conditions.iter().map(|condition| condition.field.as_str());
            let in_cel =
                fields.filter_map(|field| Some((field, field.strip_prefix("event.data.")?)));
            let doubt = |(field, meant)| {
                format!(
                    "a condition names a field inside the data: `{field}` probably means `{meant}`"
                )
            };
            return in_cel.map(doubt).collect();
        }
        _ => return Vec::new(),
    };
    names.iter().filter_map(|name| literal_wildcard(what, name)).collect()
}

/// Reads a definition from a file.
fn read(file: &str) -> Result<v1::SubscriptionDefinition, Failure> {
    let text = if file == STDIN {
        text::read(std::io::stdin())
    } else {
        std::fs::File::open(file).and_then(text::read)
    };
    let text = text.map_err(|source| Failure::Input { name: file.to_owned(), source })?;
    file::parse(&text).map_err(|error| Failure::usage(format!("`{file}`: {error}")))
}

impl Delete {
    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let subscription = Some(self.target.reference());
        let request = v1::DeleteSubscriptionRequest { subscription, r#type: self.kind };
        let name = &self.target.subscription;
        output.confirmation.ask(&format!(
            "delete the subscription `{name}` with its checkpoint and its list of parked events"
        ))?;
        client.delete_subscription(request).await?;
        show::print_deletion(name, output)
    }
}

impl Reset {
    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let name = &self.target.subscription;
        output.confirmation.ask(&format!("replace the checkpoint of the subscription `{name}`"))?;
        let to = self.to.or(self.to_version.map(Start::version));
        let request = v1::ResetSubscriptionRequest {
            subscription: Some(self.target.reference()),
            to: to.map(|Start(to)| to),
            accept_incomplete: self.accept_incomplete,
        };
        let answer = client.reset_subscription(request).await?;
        let notice = "the reset rebuilds nothing: the reader of this subscription, such as a PostgreSQL sink, continues at \
                      the checkpoint in its own database";
        output.notices(answer.has_reader.then(|| notice.to_owned()))?;
        show::print_start(
            &answer.subscription.unwrap_or_default(),
            "reset",
            answer.left_out,
            answer.doubt,
            output,
        )
    }
}

impl Ack {
    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let upto = match (self.position, self.stream, self.version) {
            (Some(position), ..) => Upto::Position(position),
            (None, Some(stream_id), Some(version)) => {
                Upto::StreamVersion(v1::StreamVersion { stream_id, version })
            }
            _ => return Err(Failure::usage("--position, or --stream and --version, are required")),
        };
        let subscription = Some(self.target.reference());
        let request = v1::AckRequest { subscription, upto: Some(upto) };
        let checkpoint = client.ack_subscription(request).await?.checkpoint.unwrap_or_default();
        show::print_checkpoint(&checkpoint, output)
    }
}
