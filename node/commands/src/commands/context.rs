//! `reckon context`: saves the options for a store under a name.

use clap::Subcommand;
use serde::Serialize;
use serde_json::json;

use crate::arguments::connection::Connection;
use crate::arguments::credentials::token_in_variable;
use crate::contexts::{Context, Contexts};
use crate::failure::Failure;
use crate::output::{Output, escape_control};

const NAME_BYTES_MAX: usize = 64;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Contexts are in ~/.config/reckon/contexts.yaml, or in RECKON_CONTEXTS_FILE.

Examples:
  reckon context create prod -e store-1,store-2 --ca-file ca.crt --token-file ann.token
  reckon status --context prod
  reckon context use prod")]
pub struct ContextArgs {
    #[command(subcommand)]
    command: ContextCommand,
}

#[derive(Debug, Subcommand)]
enum ContextCommand {
    /// Save the endpoints, the timeout and the options for TLS of this command. Of files, only the paths are saved.
    #[command(after_help = "Examples:\n  reckon context create local -e localhost --use")]
    Create {
        /// The name of the context.
        #[arg(value_parser = parse_name)]
        name: String,
        /// Make it the current context.
        #[arg(long = "use")]
        select: bool,
        /// Replace all values of an existing context.
        #[arg(long)]
        replace: bool,
    },
    /// List the contexts.
    #[command(after_help = "Examples:\n  reckon context list")]
    List,
    /// Show one context.
    #[command(after_help = "Examples:\n  reckon context get prod")]
    Get {
        /// The name of the context. Default: the current one.
        name: Option<String>,
    },
    /// Set the current context, which commands without an endpoint use.
    #[command(after_help = "Examples:\n  reckon context use prod\n  reckon context use --none")]
    Use {
        /// The name of the context.
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Use no context.
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// Delete a context. The files that it names stay.
    #[command(after_help = "Examples:\n  reckon context delete prod")]
    Delete {
        /// The name of the context.
        name: String,
    },
}

#[derive(Debug, Serialize)]
struct Printed<'a> {
    name: &'a str,
    current: bool,
    #[serde(flatten)]
    context: Context,
}

impl ContextArgs {
    pub fn run(self, connection: &Connection, output: &mut Output) -> Result<(), Failure> {
        match self.command {
            ContextCommand::Create { name, select, replace } => {
                let context = connection.to_context()?;
                let lacks_token = context.token_file.is_none() && token_in_variable().is_some();
                Contexts::change(|contexts| {
                    let earlier = contexts.saved.insert(name.clone(), context.clone());
                    if !replace && earlier.is_some_and(|earlier| earlier != context) {
                        let message = format!("the context `{name}` exists with other values");
                        return Err(Failure::Usage { message, hint: Some("add --replace") });
                    }
                    if select {
                        contexts.current = Some(name.clone());
                    }
                    Ok(())
                })?;
                if lacks_token {
                    output.notice("the token in RECKON_TOKEN is not saved: use --token-file")?;
                }
                print_one(&Contexts::read()?, &name, output)
            }
            ContextCommand::List => {
                print_list(&Contexts::read()?, output)?;
                report_override(connection, output)
            }
            ContextCommand::Get { name } => {
                let contexts = Contexts::read()?;
                let name = name.or(connection.named_context()).or(contexts.current.clone());
                let name = name.ok_or_else(|| Failure::usage("no context is current: name one"))?;
                print_one(&contexts, &name, output)
            }
            ContextCommand::Use { name, .. } => {
                Contexts::change(|contexts| {
                    contexts.current.clone_from(&name);
                    name.iter().try_for_each(|name| contexts.get(name).map(drop))
                })?;
                print_change(name.as_deref(), "current", output)?;
                report_override(connection, output)
            }
            ContextCommand::Delete { name } => {
                Contexts::change(|contexts| {
                    contexts.get(&name)?;
                    contexts.saved.remove(&name);
                    contexts.current.take_if(|current| *current == name);
                    Ok(())
                })?;
                print_change(Some(&name), "deleted", output)
            }
        }
    }
}

fn parse_name(name: &str) -> Result<String, String> {
    let is_allowed = |letter: char| letter.is_alphanumeric() || "-_.".contains(letter);
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_allowed) {
        return Ok(name.to_owned());
    }
    Err(format!("a name has 1 to {NAME_BYTES_MAX} bytes of letters, digits, `-`, `_` and `.`"))
}

fn report_override(connection: &Connection, output: &mut Output) -> Result<(), Failure> {
    let winner = match connection.named_context() {
        _ if connection.has_endpoints() => "RECKON_ENDPOINTS or --endpoint",
        Some(_) => "RECKON_CONTEXT or --context",
        None => return Ok(()),
    };
    output.notice(&format!("{winner} is set, and overrides the current context"))
}

fn print_one(contexts: &Contexts, name: &str, output: &mut Output) -> Result<(), Failure> {
    let current = contexts.current.as_deref() == Some(name);
    let printed = Printed { name, current, context: contexts.get(name)? };
    if output.is_json() {
        return output.json(&printed);
    }
    let text = serde_saphyr::to_string(&printed).map_err(std::io::Error::other);
    output.bytes(text.map_err(Failure::Output)?.as_bytes())
}

fn print_list(contexts: &Contexts, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return contexts.saved.keys().try_for_each(|name| print_one(contexts, name, output));
    }
    let rows = contexts.saved.iter().map(|(name, context)| {
        let mark = if contexts.current.as_ref() == Some(name) { "*" } else { "" };
        vec![mark.to_owned(), name.clone(), context.endpoints.join(",")]
    });
    output.table(&["CURRENT", "NAME", "ENDPOINTS"], &[], rows)
}

fn print_change(name: Option<&str>, change: &str, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(&json!({ "change": change, "context": name }));
    }
    output.line(&format!("{} is {change}", escape_control(name.unwrap_or("no context"))))
}
