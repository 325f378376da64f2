//! `reckon aside`: exports or sets aside the data of fenced members, and lists or deletes data that is set aside.
//!
//! A *fenced* member must not take part in Raft.

use clap::Subcommand;
use reckon_api::client::Error;
use reckon_api::{Client, v1};
use serde::Serialize;

use super::export::fenced::ExportFenced;
use crate::decision::{Approval, Decision};
use crate::failure::Failure;
use crate::output::Output;

/// An endpoint and its answer.
type Answer = (String, Result<v1::ListSetAsideResponse, Error>);

/// Export or set aside the data of fenced members, and list or delete data that is set aside.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon aside set -e 10.0.0.3:7430
  reckon aside list
  reckon aside delete 2-1-9c6cd3f8b50d882c")]
pub struct Aside {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Export(ExportFenced),
    /// Show the state of a fenced member, and set its data aside on its volume if that state is approved.
    #[command(after_help = "\
The store continues without events that only this member has. Save them first with
`reckon aside export`. Its files are kept on its volume.
The member's process ends. After a restart it joins the store as an empty node.

Examples:
  reckon aside set -e 10.0.0.3:7430
  reckon aside set -e 10.0.0.3:7430 --approve 0c1b7a55e2f9d836")]
    Set(Approval),
    /// List the data that is set aside on the volume of each endpoint.
    #[command(after_help = "\
Examples:
  reckon aside list
  reckon aside list --output json | jq '.endpoints[] | {endpoint, folders}'")]
    List,
    /// Delete data that is set aside, permanently, on the endpoint that has it.
    #[command(after_help = "\
Examples:
  reckon aside delete 2-1-9c6cd3f8b50d882c")]
    Delete {
        /// The name of the data, as `reckon aside list` shows it.
        name: String,
    },
}

#[derive(Debug, Serialize)]
struct Printed<'a> {
    endpoint: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    folders: Vec<PrintedFolder<'a>>,
}

#[derive(Debug, Serialize)]
struct PrintedFolder<'a> {
    name: &'a str,
    bytes: u64,
}

#[derive(Debug, Serialize)]
struct PrintedSetAside<'a> {
    endpoint: &'a str,
    node_id: u64,
    name: &'a str,
}

#[derive(Debug, Serialize)]
struct PrintedDeletion<'a> {
    endpoint: &'a str,
    name: &'a str,
    bytes: u64,
}

impl Aside {
    /// Fails if no endpoint answers, or if the data to delete does not exist.
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        match self.command {
            Command::Export(export) => export.run(client, output).await,
            Command::Set(approval) => set_aside(client, &approval, output).await,
            Command::List => {
                let answers = list_on_all_endpoints(client).await;
                print(&answers, output)?;
                output.flush()?;
                Failure::unless_answered(&answers)
            }
            Command::Delete { name } => {
                output
                    .confirmation
                    .ask(&format!("delete the data that is set aside as `{name}`"))?;
                delete_folder(client, list_on_all_endpoints(client).await, &name, output).await
            }
        }
    }
}

async fn set_aside(
    client: &Client,
    approval: &Approval,
    output: &mut Output,
) -> Result<(), Failure> {
    let Some(subject) = Decision::SetAside.check_approval(client, approval, output).await? else {
        return Ok(());
    };
    let (endpoint, status) = (subject.endpoint, subject.status);
    let nonce = status.fence.unwrap_or_default().nonce;
    let request = v1::SetAsideRequest { volume_id: status.volume_id, nonce };
    let name = &client.set_aside(endpoint, request).await?.folder;
    let node_id = status.node_id;
    if output.is_json() {
        return output.json(&PrintedSetAside { endpoint, node_id, name });
    }
    output.line(&format!(
        "the data of member {node_id} is set aside as {name}, and its process ends"
    ))?;
    output.line("After a restart it joins the store as an empty node.")?;
    output.notice(&format!("if the store still lists member {node_id} then, and has no operator, run `reckon members replace id={node_id}`"))
}

async fn list_on_all_endpoints(client: &Client) -> Vec<Answer> {
    let endpoints = &client.options().endpoints;
    client.ask_when_up(endpoints, |endpoint| client.list_set_aside(endpoint)).await
}

