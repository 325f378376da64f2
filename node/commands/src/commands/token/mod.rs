//! `reckon token`: creates, checks and revokes tokens.
//!
//! Tokens and keys are read from files, never from arguments, which other users of a computer can see.

mod check;
mod revoke;
mod sign;
#[cfg(test)]
mod tests;

use std::io;
use std::path::Path;

use reckon_api::client::Token;
use reckon_api::{Client, text};
use reckon_security::capability::{self, TokenError};

use crate::failure::Failure;
use crate::output::Output;

const MICROSECONDS_PER_SECOND: u64 = 1_000_000;

/// Create, check and revoke tokens.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon token key root.key
  reckon token inspect app.token
  reckon token revoke app.token --reason leaked")]
pub struct TokenArgs {
    #[command(subcommand)]
    command: TokenCommand,
}

#[derive(Debug, clap::Subcommand)]
enum TokenCommand {
    Key(sign::NewKey),
    Create(sign::Create),
    Delegate(sign::Delegate),
    Inspect(check::Inspect),
    Verify(check::Verify),
    Revoke(revoke::Revoke),
    Revocations(revoke::Revocations),
    Unrevoke(revoke::Unrevoke),
}

impl TokenArgs {
    pub fn needs_store(&self) -> bool {
        use TokenCommand::{Create, Delegate, Inspect, Key};
        !matches!(self.command, Key(_) | Create(_) | Delegate(_) | Inspect(_))
    }

    /// The token of `verify`, so that its holder can call with it. `None`: another command, or a file without a token.
    pub fn read_token_to_verify(&mut self) -> Result<Option<Token>, Failure> {
        let TokenCommand::Verify(verify) = &mut self.command else { return Ok(None) };
        Ok(Token::fixed(verify.read_token()?).ok())
    }

    /// Calls `connect` only for the commands that need a store.
    pub async fn run(
        self,
        connect: impl Fn() -> Result<Client, Failure>,
        output: &mut Output,
    ) -> Result<(), Failure> {
        match self.command {
            TokenCommand::Key(key) => key.run(output),
            TokenCommand::Create(create) => create.run(output),
            TokenCommand::Delegate(delegate) => delegate.run(output),
            TokenCommand::Inspect(inspect) => inspect.run(output),
            TokenCommand::Verify(verify) => verify.run(&connect()?, output).await,
            TokenCommand::Revoke(revoke) => revoke.run(&connect()?, output).await,
            TokenCommand::Revocations(list) => list.run(&connect()?, output).await,
            TokenCommand::Unrevoke(unrevoke) => unrevoke.run(&connect()?, output).await,
        }
    }
}

impl From<TokenError> for Failure {
    fn from(error: TokenError) -> Self {
        Self::usage(format!("{error} [{}]", error.reason()))
    }
}

/// Reads a token in either form, and returns its text form.
fn read_token(path: &Path) -> Result<String, Failure> {
    // Each token begins like this. The error for a missing file would print it.
    if path.to_string_lossy().starts_with("eyJ") && !path.exists() {
        return Err(Failure::usage("name the file of the token, or `-` for standard input"));
    }
    let bytes = read_file(path)?;
    if bytes.first() == Some(&capability::BINARY_VERSION) {
        return Ok(capability::from_binary(&bytes)?);
    }
    Ok(String::from_utf8_lossy(&text::unmarked(&bytes)).trim().to_owned())
}

fn read_file(path: &Path) -> Result<Vec<u8>, Failure> {
    let read =
        if path == Path::new("-") { text::read_bytes(io::stdin()) } else { text::read_file(path) };
    read.map_err(|source| Failure::Input { name: path.display().to_string(), source })
}
