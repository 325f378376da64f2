//! Reads the URL of the database. `tokio-postgres` knows neither the files of TLS nor the modes that verify.

use std::fmt::Display;
use std::fs::File;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use percent_encoding::percent_decode_str;
use reckon_api::text;
use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode, TargetSessionAttrs};

use super::errors::with_sources;
use super::tls::{TlsSettings, Verification};
use crate::limits::DATABASE_TIMEOUT;
use crate::options::PostgresOptions;
use crate::problem::{Cause, Problem};

/// The URL has no option, because other users of a machine can see the arguments of a process.
const URL_VARIABLE: &str = "RECKON_POSTGRES_URL";

/// A database, and how to connect to it.
#[derive(Debug)]
pub struct Target {
    pub config: Config,
    pub tls: TlsSettings,
    /// For the whole attempt. `tokio-postgres` applies `connect_timeout` only to the socket.
    pub timeout: Duration,
}

impl Target {
    /// One for each host. `tokio-postgres` would wait for ever for a host that accepts a connection and is silent.
    pub fn load(options: &PostgresOptions) -> Result<Vec<Self>, Problem> {
        let url = match &options.url_file {
            Some(file) => read_text(file)?,
            None => std::env::var(URL_VARIABLE)
                .map_err(|_| invalid(format!("is missing: set {URL_VARIABLE} or --url-file")))?,
        };
        let url = text::trimmed(&url);
        // Only the whole URL shows that a part of the password looks like a host.
        let tls = Self::parse(url, options.postgres_ca_file.clone())?.tls;
        let targets = split_hosts(url).into_iter().map(|url| {
            let mut target = Self::parse(&url, tls.authorities.clone())?;
            if let (None, Ok(password)) =
                (target.config.get_password(), std::env::var("PGPASSWORD"))
            {
                target.config.password(password);
            }
            Ok(target)
        });
        targets.collect()
    }

    /// The hosts and ports, for messages.
    pub fn address(&self) -> String {
        let ports = self.config.get_ports();
        let hosts = self.config.get_hosts().iter().enumerate().map(|(index, host)| match host {
            Host::Tcp(name) => {
                format!("{name}:{}", ports.get(index).or(ports.first()).unwrap_or(&5432))
            }
            Host::Unix(folder) => folder.display().to_string(),
        });
        hosts.collect::<Vec<_>>().join(",")
    }

