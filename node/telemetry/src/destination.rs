//! Decides from the variables `OTEL_*` and from explicit settings where spans and logs go. Pure. The library reads the
//! other variables itself.

use http::Uri;
use serde::Deserialize;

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
    /// Has the scheme `http` or `https`, and a host.
    pub url: Uri,
    pub protocol: Protocol,
    /// A file with the authorities to trust instead of the system's.
    pub authorities: Option<String>,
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
        let at = |(field, url): (String, String), protocol, is_base: bool| {
            let path = if is_base && protocol == Protocol::Http { path } else { "" };
            let url = if is_base { format!("{}{path}", url.trim_end_matches('/')) } else { url };
            let is_web = |url: &Uri| matches!(url.scheme_str(), Some("http" | "https"));
            let url = url.parse().ok().filter(is_web);
            let url = url.ok_or(format!("{field} must be a URL such as http://collector:4318"))?;
            Ok(Some(Self { url, protocol, authorities: authorities.clone() }))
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
            Ok(Some(found)) => format!("{:?} {}", found.protocol, found.url),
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
