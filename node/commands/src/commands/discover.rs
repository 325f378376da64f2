//! `reckon discover`.

use reckon_api::client::Error;
use reckon_api::{Client, v1};
use serde::Serialize;

use crate::failure::Failure;
use crate::output::Output;

/// An endpoint and its answer.
type Answer = (String, Result<v1::DiscoverResponse, Error>);

/// Show which addresses of other nodes each endpoint discovers.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon discover
  reckon discover -e 10.0.0.7:7430 --output json | jq -r '.endpoints[].peer_addresses[]'")]
pub struct Discover {}

#[derive(Debug, Serialize)]
struct Printed<'a> {
    endpoint: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(flatten)]
    found: Option<PrintedFound<'a>>,
}

#[derive(Debug, Serialize)]
struct PrintedFound<'a> {
    mode: &'a str,
    peer_addresses: &'a [String],
}

impl Discover {
    /// Fails if no endpoint answers.
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let endpoints = &client.options().endpoints;
        let answers = client.ask_when_up(endpoints, |endpoint| client.discover(endpoint)).await;
        print(&answers, output)?;
        output.flush()?;
        Failure::unless_answered(&answers)
    }
}

fn print(answers: &[Answer], output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        let endpoints: Vec<_> = answers
            .iter()
            .map(|(endpoint, answer)| Printed {
                endpoint,
                error: answer.as_ref().err().map(ToString::to_string),
                found: answer.as_ref().ok().map(|found| PrintedFound {
                    mode: &found.mode,
                    peer_addresses: &found.peer_addresses,
                }),
            })
            .collect();
        return output.json(&serde_json::json!({ "endpoints": endpoints }));
    }
    let mut rows = Vec::new();
    for (endpoint, answer) in answers {
        let Ok(found) = answer else { continue };
        if found.peer_addresses.is_empty() {
            rows.push(vec![endpoint.clone(), found.mode.clone(), "-".to_owned()]);
        }
        for address in &found.peer_addresses {
            rows.push(vec![endpoint.clone(), found.mode.clone(), address.clone()]);
        }
    }
    if !rows.is_empty() {
        output.table(&["ENDPOINT", "MODE", "FOUND"], &[], rows)?;
    }
    for (_, answer) in answers {
        if let Err(error) = answer {
            output.line(&error.to_string())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    fn answers() -> Vec<Answer> {
        let found = |mode: &str, addresses: &[&str]| v1::DiscoverResponse {
            mode: mode.to_owned(),
            peer_addresses: addresses.iter().map(|&address| address.to_owned()).collect(),
        };
        let gone = Error::InvalidRequest { message: "c cannot be asked".to_owned() };
        vec![
            ("a:7430".to_owned(), Ok(found("multicast", &["a:7431", "b:7431"]))),
            ("b:7430".to_owned(), Ok(found("none", &[]))),
            ("c:7430".to_owned(), Err(gone)),
        ]
    }

    #[test]
    fn text_has_a_line_per_address() {
        let (mut output, written) = Output::to_memory(Format::Text);
        print(&answers(), &mut output).unwrap();
        let text = written.text();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(
            lines[..4],
            [
                "ENDPOINT  MODE       FOUND",
                "a:7430    multicast  a:7431",
                "a:7430    multicast  b:7431",
                "b:7430    none       -",
            ]
        );
        assert!(lines[4].contains("c cannot be asked"), "{text}");
    }

    #[test]
    fn json_includes_unreachable_endpoints() {
        let (mut output, written) = Output::to_memory(Format::Json);
        print(&answers(), &mut output).unwrap();
        let object: serde_json::Value = serde_json::from_str(&written.text()).unwrap();
        assert_eq!(object["endpoints"][0]["peer_addresses"][1], "b:7431");
        assert_eq!(object["endpoints"][1]["mode"], "none");
        assert!(object["endpoints"][2]["error"].is_string());
    }
}