    fn parse(url: &str, authorities: Option<PathBuf>) -> Result<Self, Problem> {
        if !url.starts_with("postgresql://") && !url.starts_with("postgres://") {
            return Err(invalid("must have the form postgresql://USER:PASSWORD@HOST/DATABASE"));
        }
        let (base, query) = url.split_once('?').unwrap_or((url, ""));
        // Otherwise a part of the password would be taken for the host, and appear in messages.
        if base.matches('@').count() > 1 || query.contains('@') || url.contains(char::is_control) {
            return Err(invalid(
                "must be one line, and have %40 for @ and %3F for ? in names and passwords",
            ));
        }
        let (mut tls, mut mode, mut others) =
            (TlsSettings { authorities, ..TlsSettings::default() }, None, Vec::new());
        for parameter in query.split('&').filter(|it| !it.is_empty()) {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            let value = percent_decode_str(value).decode_utf8_lossy().into_owned();
            match name {
                "sslmode" => mode = Some(value),
                "sslrootcert" if value == "system" => tls.verification = Verification::Name,
                "sslrootcert" => drop(tls.authorities.get_or_insert(value.into())),
                "sslcert" => tls.certificate = Some(value.into()),
                "sslkey" => tls.key = Some(value.into()),
                // The sink sets these itself.
                "client_encoding" | "keepalives_count" | "target_session_attrs" => {}
                "gssencmode" if value != "require" => {}
                _ => others.push(parameter),
            }
        }
        let mut config: Config = format!("{base}?{}", others.join("&"))
            .parse()
            .map_err(|error| invalid(format!("is an {}", with_sources(&error))))?;
        if config.get_hosts().is_empty() {
            return Err(invalid("has no host"));
        }
        let has_authorities = tls.authorities.is_some();
        let is_local = config.get_hosts().iter().all(is_local) && config.get_hostaddrs().is_empty();
        let default = if is_local && !has_authorities { "prefer" } else { "verify-full" };
        let (mode, verification) = match mode.as_deref().unwrap_or(default) {
            "disable" => (SslMode::Disable, Verification::None),
            "allow" | "prefer" | "require" if has_authorities => {
                (SslMode::Require, Verification::Chain)
            }
            "allow" | "prefer" => (SslMode::Prefer, Verification::None),
            "require" => (SslMode::Require, Verification::None),
            // A public CA signs for every owner of a name.
            "verify-ca" if has_authorities => (SslMode::Require, Verification::Chain),
            "verify-ca" | "verify-full" => (SslMode::Require, Verification::Name),
            other => {
                return Err(invalid(format!(
                    "has the sslmode {other:?}, must have verify-full, verify-ca, require, prefer or disable"
                )));
            }
        };
        tls.verification = tls.verification.max(verification);
        config.ssl_mode(if tls.verification == Verification::None {
            mode
        } else {
            SslMode::Require
        });
        config
            .target_session_attrs(TargetSessionAttrs::ReadWrite)
            .keepalives_idle(DATABASE_TIMEOUT)
            .keepalives_interval(DATABASE_TIMEOUT / 5)
            .keepalives_retries(5);
        // The socket of each address gets only a part, so that time remains for the next one.
        let timeout =
            config.get_connect_timeout().map_or(DATABASE_TIMEOUT, |it| it.saturating_mul(2));
        if config.get_connect_timeout().is_none() {
            config.connect_timeout(timeout / 3);
        }
        Ok(Self { config, tls, timeout })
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

/// The URL with each of its hosts alone, and with that host's entry of `hostaddr`.
fn split_hosts(url: &str) -> Vec<String> {
    let start = url.find('@').map(|at| at + 1).or(url.find("//").map(|at| at + 2));
    let (before, rest) = url.split_at(start.unwrap_or_default());
    let (hosts, after) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let Some((between, rest)) = after.split_once("hostaddr=") else {
        return hosts.split(',').map(|host| format!("{before}{host}{after}")).collect();
    };
    let (addresses, after) = rest.split_at(rest.find('&').unwrap_or(rest.len()));
    if addresses.matches(',').count() != hosts.matches(',').count() {
        return vec![url.to_owned()];
    }
    let pairs = hosts.split(',').zip(addresses.split(','));
    pairs
        .map(|(host, address)| format!("{before}{host}{between}hostaddr={address}{after}"))
        .collect()
}

fn is_local(host: &Host) -> bool {
    match host {
        Host::Tcp(name) => {
            name == "localhost" || name.parse::<IpAddr>().is_ok_and(|it| it.is_loopback())
        }
        Host::Unix(_) => true,
    }
}

fn invalid(what: impl Display) -> Problem {
    Cause::InvalidSetting.with(format!("the URL of PostgreSQL {what}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_hosts_are_verified_by_default() {
        use {SslMode::*, Verification::*};
        for (rest, has_authorities, expected) in [
            ("shop-db-rw.shop:5432/app", false, (Require, Name)),
            ("localhost/app", false, (Prefer, None)),
            ("localhost/app", true, (Require, Name)),
            ("db/app?sslmode=require&connect_timeout=1&gssencmode=disable", false, (Require, None)),
            ("db/app?sslmode=require&sslrootcert=system", false, (Require, Name)),
            ("db/app?sslmode=prefer&sslrootcert=ca.crt", false, (Require, Chain)),
            ("db/app?sslmode=verify-ca", false, (Require, Name)),
            ("db/app?sslmode=disable", false, (Disable, None)),
        ] {
            let target = Target::parse(
                &format!("postgresql://app:secret@{rest}"),
                has_authorities.then(PathBuf::new),
            )
            .unwrap();
            assert_eq!((target.config.get_ssl_mode(), target.tls.verification), expected, "{rest}");
        }
    }

    #[test]
    fn each_host_gets_its_own_url() {
        for (url, expected) in [
            (
                "postgres://u:p,/q@a:1,[::1]/d,e",
                "postgres://u:p,/q@a:1/d,e postgres://u:p,/q@[::1]/d,e",
            ),
            ("postgres://a,b?user=u", "postgres://a?user=u postgres://b?user=u"),
            ("postgres:///d?host=/run", "postgres:///d?host=/run"),
            (
                "postgres://a,b?hostaddr=::1,::2&user=u",
                "postgres://a?hostaddr=::1&user=u postgres://b?hostaddr=::2&user=u",
            ),
            ("postgres://a,b?hostaddr=::1", "postgres://a,b?hostaddr=::1"),
        ] {
            assert_eq!(split_hosts(url).join(" "), expected);
        }
    }

    #[test]
    fn refusal_names_the_cause_without_the_password() {
        for (url, cause) in [
            ("jdbc:postgresql://db/app?password=secret", "must have the form"),
            ("postgres://app:a@secret@db/app", "%40"),
            ("postgres://app:a?secret=@db/app", "%3F"),
            ("postgres://app:secret@db:x/app", "`port`"),
            ("postgres://app:secret@db/app?sslmod=require", "`sslmod`"),
            ("postgres://app:secret@db/app?sslmode=on", "sslmode \"on\""),
            ("postgres://app:secret@/app", "no host"),
        ] {
            let message = Target::parse(url, None).unwrap_err().message;
            assert!(message.contains(cause) && !message.contains("secret"), "{message}");
        }
    }
}
