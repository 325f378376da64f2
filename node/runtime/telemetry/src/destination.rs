//! Decides from the variables `OTEL_*` and from explicit settings where spans and logs go. Pure. The library reads the
//! other variables itself.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue, Uri};
use percent_encoding::percent_decode_str;
use serde::Deserialize;

use crate::variables;

const TIMEOUT_MS_DEFAULT: u32 = 10_000;

/// Settings that take precedence over the variables.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Otlp {
    /// The base URL of a collector.
    pub endpoint: String,
    #[serde(default)]
    pub protocol: Protocol,
    /// Whether logs are sent beside spans. Absent: they are.
    pub logs: Option<bool>,
}

/// The transport of OTLP.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
pub enum Protocol {
    #[serde(rename = "grpc")]
    Grpc,
    #[default]
    #[serde(rename = "http/protobuf")]
    Http,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Signal {
    Traces,
    Logs,
}

/// Where one signal goes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Destination {
    /// Has the scheme `http` or `https`, a host, and no password.
    pub url: Uri,
    pub protocol: Protocol,
    /// A file with the authorities to trust instead of the system's.
    pub authorities: Option<String>,
    pub headers: HeaderMap,
    /// The timeout of one request.
    pub timeout: Duration,
}

impl Destination {
    /// `None`: the signal is not exported. `variable` returns a value that is not empty. No error quotes a URL, which may
    /// contain a secret.
    pub fn of(
        signal: Signal,
        explicit: Option<&Otlp>,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, String> {
        let (name, path) = match signal {
            Signal::Traces => ("TRACES", "/v1/traces"),
            Signal::Logs => ("LOGS", "/v1/logs"),
        };
        let named = |name: String| variable(&name).map(|value| (name, value));
        let own = |what: &str| named(format!("OTEL_EXPORTER_OTLP_{name}_{what}"));
        let shared = |what: &str| named(format!("OTEL_EXPORTER_OTLP_{what}"));
        let authorities = own("CERTIFICATE").or(shared("CERTIFICATE")).map(|(_, file)| file);
        let list = own("HEADERS").or(shared("HEADERS")).unwrap_or_default().1;
        let mut timeouts = own("TIMEOUT").into_iter().chain(shared("TIMEOUT"));
        let timeout_ms = timeouts.find_map(|(_, value)| variables::timeout_ms(&value));
        let timeout = Duration::from_millis(timeout_ms.unwrap_or(TIMEOUT_MS_DEFAULT).into());
        let at = |(field, url): (String, String), protocol, is_base: bool| {
            let path = if is_base && protocol == Protocol::Http { path } else { "" };
            let (base, query) = url.split_at(url.find('?').unwrap_or(url.len()));
            let base = if is_base { base.trim_end_matches('/') } else { base };
            let mut headers = variables::headers(&list).flatten().collect();
            let url = parse_url(&format!("{base}{path}{query}"), &mut headers);
            let url = url.ok_or(format!("{field} must be a URL such as http://collector:4318"))?;
            Ok(Some(Self { url, protocol, authorities: authorities.clone(), headers, timeout }))
        };
        if let Some(Otlp { endpoint, protocol, logs }) = explicit {
            if signal == Signal::Logs && *logs == Some(false) {
                return Ok(None);
            }
            return at(("otlp.endpoint".to_owned(), endpoint.clone()), *protocol, true);
        }
        if variable("OTEL_SDK_DISABLED").is_some_and(|it| it.eq_ignore_ascii_case("true")) {
            return Ok(None);
        }
        let exporter = named(format!("OTEL_{name}_EXPORTER"));
        match &exporter {
            Some((_, value)) if value.eq_ignore_ascii_case("none") => return Ok(None),
            Some((field, value)) if !value.eq_ignore_ascii_case("otlp") => {
                return Err(format!("{field} is `{value}`, must be `otlp` or `none`"));
            }
            _ => {}
        }
        let (protocol, port) = match own("PROTOCOL").or(shared("PROTOCOL")) {
            Some((_, value)) if value.eq_ignore_ascii_case("grpc") => (Protocol::Grpc, 4317),
            Some((field, value)) if !value.eq_ignore_ascii_case("http/protobuf") => {
                return Err(format!("{field} is `{value}`, must be `grpc` or `http/protobuf`"));
            }
            _ => (Protocol::Http, 4318),
        };
        let local = exporter.map(|(field, _)| (field, format!("http://localhost:{port}")));
        match (own("ENDPOINT"), shared("ENDPOINT").or(local)) {
            (Some(complete), _) => at(complete, protocol, false),
            (None, Some(base)) => at(base, protocol, true),
            (None, None) => Ok(None),
        }
    }
}

/// Moves user and password to the header `authorization`, unless that is set. `None`: the URL is invalid.
fn parse_url(text: &str, headers: &mut HeaderMap) -> Option<Uri> {
    let url: Uri = text.parse().ok()?;
    let scheme = url.scheme_str().filter(|it| matches!(*it, "http" | "https"))?;
    let mut address = url.authority()?.as_str();
    if let Some((user, rest)) = address.rsplit_once('@') {
        let separator = (!user.contains(':')).then_some(b':');
        let decoded: Vec<u8> = percent_decode_str(user).chain(separator).collect();
        let mut value =
            HeaderValue::try_from(format!("Basic {}", STANDARD.encode(decoded))).ok()?;
        value.set_sensitive(true);
        headers.entry(AUTHORIZATION).or_insert(value);
        address = rest;
    }
    let url: Uri = format!("{scheme}://{address}{}", url.path_and_query()?).parse().ok()?;
    // `Uri` accepts any text as a port, such as the beginning of a password with a slash.
    (url.port().is_some() || url.host() == Some(address)).then_some(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `variables` are `NAME=value` without the prefix `OTEL_`, and `OTLP_` stands for `EXPORTER_OTLP_`.
    fn describe(signal: Signal, explicit: Option<&Otlp>, variables: &str) -> String {
        let variables = variables.replace("OTLP_", "EXPORTER_OTLP_");
        let variable = |name: &str| {
            let mut pairs = variables.split(' ').filter_map(|it| it.split_once('='));
            pairs.find(|(known, _)| format!("OTEL_{known}") == name).map(|it| it.1.to_owned())
        };
        match Destination::of(signal, explicit, variable) {
            Ok(Some(found)) => {
                let mut words = vec![format!("{:?} {}", found.protocol, found.url)];
                words.extend(found.headers.values().map(|it| it.to_str().unwrap().to_owned()));
                words.join(" ")
            }
            Ok(None) => "none".to_owned(),
            Err(why) => why,
        }
    }

    #[test]
    fn variables_follow_the_specification() {
        for (variables, expected) in [
            ("", "none"),
            ("OTLP_ENDPOINT=http://c:4318/", "Http http://c:4318/v1/traces"),
            ("OTLP_ENDPOINT=https://c/otlp", "Http https://c/otlp/v1/traces"),
            ("OTLP_ENDPOINT=http://c OTLP_TRACES_ENDPOINT=http://t/x", "Http http://t/x"),
            ("OTLP_ENDPOINT=http://c:4317 OTLP_PROTOCOL=grpc", "Grpc http://c:4317/"),
            ("OTLP_ENDPOINT=http://c/?k=1", "Http http://c/v1/traces?k=1"),
            ("OTLP_ENDPOINT=http://ann:a%40b@c", "Http http://c/v1/traces Basic YW5uOmFAYg=="),
            ("OTLP_ENDPOINT=http://c OTLP_HEADERS=k=a%2Cb", "Http http://c/v1/traces a,b"),
            (
                "OTLP_ENDPOINT=http://a:b@c OTLP_HEADERS=k=1 OTLP_TRACES_HEADERS=Authorization=2",
                "Http http://c/v1/traces 2",
            ),
            (
                "OTLP_ENDPOINT=http://ann:a/b@c",
                "OTEL_EXPORTER_OTLP_ENDPOINT must be a URL such as http://collector:4318",
            ),
            ("OTLP_LOGS_ENDPOINT=http://c", "none"),
            ("TRACES_EXPORTER=otlp OTLP_TRACES_PROTOCOL=grpc", "Grpc http://localhost:4317/"),
            ("OTLP_ENDPOINT=http://c TRACES_EXPORTER=none", "none"),
            ("OTLP_ENDPOINT=http://c SDK_DISABLED=TRUE", "none"),
            (
                "TRACES_EXPORTER=zipkin",
                "OTEL_TRACES_EXPORTER is `zipkin`, must be `otlp` or `none`",
            ),
            (
                "OTLP_PROTOCOL=http/json",
                "OTEL_EXPORTER_OTLP_PROTOCOL is `http/json`, must be `grpc` or `http/protobuf`",
            ),
            (
                "OTLP_ENDPOINT=c:4317",
                "OTEL_EXPORTER_OTLP_ENDPOINT must be a URL such as http://collector:4318",
            ),
        ] {
            assert_eq!(describe(Signal::Traces, None, variables), expected, "{variables}");
        }
    }

    #[test]
    fn explicit_settings_take_precedence() {
        let mut otlp =
            Otlp { endpoint: "http://e".to_owned(), protocol: Protocol::Http, logs: None };
        let variables = "OTLP_LOGS_ENDPOINT=http://c OTLP_PROTOCOL=grpc";
        assert_eq!(describe(Signal::Logs, Some(&otlp), variables), "Http http://e/v1/logs");
        otlp.logs = Some(false);
        assert_eq!(describe(Signal::Logs, Some(&otlp), variables), "none");
        assert_eq!(describe(Signal::Traces, Some(&otlp), variables), "Http http://e/v1/traces");
    }
}
