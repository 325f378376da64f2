//! `reckon key`: the rules and keys by which streams are encrypted.

mod show;

use clap::Subcommand;
use futures::TryStreamExt as _;
use reckon_api::{Client, Reason, client, v1};
use serde_json::json;
use tonic::Code;

use crate::arguments::names::literal_wildcard;
use crate::failure::Failure;
use crate::output::Output;
use crate::output::uncovered::{
    older_node_notice, print_uncovered, uncovered_json, uncovered_places,
};

/// Encrypt streams, and show their keys.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon key encrypt --prefix user-
  reckon key list
  reckon key status")]
pub struct Key {
    #[command(subcommand)]
    command: KeyCommand,
}

#[derive(Debug, Subcommand)]
enum KeyCommand {
    /// Add a rule that encrypts the new events of streams, so that `reckon erase` can erase them.
    #[command(after_help = "\
Examples:
  reckon key encrypt --prefix user-
  reckon key encrypt --stream orders-17 --key user-1")]
    Encrypt {
        #[command(flatten)]
        streams: RuleStreams,
        /// The name of the key. Default: each stream has its own key, with the name of the stream.
        #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        key: Option<String>,
    },
    /// List the rules.
    #[command(after_help = "Examples:\n  reckon key rules")]
    Rules,
    /// Remove a rule. Keys and stored events do not change.
    #[command(after_help = "Examples:\n  reckon key delete-rule --prefix user-")]
    #[command(name = "delete-rule", visible_alias = "remove-rule")]
    RemoveRule(RuleStreams),
    /// List the keys.
    #[command(after_help = "Examples:\n  reckon key list --prefix user-")]
    List {
        /// List only the keys whose names start with this.
        #[arg(long)]
        prefix: Option<String>,
    },
    /// Show one key.
    #[command(
        after_help = "Examples:\n  reckon key get user-1\n  reckon key get --stream orders-17"
    )]
    #[command(name = "get", visible_alias = "show")]
    Show {
        /// The name of the key.
        #[arg(required_unless_present = "stream", conflicts_with = "stream")]
        name: Option<String>,
        /// Show the key of this stream.
        #[arg(long)]
        stream: Option<String>,
    },
    /// Permit appends under the name of an erased key again. Erased events stay erased.
    #[command(after_help = "Examples:\n  reckon key renew user-1")]
    Renew {
        /// The name of the key.
        name: String,
    },
    /// Show which master keys are needed, and whether erasures have reached all backups.
    #[command(after_help = "Examples:\n  reckon key status")]
    Status,
    /// Stop updating the keys at a backup location. Later erasures do not reach the backups there.
    #[command(after_help = "Examples:\n  reckon key forget-location s3://backups/orders")]
    ForgetLocation {
        /// The location, as `reckon key status` shows it.
        url: String,
    },
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct RuleStreams {
    /// One stream.
    #[arg(long)]
    stream: Option<String>,
    /// All streams whose names start with this.
    #[arg(long)]
    prefix: Option<String>,
}

