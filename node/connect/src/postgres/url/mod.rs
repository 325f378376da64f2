//! Finds the database as `psql` does: by a connection string, the `PG*` variables and the files of the home folder.
//!
//! `tokio-postgres` knows neither variables nor files, and adds the hosts of a URL's query instead of replacing them.

mod hosts;
mod parameters;
mod password_file;
mod security;
mod syntax;
#[cfg(test)]
mod tests;

use std::fmt::Display;
use std::fs::File;
use std::path::Path;
use std::time::Duration;

use reckon_api::text;
use tokio_postgres::Config;
use tokio_postgres::config::TargetSessionAttrs;

use self::hosts::Host;
use self::parameters::{Environment, Parameters};
use super::tls::TlsSettings;
use crate::limits::DATABASE_TIMEOUT;
use crate::options::PostgresOptions;
use crate::problem::{Cause, Problem};

/// The URL has no option, because other users of a machine can see the arguments of a process.
const URL_VARIABLE: &str = "RECKON_POSTGRES_URL";

/// A database, and how to connect to it.
#[derive(Debug)]
pub struct Target {
    pub host: Host,
    pub config: Config,
    pub tls: TlsSettings,
    /// For the whole attempt. `tokio-postgres` applies `connect_timeout` only to the socket.
    pub timeout: Duration,
    /// Why the password file has given no password. It matters only if the server demands one.
    pub password_hint: Option<String>,
}

impl Target {
    /// One for each host. `tokio-postgres` would wait for ever for a host that accepts a connection and is silent.
    pub fn load(options: &PostgresOptions) -> Result<Vec<Self>, Problem> {
        let url = Self::configured_url(options.url_file.as_deref())?;
        Self::of_url(url.as_deref(), options.postgres_ca_file.as_deref())
    }

    /// The URL in a file, or else in the environment.
    pub fn configured_url(file: Option<&Path>) -> Result<Option<String>, Problem> {
        match file {
            Some(file) => read_text(file).map(Some),
            None => std::env::var_os(URL_VARIABLE)
                .map(|url| url.into_string().map_err(|_| invalid("must be UTF-8")))
                .transpose(),
        }
    }

    /// Like [`Self::load`]. Without a URL, the `PG*` variables name the database.
    pub fn of_url(url: Option<&str>, ca_file: Option<&Path>) -> Result<Vec<Self>, Problem> {
        let environment = |name: &str| match name {
            "HOME" => std::env::home_dir().map(Into::into),
            _ => std::env::var_os(name),
        };
        Self::resolve(url.map(text::trimmed), &environment, ca_file)
    }

    fn resolve(
        url: Option<&str>,
        environment: Environment<'_>,
        ca_file: Option<&Path>,
    ) -> Result<Vec<Self>, Problem> {
        let pairs = url.map(syntax::parse).transpose()?.unwrap_or_default();
        let parameters = Parameters::new(pairs, environment)?;
        if url.or(parameters.get("host")).or(parameters.get("hostaddr")).is_none() {
            return Err(invalid(format!("is missing: set {URL_VARIABLE}, --url-file or PGHOST")));
        }
        let hosts = Host::list(&parameters)?;
        hosts.into_iter().map(|host| Self::new(host, &parameters, ca_file)).collect()
    }

    fn new(
        host: Host,
        parameters: &Parameters<'_>,
        ca_file: Option<&Path>,
    ) -> Result<Self, Problem> {
        let (mode, tls) = security::choose(parameters, &host, ca_file)?;
        let mut config = parameters.config()?;
        config
            .host(&host.name)
            .port(host.port)
            .ssl_mode(mode)
            .target_session_attrs(TargetSessionAttrs::ReadWrite)
            .keepalives_idle(DATABASE_TIMEOUT)
            .keepalives_interval(DATABASE_TIMEOUT / 5)
            .keepalives_retries(5);
        if let Some(address) = host.address {
            config.hostaddr(address);
        }
        let mut password_hint = None;
        if let Some(password) = parameters.password() {
            config.password(password);
        } else if let Some(file) = parameters.file("passfile", ".pgpass") {
            match password_file::look_up(&file, &host, &config) {
                Ok(password) => _ = config.password(password),
                Err(why) => password_hint = Some(why),
            }
        }
        // The socket of each address gets only a part, so that time remains for the next one.
        let timeout =
            config.get_connect_timeout().map_or(DATABASE_TIMEOUT, |it| it.saturating_mul(2));
        if config.get_connect_timeout().is_none() {
            config.connect_timeout(timeout / 3);
        }
        Ok(Self { host, config, tls, timeout, password_hint })
    }
}

/// Reads a file that the sink reads again at each connection. A pipe would then be empty, or block.
pub fn read_text(file: &Path) -> Result<String, Problem> {
    let read = match std::fs::metadata(file) {
        Ok(found) if !found.is_file() => Err(std::io::Error::other("it is not a regular file")),
        _ => File::open(file).and_then(text::read),
    };
    read.map_err(|error| {
        Cause::InvalidSetting.with(format!("{} cannot be read: {error}", file.display()))
    })
}

fn invalid(what: impl Display) -> Problem {
    Cause::InvalidSetting.with(format!("the URL of PostgreSQL {what}"))
}
