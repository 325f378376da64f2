//! The options for TLS and tokens, which every command has.

use std::path::PathBuf;

use reckon_api::client::{Credentials, Token};
use reckon_api::connect::tls::{Tls, TlsError};

/// A token has no option, because other users of a machine can see the arguments of a process.
const TOKEN_VARIABLE: &str = "RECKON_TOKEN";

const HEADING: &str = "TLS and credentials";

#[derive(Debug, Default, clap::Args)]
pub struct CredentialArgs {
    /// Connect with TLS. A token and each of the following options imply it.
    #[arg(long, global = true, help_heading = HEADING)]
    pub tls: bool,

    /// The trusted CA certificates, as PEM. Default: those of the system; for `kubectl reckon`, those of the store.
    #[arg(long, global = true, value_name = "FILE", env = "RECKON_CA_FILE", help_heading = HEADING)]
    pub ca_file: Option<PathBuf>,

    /// The name in the certificates of the nodes. Default: the host of the endpoint.
    #[arg(long, global = true, value_name = "NAME", env = "RECKON_SERVER_NAME", help_heading = HEADING)]
    pub server_name: Option<String>,

    /// The client certificate, as PEM.
    #[arg(long, global = true, value_name = "FILE", env = "RECKON_CERTIFICATE_FILE", help_heading = HEADING)]
    pub certificate_file: Option<PathBuf>,

    /// The private key of the client certificate, as PEM. Default: the key in the certificate's file.
    #[arg(long, global = true, value_name = "FILE", env = "RECKON_KEY_FILE", help_heading = HEADING)]
    pub key_file: Option<PathBuf>,

    /// A file with the caller's token, which may be replaced at any time. Default: the token in `RECKON_TOKEN`.
    #[arg(long, global = true, value_name = "FILE", env = "RECKON_TOKEN_FILE", help_heading = HEADING)]
    pub token_file: Option<PathBuf>,

    /// A token that the command has read, for a caller without other credentials.
    #[arg(skip)]
    pub token: Option<Token>,
}

/// The options contradict each other, or name a file that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidCredentials(String);

impl CredentialArgs {
    /// Reads the files. Without `--ca-file`, the client trusts the authorities of `trusted`, or else those of the system.
    pub fn load(&self, trusted: Option<Tls>) -> Result<Credentials, InvalidCredentials> {
        if self.key_file.is_some() && self.certificate_file.is_none() {
            return Err(InvalidCredentials("--key-file needs --certificate-file".to_owned()));
        }
        if trusted.is_none() && !self.needs_tls() {
            return Ok(Credentials::default());
        }
        let tls = self.load_tls(trusted).map_err(|error| InvalidCredentials(error.to_string()))?;
        let credentials = Credentials::default().with_tls(tls);
        let token = match (&self.token_file, token_in_variable()) {
            (Some(file), _) => Token::file(file).map_err(|error| error.to_string()),
            (None, Some(text)) => {
                Token::fixed(&text).map_err(|error| format!("{TOKEN_VARIABLE}: {error}"))
            }
            (None, None) => match &self.token {
                Some(token) => Ok(token.clone()),
                None => return Ok(credentials),
            },
        };
        Ok(credentials.with_token(token.map_err(InvalidCredentials)?))
    }

    /// Whether an option or a token requires TLS.
    pub fn needs_tls(&self) -> bool {
        self.tls || self.server_name.is_some() || self.has_authorities() || self.has_identity()
    }

    /// Whether the trusted authorities are given.
    pub fn has_authorities(&self) -> bool {
        self.ca_file.is_some()
    }

    /// Whether a token or a client certificate is given.
    pub fn has_identity(&self) -> bool {
        self.certificate_file.is_some()
            || self.token_file.is_some()
            || token_in_variable().is_some()
    }

    fn load_tls(&self, trusted: Option<Tls>) -> Result<Tls, TlsError> {
        let mut tls = match &self.ca_file {
            Some(file) => Tls::from_file(file)?,
            None => trusted.unwrap_or_else(Tls::system),
        };
        if let Some(chain) = &self.certificate_file {
            tls = tls.with_certificate_files(chain, self.key_file.as_ref().unwrap_or(chain))?;
        }
        if let Some(name) = &self.server_name {
            tls = tls.with_server_name(name)?;
        }
        Ok(tls)
    }
}

pub fn token_in_variable() -> Option<String> {
    let value = std::env::var_os(TOKEN_VARIABLE).filter(|value| !value.is_empty())?;
    Some(value.to_string_lossy().into_owned())
}
