//! Parses the connection string of a KurrentDB database.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use reckon_api::connect::tls::Tls;
use reckon_api::proxy::KURRENTDB_PORT;
use tonic::metadata::{Ascii, MetadataValue};

use crate::arguments::header::basic_authorization;
use crate::failure::Failure;

const SCHEMES: [&str; 3] = ["kurrentdb", "esdb", "kdb"];
/// The settings of clients that have no effect on an import.
const WITHOUT_EFFECT: [&str; 10] = [
    "connectionname",
    "defaultdeadline",
    "discoveryinterval",
    "feature",
    "gossiptimeout",
    "keepaliveinterval",
    "keepalivetimeout",
    "maxdiscoverattempts",
    "nodepreference",
    "throwonappendfailure",
];

/// How to reach a database.
pub struct ConnectionString {
    /// Each is `host:port`.
    pub addresses: Vec<String>,
    pub tls: Option<Tls>,
    pub authorization: Option<MetadataValue<Ascii>>,
}

impl ConnectionString {
    pub fn parse(text: &str) -> Result<Self, Failure> {
        Self::try_parse(text.trim()).map_err(|why| Failure::usage(format!("--from: {why}")))
    }

    /// No error quotes the text, because it may have a password.
    fn try_parse(text: &str) -> Result<Self, String> {
        let is_known =
            |(scheme, _): &(&str, &str)| SCHEMES.contains(&scheme.trim_end_matches("+discover"));
        let (_, rest) =
            text.split_once("://").filter(is_known).ok_or("expected kurrentdb://HOST:PORT")?;
        let (authority, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (user, hosts) = authority
            .rsplit_once('@')
            .map_or((None, authority), |(user, hosts)| (Some(user), hosts));
        let authorization = user.map(|user| {
            let header = basic_authorization(user);
            let mut header: MetadataValue<Ascii> = header.parse().expect("base64 is ASCII");
            header.set_sensitive(true);
            header
        });
        let with_port = |host: &str| match host.rsplit_once(':') {
            Some((_, port)) if !port.ends_with(']') => host.to_owned(),
            _ => format!("{host}:{KURRENTDB_PORT}"),
        };
        let addresses: Vec<_> = hosts.trim_end_matches('/').split(',').map(with_port).collect();
        if addresses.iter().any(|it| reckon_api::client::endpoint_uri(it).is_err()) {
            return Err("an address is not HOST:PORT; in a password, write `?` as %3F".to_owned());
        }
        let settings = query
            .split('&')
            .filter(|it| !it.is_empty())
            .map(|it| it.split_once('=').unwrap_or((it, "")));
        let settings =
            settings.map(|(name, value)| (name.to_ascii_lowercase(), decoded(value))).collect();
        let tls = tls_of(settings).map_err(|why| {
            // The settings may be the rest of a password.
            if query.contains('@') {
                "a setting is invalid; write `?` in a password as %3F, and `@` in a setting as %40"
                    .to_owned()
            } else {
                why
            }
        })?;
        Ok(Self { addresses, tls, authorization })
    }
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn tls_of(mut settings: BTreeMap<String, String>) -> Result<Option<Tls>, String> {
    let mut is_on = |name: &str| match settings
        .remove(&name.to_ascii_lowercase())
        .map(|it| it.to_ascii_lowercase())
    {
        None => Ok(true),
        Some(value) => value
            .parse()
            .map_err(|_| format!("{name} must be true or false, and `&` must separate settings")),
    };
    let (uses_tls, verifies): (bool, bool) = (is_on("tls")?, is_on("tlsVerifyCert")?);
    let [authorities, certificate, key] =
        ["tlscafile", "usercertfile", "userkeyfile"].map(|it| settings.remove(it));
    if let Some(name) = settings.keys().find(|name| !WITHOUT_EFFECT.contains(&name.as_str())) {
        return Err(format!("the setting `{name}` is unknown"));
    }
    if !uses_tls {
        return Ok(None);
    }
    if !verifies {
        return Err(
            "tlsVerifyCert=false is not supported; name the authority with tlsCaFile".to_owned()
        );
    }
    let tls = authorities.map_or_else(|| Ok(Tls::system()), Tls::from_file);
    let tls = match (certificate, key) {
        (Some(certificate), Some(key)) => {
            tls.and_then(|tls| tls.with_certificate_files(certificate, key))
        }
        (None, None) => tls,
        _ => return Err("userCertFile and userKeyFile must be set together".to_owned()),
    };
    tls.map(Some).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_get_the_default_port() {
        let parsed = ConnectionString::try_parse(
            "esdb+discover://ann:a%40b@one,two:7,[::1]/?Tls=False&nodePreference=leader",
        );
        let ConnectionString { addresses, tls, authorization } = parsed.unwrap();
        assert_eq!(addresses, ["one:2113", "two:7", "[::1]:2113"]);
        assert!(tls.is_none());
        assert_eq!(authorization.unwrap(), "Basic YW5uOmFAYg==");
    }

    #[test]
    fn errors_name_the_cause_but_no_password() {
        for (text, expected) in [
            ("http://ann:secret@one", "expected kurrentdb://"),
            ("kdb://ann:secret?@one", "%3F"),
            ("kdb://ann:12?secret@one?tls=false", "%3F"),
            ("kdb://ann:a@b?secret=c@one", "%3F"),
            ("kdb://one?tls=false;password=secret", "`&`"),
            ("kdb://ann:secret@one?tsl=false", "`tsl` is unknown"),
            ("kdb://ann:secret@one?tls=no", "must be true or false"),
            ("kdb://ann:secret@one?tlsVerifyCert=false", "tlsCaFile"),
            ("kdb://one?userKeyFile=a", "together"),
        ] {
            let error = ConnectionString::try_parse(text).err().unwrap();
            assert!(error.contains(expected) && !error.contains("secret"), "{error}");
        }
    }
}
