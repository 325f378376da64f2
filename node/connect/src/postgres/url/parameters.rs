//! All parameters of libpq 18, with their environment variables. The sink follows each one, or refuses it by name.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::Display;
use std::path::PathBuf;

use tokio_postgres::Config;

use self::Support::{Driver, Irrelevant, Only, Sink};
use super::invalid;
use super::syntax::Pairs;
use crate::problem::{Cause, Problem};

/// Returns an environment variable.
pub type Environment<'a> = &'a dyn Fn(&str) -> Option<OsString>;

/// Those of a connection string, and the variables for all others.
pub struct Parameters<'a> {
    values: BTreeMap<&'static str, Value>,
    environment: Environment<'a>,
}

struct Value {
    bytes: Vec<u8>,
    /// `None`: it is from the connection string.
    variable: Option<&'static str>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Support {
    Sink,
    /// `tokio-postgres` reads it as libpq does.
    Driver,
    /// It affects neither the database nor the security, or the sink has to set it.
    Irrelevant,
    /// The sink behaves as libpq does with these values.
    Only(&'static [&'static str]),
}

const UNSUPPORTED: Support = Only(&[]);

const PARAMETERS: &[(&str, Option<&str>, Support)] = &[
    ("host", Some("PGHOST"), Sink),
    ("hostaddr", Some("PGHOSTADDR"), Sink),
    ("port", Some("PGPORT"), Sink),
    ("password", Some("PGPASSWORD"), Sink),
    ("passfile", Some("PGPASSFILE"), Sink),
    ("sslmode", Some("PGSSLMODE"), Sink),
    ("sslrootcert", Some("PGSSLROOTCERT"), Sink),
    ("sslcert", Some("PGSSLCERT"), Sink),
    ("sslkey", Some("PGSSLKEY"), Sink),
    ("dbname", Some("PGDATABASE"), Driver),
    ("user", Some("PGUSER"), Driver),
    ("application_name", Some("PGAPPNAME"), Driver),
    ("channel_binding", Some("PGCHANNELBINDING"), Driver),
    ("connect_timeout", Some("PGCONNECT_TIMEOUT"), Driver),
    ("keepalives", None, Driver),
    ("load_balance_hosts", Some("PGLOADBALANCEHOSTS"), Driver),
    ("options", Some("PGOPTIONS"), Driver),
    ("sslnegotiation", Some("PGSSLNEGOTIATION"), Driver),
    ("tcp_user_timeout", None, Driver),
    ("client_encoding", None, Irrelevant),
    ("fallback_application_name", None, Irrelevant),
    ("gssdelegation", None, Irrelevant),
    ("gsslib", None, Irrelevant),
    ("keepalives_count", None, Irrelevant),
    ("keepalives_idle", None, Irrelevant),
    ("keepalives_interval", None, Irrelevant),
    // The name of `keepalives_count` in `tokio-postgres`.
    ("keepalives_retries", None, Irrelevant),
    ("krbsrvname", None, Irrelevant),
    ("max_protocol_version", None, Irrelevant),
    ("sslcompression", None, Irrelevant),
    ("target_session_attrs", None, Irrelevant),
    ("gssencmode", Some("PGGSSENCMODE"), Only(&["disable", "prefer"])),
    ("min_protocol_version", Some("PGMINPROTOCOLVERSION"), Only(&["3.0"])),
    ("requiressl", Some("PGREQUIRESSL"), Only(&["0"])),
    ("ssl_max_protocol_version", Some("PGSSLMAXPROTOCOLVERSION"), Only(&["TLSv1.3"])),
    (
        "ssl_min_protocol_version",
        Some("PGSSLMINPROTOCOLVERSION"),
        Only(&["TLSv1", "TLSv1.1", "TLSv1.2"]),
    ),
    ("sslcertmode", Some("PGSSLCERTMODE"), Only(&["allow"])),
    ("sslsni", Some("PGSSLSNI"), Only(&["1"])),
    ("oauth_client_id", None, UNSUPPORTED),
    ("oauth_client_secret", None, UNSUPPORTED),
    ("oauth_issuer", None, UNSUPPORTED),
    ("oauth_scope", None, UNSUPPORTED),
    ("replication", None, UNSUPPORTED),
    ("require_auth", Some("PGREQUIREAUTH"), UNSUPPORTED),
    ("requirepeer", Some("PGREQUIREPEER"), UNSUPPORTED),
    ("scram_client_key", None, UNSUPPORTED),
    ("scram_server_key", None, UNSUPPORTED),
    ("service", Some("PGSERVICE"), UNSUPPORTED),
    ("sslcrl", Some("PGSSLCRL"), UNSUPPORTED),
    ("sslcrldir", Some("PGSSLCRLDIR"), UNSUPPORTED),
    ("sslkeylogfile", None, UNSUPPORTED),
    ("sslpassword", None, UNSUPPORTED),
];

