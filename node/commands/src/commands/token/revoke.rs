//! `reckon token revoke`, `revocations` and `unrevoke`.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use futures::TryStreamExt as _;
use reckon_api::v1::revocation_target::Kind;
use reckon_api::{Client, Reason, v1};
use reckon_security::{capability, jwt};
use serde::Serialize;
use serde_json::json;

use super::{MICROSECONDS_PER_SECOND, read_token};
use crate::arguments::time::{MOMENT, Moment};
use crate::failure::Failure;
use crate::output::{Output, escape_control, time};

/// Revoke tokens and all that were delegated from them. Their open calls end.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon token revoke app.token --reason leaked
  reckon token revoke --issuer https://login.example.com
  reckon token revoke --issued-before now")]
pub struct Revoke {
    #[command(flatten)]
    tokens: TokenChoice,

    /// Why the tokens are revoked.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,

    /// Revoke a token or an issuer although this store does not accept it.
    #[arg(long)]
    accept_unmatched: bool,
}

/// List the revocations that are in force.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon token revocations
  reckon token revocations --output json | jq .target")]
pub struct Revocations {}

/// Undo a revocation.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon token unrevoke app.token
  reckon token unrevoke --issued-before 2026-03-01T12:00:00Z")]
pub struct Unrevoke {
    #[command(flatten)]
    tokens: TokenChoice,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct TokenChoice {
    /// The file of a token, or `-` for standard input.
    file: Option<PathBuf>,

    /// The token with this id, as in the audit log.
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    id: Option<String>,

    /// All tokens of this `did:key` or URL.
    #[arg(long, value_name = "ISSUER")]
    issuer: Option<String>,

    /// All tokens of any issuer that were issued before this time.
    #[arg(long, value_name = MOMENT, allow_hyphen_values = true)]
    issued_before: Option<Moment>,
}

#[derive(Debug, Serialize)]
struct PrintedRevocation {
    kind: &'static str,
    target: String,
    reason: String,
    revoked_by: String,
    revoked_us: u64,
    expiry_us: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    notice: Option<String>,
}

impl Revoke {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let (target, token) = self.tokens.read()?;
        // The id is a hash that includes the expiry, so an unverified token cannot shorten a revocation.
        let peek = token.as_deref().map(jwt::peek).transpose()?;
        let expiry_us = peek.map(|peek| peek.link.expires_at * MICROSECONDS_PER_SECOND);
        let reason = self.reason.unwrap_or_default();
        let accept_unmatched = self.accept_unmatched;
        if let Some(token) = token.filter(|_| !accept_unmatched) {
            refuse_foreign(client, token).await?;
        }
        let request =
            v1::RevokeRequest { target: Some(target), reason, expiry_us, accept_unmatched };
        let answer = client.revoke(request).await?;
        let revocation = answer.revocation.unwrap_or_default();
        wait_for_end_of_second(&revocation).await;
        let notice = Some(answer.notice).filter(|notice| !notice.is_empty());
        let printed = PrintedRevocation { notice, ..PrintedRevocation::from(revocation) };
        if output.is_json() {
            output.json(&printed)?;
        } else {
            output
                .line(&escape_control(&format!("revoked: {} {}", printed.kind, printed.target)))?;
        }
        printed.notice.map_or(Ok(()), |notice| output.notice(&notice))
    }
}

/// The store rounds a time up to seconds. A token that is signed after this command must not be revoked.
async fn wait_for_end_of_second(revocation: &v1::Revocation) {
    if let Some(v1::RevocationTarget { kind: Some(Kind::IssuedBeforeUs(end)) }) = revocation.target
    {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let left = Duration::from_micros(end).saturating_sub(now);
        tokio::time::sleep(left.min(Duration::from_secs(1))).await;
    }
}

/// Refuses a token of another store, where it would stay valid.
async fn refuse_foreign(client: &Client, token: String) -> Result<(), Failure> {
    let last = capability::inspect(&token).ok().and_then(|mut chain| chain.pop());
    // The store refuses every proof.
    if last.is_some_and(|link| link.audience != link.store) {
        return Ok(());
    }
    let verified = client.verify_token(v1::VerifyTokenRequest { token: token.into() }).await;
    let foreign = [Reason::InvalidSignature, Reason::InvalidDelegation, Reason::InvalidResource];
    match verified {
        Err(error) if error.reason().is_some_and(|reason| foreign.contains(&reason)) => {
            Err(Failure::Finding {
                message: format!(
                    "nothing is revoked, because this store does not accept the token: {error}"
                ),
                hint: "revoke it in its own store, or add --accept-unmatched",
            })
        }
        _ => Ok(()),
    }
}

impl Revocations {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let listed = client.list_revocations(v1::ListRevocationsRequest::default());
        let all = listed.map_ok(PrintedRevocation::from).try_collect::<Vec<_>>().await?;
        if output.is_json() {
            return all.iter().try_for_each(|printed| output.json(printed));
        }
        let rows = all.into_iter().map(|printed| {
            vec![
                printed.kind.to_owned(),
                printed.target,
                time(printed.revoked_us),
                printed.expiry_us.map_or_else(|| "never".to_owned(), time),
                printed.revoked_by,
                printed.reason,
            ]
        });
        output.table(&["KIND", "TARGET", "REVOKED", "EXPIRES", "BY", "REASON"], &[], rows)
    }
}

impl Unrevoke {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let (target, _) = self.tokens.read()?;
        let request = v1::UndoRevocationRequest { target: Some(target) };
        let undone = client.undo_revocation(request).await?.undone;
        if !undone {
            output.notice("no revocation was undone: see `reckon token revocations`")?;
        }
        if output.is_json() {
            return output.json(&json!({"undone": undone}));
        }
        output.line(if undone { "the revocation is undone" } else { "there is no such revocation" })
    }
}

impl TokenChoice {
    /// Returns the target and, for a file, its token.
    fn read(self) -> Result<(v1::RevocationTarget, Option<String>), Failure> {
        if let Some(file) = &self.file {
            let token = read_token(file)?;
            let kind = Some(Kind::TokenId(jwt::peek(&token)?.link.id));
            return Ok((v1::RevocationTarget { kind }, Some(token)));
        }
        let by_time = self.issued_before.map(|moment| Kind::IssuedBeforeUs(moment.0));
        let kind = self.id.map(Kind::TokenId).or(self.issuer.map(Kind::Issuer)).or(by_time);
        Ok((v1::RevocationTarget { kind }, None))
    }
}

impl From<v1::Revocation> for PrintedRevocation {
    fn from(revocation: v1::Revocation) -> Self {
        let v1::Revocation { target, reason, revoked_by, revoked_us, expiry_us } = revocation;
        let (kind, target) = match target.and_then(|target| target.kind) {
            Some(Kind::TokenId(id)) => ("id", id),
            Some(Kind::Issuer(issuer)) => ("issuer", issuer),
            Some(Kind::IssuedBeforeUs(time_us)) => ("issued-before", time(time_us)),
            None => ("unknown", String::new()),
        };
        Self { kind, target, reason, revoked_by, revoked_us, expiry_us, notice: None }
    }
}
