//! `reckon token inspect` and `verify`.

use std::path::PathBuf;

use reckon_api::{Client, v1};
use reckon_security::capability::{self, Capability};
use reckon_security::jwt::{self, Link};
use serde::Serialize;
use serde_json::{Value, json};

use super::{MICROSECONDS_PER_SECOND, read_token};
use crate::failure::Failure;
use crate::output::{Output, escape_control, time};

/// Show the links of a token, from its root. Does not check that a store accepts it.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon token inspect app.token
  reckon token inspect app.token --output json | jq .id")]
pub struct Inspect {
    /// The file of the token, or `-` for standard input.
    file: PathBuf,
}

/// Ask the store whether it accepts a token. Without other credentials, the call uses this token.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon token verify app.token
  reckon token verify app.token --can stream/read --on stream/orders-1")]
pub struct Verify {
    /// The file of the token, or `-` for standard input.
    file: PathBuf,

    /// Also check that the token allows this action.
    #[arg(long, value_name = "ACTION", requires = "on")]
    can: Option<String>,

    /// The resource of the action.
    #[arg(long, value_name = "RESOURCE", requires = "can")]
    on: Option<String>,

    /// The content of the file. Standard input can be read only once.
    #[arg(skip)]
    token: Option<String>,
}

#[derive(Default, Serialize)]
struct PrintedLink {
    id: String,
    issuer: String,
    issued_us: u64,
    not_before_us: u64,
    expiry_us: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    audience: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    grants: Vec<PrintedGrant>,
    #[serde(skip_serializing_if = "Option::is_none")]
    facts: Option<Value>,
}

#[derive(Serialize)]
struct PrintedGrant {
    can: String,
    with: String,
}

impl Inspect {
    pub fn run(&self, output: &mut Output) -> Result<(), Failure> {
        let token = read_token(&self.file)?;
        let peek = jwt::peek(&token)?;
        let links: Vec<PrintedLink> = if peek.is_capability {
            capability::inspect(&token)?.into_iter().map(PrintedLink::from).collect()
        } else {
            vec![PrintedLink::from(peek.link.clone())]
        };
        if output.is_json() {
            return output.json(&json!({"id": peek.link.id, "links": links}));
        }
        let texts: Vec<String> = links.iter().map(PrintedLink::to_text).collect();
        output.line(&texts.join("\n\n"))
    }
}

impl Verify {
    pub fn read_token(&mut self) -> Result<&str, Failure> {
        let token = self.token.take().map_or_else(|| read_token(&self.file), Ok)?;
        Ok(self.token.insert(token))
    }

    pub async fn run(mut self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let token = bytes::Bytes::from(self.read_token()?.to_owned());
        let verified = if let Some((action, resource)) = self.can.zip(self.on) {
            client.authorize(v1::AuthorizeRequest { token, action, resource }).await?.token
        } else {
            client.verify_token(v1::VerifyTokenRequest { token }).await?.token
        };
        let v1::VerifiedToken { id, caller, issuers, expiry_us, .. } = verified.unwrap_or_default();
        if output.is_json() {
            let printed =
                json!({"id": id, "caller": caller, "issuers": issuers, "expiry_us": expiry_us});
            return output.json(&printed);
        }
        let line = format!("token {id} of {caller} is valid until {}", time(expiry_us));
        output.line(&escape_control(&line))
    }
}

impl PrintedLink {
    fn to_text(&self) -> String {
        let mut lines =
            vec![format!("id        {}", self.id), format!("issuer    {}", self.issuer)];
        lines.extend(self.audience.iter().map(|audience| format!("audience  {audience}")));
        lines.push(format!("valid     {} to {}", time(self.not_before_us), time(self.expiry_us)));
        lines.extend(
            self.grants.iter().map(|grant| format!("can       {} on {}", grant.can, grant.with)),
        );
        lines.extend(self.facts.iter().map(|facts| format!("facts     {facts}")));
        lines.iter().map(String::as_str).map(escape_control).collect::<Vec<_>>().join("\n")
    }
}

impl From<Link> for PrintedLink {
    fn from(link: Link) -> Self {
        Self {
            id: link.id,
            issuer: link.issuer,
            issued_us: link.issued_at * MICROSECONDS_PER_SECOND,
            not_before_us: link.not_before * MICROSECONDS_PER_SECOND,
            expiry_us: link.expires_at * MICROSECONDS_PER_SECOND,
            ..Self::default()
        }
    }
}

impl From<Capability> for PrintedLink {
    fn from(capability: Capability) -> Self {
        let Capability { link, audience, store, grants, facts } = capability;
        let grants = grants
            .iter()
            .map(|(can, scope)| PrintedGrant {
                can: can.to_string(),
                with: format!("{store}/{scope}"),
            })
            .collect();
        let is_empty = facts.is_null() || facts.as_object().is_some_and(serde_json::Map::is_empty);
        Self {
            audience: Some(audience),
            grants,
            facts: (!is_empty).then_some(facts),
            ..Self::from(link)
        }
    }
}