async fn delete_folder(
    client: &Client,
    answers: Vec<Answer>,
    name: &str,
    output: &mut Output,
) -> Result<(), Failure> {
    let mut silent = None;
    let mut others = None;
    for (endpoint, answer) in answers {
        match answer {
            Ok(found) if found.folders.iter().any(|folder| folder.name == name) => {
                return delete_at_endpoint(client, &endpoint, found.volume_id, name, output).await;
            }
            Ok(found) => others = Some((endpoint, found.volume_id)),
            Err(error) => silent = Some(error),
        }
    }
    match (silent, others) {
        // The endpoint that did not answer may have the data.
        (Some(error), _) => Err(error.into()),
        // No endpoint has the data. Send the deletion anyway: the node answers with the proper refusal.
        (None, Some((endpoint, volume_id))) => {
            delete_at_endpoint(client, &endpoint, volume_id, name, output).await
        }
        (None, None) => Err(Failure::NoAnswer),
    }
}

async fn delete_at_endpoint(
    client: &Client,
    endpoint: &str,
    volume_id: String,
    name: &str,
    output: &mut Output,
) -> Result<(), Failure> {
    let request = v1::DeleteSetAsideRequest { volume_id, name: name.to_owned() };
    let bytes = client.delete_set_aside(endpoint, request).await?.bytes;
    if output.is_json() {
        return output.json(&PrintedDeletion { endpoint, name, bytes });
    }
    output.line(&format!("{name} is deleted at {endpoint}: {bytes} bytes"))
}

fn print(answers: &[Answer], output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        let endpoints: Vec<_> = answers
            .iter()
            .map(|(endpoint, answer)| Printed {
                endpoint,
                error: answer.as_ref().err().map(ToString::to_string),
                folders: folders(answer)
                    .map(|folder| PrintedFolder { name: &folder.name, bytes: folder.bytes })
                    .collect(),
            })
            .collect();
        return output.json(&serde_json::json!({ "endpoints": endpoints }));
    }
    let mut rows = Vec::new();
    for (endpoint, answer) in answers {
        for v1::SetAsideFolder { name, bytes } in folders(answer) {
            rows.push(vec![endpoint.clone(), name.clone(), bytes.to_string()]);
        }
    }
    if rows.is_empty() {
        output.line("nothing is set aside")?;
    } else {
        output.table(&["ENDPOINT", "NAME", "BYTES"], &["BYTES"], rows)?;
    }
    for (_, answer) in answers {
        if let Err(error) = answer {
            output.line(&error.to_string())?;
        }
    }
    Ok(())
}

fn folders(
    answer: &Result<v1::ListSetAsideResponse, Error>,
) -> impl Iterator<Item = &v1::SetAsideFolder> {
    answer.iter().flat_map(|found| &found.folders)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    fn answers(names: &[&str]) -> Vec<Answer> {
        let folder = |&name: &&str| v1::SetAsideFolder { name: name.to_owned(), bytes: 4_096 };
        let found = |folders| v1::ListSetAsideResponse { volume_id: "v".to_owned(), folders };
        let gone = Error::InvalidRequest { message: "c cannot be asked".to_owned() };
        vec![
            ("a:7430".to_owned(), Ok(found(names.iter().map(folder).collect()))),
            ("b:7430".to_owned(), Ok(found(Vec::new()))),
            ("c:7430".to_owned(), Err(gone)),
        ]
    }

    #[test]
    fn text_lists_folders_and_unreachable_endpoints() {
        let (mut output, written) = Output::to_memory(Format::Text);
        print(&answers(&["2-1-abc"]), &mut output).unwrap();
        let text = written.text();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[..2], ["ENDPOINT  NAME     BYTES", "a:7430    2-1-abc   4096"]);
        assert!(lines[2].contains("c cannot be asked"), "{text}");
        let (mut output, written) = Output::to_memory(Format::Text);
        print(&answers(&[]), &mut output).unwrap();
        assert!(written.text().starts_with("nothing is set aside\n"));
    }

    #[test]
    fn json_lists_every_endpoint() {
        let (mut output, written) = Output::to_memory(Format::Json);
        print(&answers(&["2-1-abc"]), &mut output).unwrap();
        let object: serde_json::Value = serde_json::from_str(&written.text()).unwrap();
        assert_eq!(object["endpoints"][0]["folders"][0]["name"], "2-1-abc");
        assert_eq!(object["endpoints"][1]["folders"], serde_json::json!([]));
        assert!(object["endpoints"][2]["error"].is_string());
    }
}