impl<'a> Parameters<'a> {
    pub fn new(pairs: Pairs, environment: Environment<'a>) -> Result<Self, Problem> {
        let mut values = BTreeMap::new();
        for &(name, variable, _) in PARAMETERS {
            if let Some(value) = variable.and_then(environment) {
                values.insert(name, Value { bytes: value.into_encoded_bytes(), variable });
            }
        }
        let mut previous = "";
        for (given, bytes) in pairs {
            let Some(&(name, ..)) = PARAMETERS.iter().find(|it| it.0 == given) else {
                return Err(match previous {
                    "password" => invalid("has an unknown parameter after the password"),
                    _ => invalid(format!("has the unknown parameter `{given}`")),
                });
            };
            values.insert(name, Value { bytes, variable: None });
            previous = name;
        }
        // An empty value hides the variable, and selects the default. libpq refuses an empty mode.
        values.retain(|name, value| !value.bytes.is_empty() || *name == "sslmode");
        let parameters = Self { values, environment };
        PARAMETERS.iter().try_for_each(|&(name, _, support)| parameters.check(name, support))?;
        Ok(parameters)
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        str::from_utf8(&self.values.get(name)?.bytes).ok()
    }

    /// The entries of a parameter that has one for each host.
    pub fn list(&self, name: &str) -> Vec<&str> {
        self.get(name).map_or_else(Vec::new, |list| list.split(',').collect())
    }

    pub fn password(&self) -> Option<&[u8]> {
        Some(&self.values.get("password")?.bytes)
    }

    pub fn is_variable(&self, name: &str) -> bool {
        self.values.get(name).is_some_and(|it| it.variable.is_some())
    }

    /// The named file, or else an existing one in the home folder.
    pub fn file(&self, name: &str, default: &str) -> Option<PathBuf> {
        self.get(name).map(PathBuf::from).or_else(|| {
            let home = PathBuf::from((self.environment)("HOME")?);
            Some(home.join(default)).filter(|file| file.exists())
        })
    }

    /// What all hosts have in common.
    pub fn config(&self) -> Result<Config, Problem> {
        let mut accepted = Vec::new();
        let mut config = Config::new();
        for &(name, ..) in PARAMETERS.iter().filter(|it| it.2 == Driver) {
            let Some(value) = self.get(name) else { continue };
            accepted.push(format!("{name}='{}'", escape(value)));
            let refuse = |_| self.refuse(name, format!("has the invalid value {value:?}"));
            config = accepted.join(" ").parse().map_err(refuse)?;
        }
        Ok(config)
    }

    /// Names the place from which the value is.
    pub fn refuse(&self, name: &str, what: impl Display) -> Problem {
        Cause::InvalidSetting.with(match self.values.get(name).and_then(|it| it.variable) {
            Some(variable) => format!("{variable} {what}"),
            None => format!("`{name}` in the URL of PostgreSQL {what}"),
        })
    }

    fn check(&self, name: &str, support: Support) -> Result<(), Problem> {
        if name == "password" || !self.values.contains_key(name) {
            return Ok(());
        }
        let value = self.get(name).ok_or_else(|| self.refuse(name, "must be UTF-8"))?;
        match support {
            Only([]) => Err(self.refuse(name, "is not supported by the sink")),
            Only(supported) if !supported.contains(&value) => {
                let supported = supported.join(", ");
                Err(self.refuse(name, format!("is {value:?}, the sink supports only {supported}")))
            }
            _ => Ok(()),
        }
    }
}

fn escape(value: &str) -> String {
    value.replace('\\', r"\\").replace('\'', r"\'")
}
