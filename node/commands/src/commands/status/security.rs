//! The part of `reckon status` about the security folders of the nodes.

use reckon_api::v1;
use serde::Serialize;

use super::Answer;
use crate::failure::Failure;
use crate::output::{self, Output};

/// The number of characters of a digest in the table.
const DIGEST_LENGTH: usize = 12;

#[derive(Debug, Serialize)]
pub struct PrintedSecurity<'a> {
    digest: &'a str,
    error: &'a str,
    certificate_expiry_us: u64,
    plain_connections: u64,
    anonymous_calls: u64,
}

impl<'a> From<&'a v1::SecurityStatus> for PrintedSecurity<'a> {
    fn from(security: &'a v1::SecurityStatus) -> Self {
        Self {
            digest: &security.digest,
            error: &security.error,
            certificate_expiry_us: security.certificate_expiry_us,
            plain_connections: security.plain_connections,
            anonymous_calls: security.anonymous_calls,
        }
    }
}

/// Prints a table of the nodes that have a security folder, and their errors.
pub fn print_security(answers: &[Answer], output: &mut Output) -> Result<(), Failure> {
    let secured: Vec<(&str, &v1::SecurityStatus)> = answers
        .iter()
        .filter_map(|(endpoint, answer)| {
            Some((endpoint.as_str(), answer.as_ref().ok()?.security.as_ref()?))
        })
        .collect();
    if secured.is_empty() {
        return Ok(());
    }
    let rows = secured.iter().map(|&(endpoint, security)| {
        vec![
            endpoint.to_owned(),
            security.digest.chars().take(DIGEST_LENGTH).collect(),
            output::time(security.certificate_expiry_us),
            security.plain_connections.to_string(),
            security.anonymous_calls.to_string(),
        ]
    });
    output.line("")?;
    output.table(
        &["ENDPOINT", "SECURITY", "CERTIFICATE EXPIRY", "PLAIN CONNECTIONS", "ANONYMOUS CALLS"],
        &["PLAIN CONNECTIONS", "ANONYMOUS CALLS"],
        rows,
    )?;
    for (endpoint, security) in secured {
        if !security.error.is_empty() {
            let why = output::escape_control(&security.error);
            output.line(&format!("{endpoint} has not loaded its newest security files: {why}"))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    #[test]
    fn only_secured_nodes_are_listed() {
        let security = Some(v1::SecurityStatus {
            digest: "0123456789abcdef".to_owned(),
            error: "no ca.crt".to_owned(),
            certificate_expiry_us: 1_000_000,
            plain_connections: 2,
            anonymous_calls: 3,
        });
        let answers = [
            ("a:7430".to_owned(), Ok(v1::StatusResponse { security, ..Default::default() })),
            ("b:7430".to_owned(), Ok(v1::StatusResponse::default())),
        ];
        let (mut output, written) = Output::to_memory(Format::Text);
        print_security(&answers, &mut output).unwrap();
        let text = written.text().split_whitespace().collect::<Vec<_>>().join(" ");
        let expected = format!(
            "CALLS a:7430 0123456789ab {} 2 3 a:7430 has not loaded its newest security files: no ca.crt",
            output::time(1_000_000)
        );
        assert!(text.ends_with(&expected), "{text}");
    }
}