impl Key {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        use v1::get_key_request::Target;
        match self.command {
            KeyCommand::Encrypt { streams, key } => {
                if streams.prefix.as_deref() == Some("") {
                    output.notice("the prefix is empty, so the rule is for all streams")?;
                }
                let rule = streams.into_rule(key);
                encrypt(client, &rule, output).await?;
                output.notices(wildcard_notice(&rule))
            }
            KeyCommand::Rules => {
                let rules: Vec<_> = client.list_encryption_rules().try_collect().await?;
                output.notices(rules.iter().filter_map(wildcard_notice))?;
                show::print_rules(rules, output)
            }
            KeyCommand::RemoveRule(streams) => {
                let request =
                    v1::RemoveEncryptionRuleRequest { rule: Some(streams.into_rule(None)) };
                let changed = client.remove_encryption_rule(request).await?.changed;
                print_change(changed, "the rule is removed", "there is no such rule", output)?;
                if changed {
                    Ok(())
                } else {
                    output.notice("no rule was removed: see `reckon key rules`")
                }
            }
            KeyCommand::List { prefix } => {
                let request = v1::ListKeysRequest {
                    prefix: prefix.unwrap_or_default(),
                    page_token: String::new(),
                };
                let keys: Vec<_> = client.list_keys(request).try_collect().await?;
                show::print_keys(&keys, output)
            }
            KeyCommand::Show { name, stream } => {
                let target = name.map(Target::Key).or(stream.map(Target::StreamId));
                let answer = client.get_key(v1::GetKeyRequest { target }).await?;
                show::print_keys(answer.key.as_slice(), output)
            }
            KeyCommand::Renew { name } => {
                let changed = client.renew_key(v1::RenewKeyRequest { key: name }).await?.changed;
                print_change(changed, "the key is renewed", "the key is not erased", output)
            }
            KeyCommand::Status => {
                show::print_status(&client.key_status(v1::KeyStatusRequest {}).await?, output)
            }
            KeyCommand::ForgetLocation { url } => {
                output
                    .confirmation
                    .ask(&format!("exclude the backups at `{url}` from erasures"))?;
                let changed =
                    client.forget_key_location(v1::ForgetLocationRequest { url }).await?.changed;
                let done = "erasures no longer reach this location";
                print_change(changed, done, "there is no such location", output)?;
                if changed {
                    Ok(())
                } else {
                    output.notice("no location was removed: see `reckon key status`")
                }
            }
        }
    }
}

impl RuleStreams {
    fn into_rule(self, key: Option<String>) -> v1::EncryptionRule {
        use v1::encryption_rule::Streams;
        let streams = self.stream.map(Streams::StreamId).or(self.prefix.map(Streams::Prefix));
        v1::EncryptionRule { streams, key: key.unwrap_or_default() }
    }
}

/// Nodes before version 0.2.3 accept a rule that looks like a pattern.
fn wildcard_notice(rule: &v1::EncryptionRule) -> Option<String> {
    use v1::encryption_rule::Streams;
    let (Streams::StreamId(text) | Streams::Prefix(text)) = rule.streams.as_ref()?;
    literal_wildcard("the rule for", text)
}

async fn encrypt(
    client: &Client,
    rule: &v1::EncryptionRule,
    output: &mut Output,
) -> Result<(), Failure> {
    let examine = || {
        client
            .examine_encryption_rule(v1::ExamineEncryptionRuleRequest { rule: Some(rule.clone()) })
    };
    let (replaced_key, is_supported) = match examine().await {
        Ok(before) => (before.replaced_key, true),
        // An older node does not have the call.
        Err(
            client::Error::Refused { code: Code::Unimplemented, .. }
            | client::Error::Refused { reason: Some(Reason::FeatureLevel), .. },
        ) => (String::new(), false),
        Err(error) => return Err(error.into()),
    };
    let v1::EncryptResponse { changed, plain_events, complete, .. } =
        client.encrypt(v1::EncryptRequest { rule: Some(rule.clone()) }).await?;
    // Plain data can have arrived since the first search. The rule is set, so a failure only leaves it unexamined.
    let uncovered = &if complete && !plain_events {
        Vec::new()
    } else {
        output.notices(older_node_notice(is_supported))?;
        examine().await.map_or_else(|_| uncovered_places(&[], false), |after| after.uncovered)
    };
    if !replaced_key.is_empty() {
        output.notice(&format!(
            "earlier data keeps the key `{replaced_key}`, whose erasure no longer examines these streams"
        ))?;
    }
    if output.is_json() {
        let uncovered = uncovered_json(uncovered);
        output.json(
            &json!({"changed": changed, "plain_events": plain_events, "uncovered": uncovered}),
        )?;
    } else {
        output.line("new events are encrypted")?;
        if plain_events {
            output.line("there is earlier data that is not encrypted: no erasure covers it")?;
        }
    }
    print_uncovered(uncovered, "not encrypted", output)
}

fn print_change(
    changed: bool,
    done: &str,
    unchanged: &str,
    output: &mut Output,
) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(&json!({"changed": changed}));
    }
    output.line(if changed { done } else { unchanged })
}
