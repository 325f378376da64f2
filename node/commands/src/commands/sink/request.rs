//! Sends requests to a sink, and derives the settlement of their events from the answers.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::header::{AUTHORIZATION, RETRY_AFTER, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, Uri};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use reckon_api::client::Settlement;
use reckon_api::connect::Connector;
use reckon_api::connect::tls::provider;
use reckon_api::{text, v1};
use tokio::sync::watch;

use super::cloud_event::{CloudEvent, Mode};
use super::metrics::{Class, Metrics};
use super::secrets::Secrets;
use super::span;
use crate::arguments::header::{Header, basic_authorization};
use crate::failure::{Failure, innermost_cause};

/// The most bytes of an answer that are read. This is enough for a reason, and to reuse the connection after a typical
/// answer.
const ANSWER_BYTES_MAX: usize = 64 * 1024;

/// The most characters of an answer in the reason of a settlement.
const REASON_CHARS_MAX: usize = 200;

/// The destination of the requests, and the parts that all requests have in common.
#[derive(Debug)]
pub struct Target {
    pub url: String,
    pub mode: Mode,
    pub headers: HeaderMap,
    pub timeout: Duration,
    /// The store's name in the source attribute of the events.
    pub store: String,
}

type Http = Client<HttpsConnector<Connector>, Full<Bytes>>;

/// Sends requests.
#[derive(Debug)]
pub struct Requests {
    target: Target,
    uri: Uri,
    secrets: Secrets,
    http: Http,
    /// Opens a new connection for every request.
    http_unpooled: Http,
    metrics: Metrics,
    /// The sink's answer, once the sink is gone permanently.
    gone: watch::Sender<Option<String>>,
}

/// The headers of every request. Headers of the command line replace those of the definition, and headers from the
/// environment replace both. The latter are marked as sensitive, which keeps them out of logs.
pub fn headers(
    definition: &BTreeMap<String, String>,
    arguments: &[Header],
    from_environment: &[Header],
) -> Result<HeaderMap, Failure> {
    let mut headers = HeaderMap::new();
    headers.insert(
        USER_AGENT,
        HeaderValue::from_static(concat!("reckon/", env!("CARGO_PKG_VERSION"))),
    );
    let mut insert = |name: &str, value: &str, sensitive| {
        let wrong =
            || Failure::usage(format!("the name or the value of the header `{name}` is invalid"));
        let mut value = HeaderValue::try_from(value).map_err(|_| wrong())?;
        value.set_sensitive(sensitive);
        headers.insert(HeaderName::try_from(name).map_err(|_| wrong())?, value);
        Ok::<_, Failure>(())
    };
    for (name, value) in definition {
        insert(name, value, false)?;
    }
    for Header { name, value } in arguments {
        insert(name, value, false)?;
    }
    for Header { name, value: variable } in from_environment {
        let value = std::env::var(variable).map_err(|_| {
            Failure::usage(format!("the environment variable of the header `{name}` is not set"))
        })?;
        insert(name, text::trimmed(&value), true)?;
    }
    Ok(headers)
}

impl Requests {
    pub fn new(mut target: Target, metrics: Metrics) -> Result<Self, Failure> {
        if let Some(credentials) = credentials_of(&target.url) {
            target.headers.entry(AUTHORIZATION).or_insert(credentials);
        }
        let uri = add_default_port(&target.url).ok_or_else(|| {
            Failure::usage(format!("`{}` is not an http or https URL", target.url))
        })?;
        let tls = HttpsConnectorBuilder::new();
        let tls = if uri.scheme_str() == Some("https") {
            tls.with_provider_and_native_roots(provider()).map_err(Failure::Runtime)?
        } else {
            // Without TLS no certificate is verified, so the system needs none.
            tls.with_tls_config(no_certificates())
        };
        let connector = tls.https_or_http().enable_http1().wrap_connector(Connector::default());
        let http = Client::builder(TokioExecutor::new()).build(connector.clone());
        let http_unpooled =
            Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(connector);
        let secrets = Secrets::of(&target.url, &target.headers);
        Ok(Self {
            target,
            uri,
            secrets,
            http,
            http_unpooled,
            metrics,
            gone: watch::Sender::default(),
        })
    }

    /// Completes with the sink's answer when the sink is gone permanently.
    pub async fn wait_until_gone(&self) -> String {
        let mut gone = self.gone.subscribe();
        let answer = gone.wait_for(Option::is_some).await;
        answer.ok().and_then(|answer| answer.clone()).unwrap_or_default()
    }

    /// Sends events in one request and returns the settlement for all of them. `None`: the sink is gone permanently,
    /// and the events are not settled.
    pub async fn send(&self, deliveries: &[v1::Delivery]) -> Option<Settlement> {
        if self.gone.borrow().is_some() {
            return None;
        }
        let events: Vec<_> = deliveries
            .iter()
            .filter_map(|delivery| Some((delivery, delivery.event.as_ref()?)))
            .map(|(delivery, event)| CloudEvent::new(&self.target.store, delivery, event))
            .collect();
        if events.is_empty() {
            return Some(Settlement::Skip);
        }
        let (mut headers, body) = self.target.mode.write(&events);
        let span = span::begin(deliveries, &mut headers);
        headers.extend(self.target.headers.clone());
        let settlement = self.post(headers, body, deliveries).await;
        if let Some(span) = span {
            span::end(span, settlement.as_ref());
        }
        settlement
    }

    async fn post(
        &self,
        headers: HeaderMap,
        body: Bytes,
        deliveries: &[v1::Delivery],
    ) -> Option<Settlement> {
        let is_secret = deliveries.iter().any(is_encrypted);
        let mut request = Request::new(Full::new(body));
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.uri.clone();
        *request.headers_mut() = headers;

        let _in_flight = self.metrics.in_flight();
        let answer = async {
            let again = request.clone();
            let answer = match self.http.request(request).await {
                Err(error) if error.is_connect() => {
                    return Err(outage(innermost_cause(&error), true));
                }
                // The server may close an idle connection just when it is reused. Send the request again at once; if it
                // was processed nevertheless, the receiver can recognise the event by its id. The other idle
                // connections may be closed too, so this one is new.
                Err(_) => self.http_unpooled.request(again).await,
                answer => answer,
            };
            // The event may have crashed the service, also if the second request cannot connect.
            let answer = answer.map_err(|error| outage(innermost_cause(&error), false))?;
            let (head, body) = answer.into_parts();
            Ok((head.status, head.headers, self.secrets.hide_in(read_beginning(body).await)))
        };
        let (class, settlement) = match tokio::time::timeout(self.target.timeout, answer).await {
            Ok(Ok((StatusCode::GONE, _, answer))) => {
                self.metrics.failed(Class::Refused);
                let answer = if is_secret { "" } else { &answer };
                self.gone.send_replace(Some(status_text(StatusCode::GONE, answer)));
                return None;
            }
            // The store protects a reason with the key of its own event, but this answer may quote another one.
            Ok(Ok((status, headers, _))) if is_secret && deliveries.len() > 1 => {
                classify(status, &headers, "")
            }
            Ok(Ok((status, headers, answer))) => classify(status, &headers, &answer),
            Ok(Err(settlement)) => (Some(Class::Transport), settlement),
            Err(_) => {
                let ms = self.target.timeout.as_millis();
                (Some(Class::Timeout), outage(format!("no answer within {ms} ms"), false))
            }
        };
        match class {
            None => self.metrics.delivered(deliveries.len()),
            Some(class) => self.metrics.failed(class),
        }
        Some(settlement)
    }
}

/// A reason as a log may keep it. No erasure reaches a log, so it lacks the answer to an encrypted event.
pub fn loggable<'a>(reason: &'a str, delivery: &v1::Delivery) -> &'a str {
    match reason.split_once(": ") {
        Some((status, _answer)) if is_encrypted(delivery) => status,
        _ => reason,
    }
}

fn is_encrypted(delivery: &v1::Delivery) -> bool {
    delivery.event.as_ref().is_some_and(|event| !event.encryption_key.is_empty())
}

/// The settlement for an answer, and the class of the failure if it is one.
fn classify(status: StatusCode, headers: &HeaderMap, answer: &str) -> (Option<Class>, Settlement) {
    if status.is_success() {
        return (None, Settlement::Ack);
    }
    let reason = status_text(status, answer);
    if is_permanent_refusal(status) {
        return (Some(Class::Refused), Settlement::Park { reason });
    }
    let class = if status.is_server_error() { Class::Server } else { Class::Deferred };
    let now = jiff::Timestamp::now();
    let after = headers
        .get(RETRY_AFTER)
        .and_then(|after| after.to_str().ok())
        .and_then(|after| parse_retry_after(after, now));
    let settlement = match status.as_u16() {
        429 | 503 => Settlement::Unavailable { reason, after, is_certain: true },
        // These concern the route, the credentials or a proxy. But a service can also give them for one event.
        300..=399 | 401 | 403..=405 | 407 | 408 | 421 | 425 | 501 | 502 | 504.. => {
            Settlement::Unavailable { reason, after, is_certain: false }
        }
        _ => Settlement::Retry { reason, after },
    };
    (Some(class), settlement)
}

const fn outage(reason: String, is_certain: bool) -> Settlement {
    Settlement::Unavailable { reason, after: None, is_certain }
}

/// The status and the start of the answer, as a reason.
fn status_text(status: StatusCode, answer: &str) -> String {
    let text: String = answer.trim().chars().take(REASON_CHARS_MAX).collect();
    if text.is_empty() { status.to_string() } else { format!("{status}: {text}") }
}

/// Whether repeating the request cannot succeed. Other refusals, such as 401, 403, 404 and 409, come from credentials,
/// routes or deployments that can be fixed.
fn is_permanent_refusal(status: StatusCode) -> bool {
    matches!(
        status,
        StatusCode::BAD_REQUEST
            | StatusCode::PAYLOAD_TOO_LARGE
            | StatusCode::UNSUPPORTED_MEDIA_TYPE
            | StatusCode::UNPROCESSABLE_ENTITY
    )
}

/// Parses `Retry-After`: a number of seconds, or a date (RFC 9110, section 10.2.3).
fn parse_retry_after(text: &str, now: jiff::Timestamp) -> Option<Duration> {
    if let Ok(seconds) = text.trim().parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = jiff::fmt::rfc2822::parse(text.trim()).ok()?.timestamp();
    // A date in the past means no waiting time.
    Some(Duration::try_from(date.duration_since(now)).unwrap_or_default())
}

/// Reads the start of the answer's body as text. Errors are ignored, because the status has already arrived.
async fn read_beginning(mut body: Incoming) -> String {
    let mut beginning = BytesMut::new();
    while beginning.len() < ANSWER_BYTES_MAX
        && let Some(Ok(frame)) = body.frame().await
    {
        if let Some(data) = frame.data_ref() {
            beginning.extend_from_slice(data);
        }
    }
    String::from_utf8_lossy(&beginning).into_owned()
}

/// The header for the user and the password of a URL.
fn credentials_of(url: &str) -> Option<HeaderValue> {
    let uri: Uri = url.parse().ok()?;
    let (user, _) = uri.authority()?.as_str().rsplit_once('@')?;
    let mut header = HeaderValue::try_from(basic_authorization(user)).ok()?;
    header.set_sensitive(true);
    Some(header)
}

/// Adds the default port to a URL, because the connector needs one.
fn add_default_port(url: &str) -> Option<Uri> {
    let uri: Uri = url.parse().ok()?;
    let port = match uri.scheme_str()? {
        "http" => 80,
        "https" => 443,
        _ => return None,
    };
    let host = uri.host().filter(|host| !host.is_empty())?;
    let port = uri.port_u16().unwrap_or(port);
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    format!("{}://{host}:{port}{path}", uri.scheme_str()?).parse().ok()
}

fn no_certificates() -> rustls::ClientConfig {
    rustls::ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("the provider supports them")
        .with_root_certificates(rustls::RootCertStore::empty())
        .with_no_client_auth()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_code_settles_the_event() {
        let settled = |status: u16| {
            classify(StatusCode::from_u16(status).unwrap(), &HeaderMap::new(), " no\n").1
        };
        for status in [200, 201, 204, 299] {
            assert_eq!(settled(status), Settlement::Ack, "{status}");
        }
        for (statuses, is_certain) in [(&[429, 503][..], true), (&[301, 401, 404, 502, 504], false)]
        {
            for &status in statuses {
                let reason = format!("{}: no", StatusCode::from_u16(status).unwrap());
                assert_eq!(settled(status), outage(reason, is_certain));
            }
        }
        for status in [409, 412, 500] {
            assert!(matches!(settled(status), Settlement::Retry { after: None, .. }), "{status}");
        }
        for status in [400, 413, 415, 422] {
            assert!(matches!(settled(status), Settlement::Park { .. }), "{status}");
        }
        assert_eq!(settled(400), Settlement::park("400 Bad Request: no"));
        let (_, long) = classify(StatusCode::BAD_REQUEST, &HeaderMap::new(), &"x".repeat(1000));
        assert_eq!(long, Settlement::park(format!("400 Bad Request: {}", "x".repeat(200))));
    }

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let now: jiff::Timestamp = "1994-11-06T08:49:30Z".parse().unwrap();
        assert_eq!(parse_retry_after("120", now), Some(Duration::from_mins(2)));
        assert_eq!(
            parse_retry_after("Sun, 06 Nov 1994 08:49:37 GMT", now),
            Some(Duration::from_secs(7))
        );
        assert_eq!(parse_retry_after("Sun, 06 Nov 1994 08:49:00 GMT", now), Some(Duration::ZERO));
        assert_eq!(parse_retry_after("soon", now), None);
    }

    #[test]
    fn password_of_url_becomes_a_header() {
        assert_eq!(credentials_of("http://ann:a%40b@one/").unwrap(), "Basic YW5uOmFAYg==");
        assert_eq!(credentials_of("http://one/a@b"), None);
    }

    #[test]
    fn url_is_completed_with_its_port() {
        let check = |url, expected: Option<&str>| {
            assert_eq!(
                add_default_port(url).map(|uri| uri.to_string()).as_deref(),
                expected,
                "{url}"
            );
        };
        check("http://billing", Some("http://billing:80/"));
        check("https://billing/in?a=b", Some("https://billing:443/in?a=b"));
        check("http://[::1]:8080/in", Some("http://[::1]:8080/in"));
        check("ftp://billing/", None);
        check("billing", None);
        check("", None);
    }

    #[test]
    fn environment_headers_take_precedence_and_are_sensitive() {
        let definition =
            [("a".to_owned(), "1".to_owned()), ("b".to_owned(), "1".to_owned())].into();
        let arguments = [Header { name: "A".to_owned(), value: "2".to_owned() }];
        let secret = [Header { name: "b".to_owned(), value: "PATH".to_owned() }];
        let found = headers(&definition, &arguments, &secret).unwrap();
        assert_eq!(found["a"], "2");
        assert!(found["b"].is_sensitive());
        assert!(!format!("{found:?}").contains(&std::env::var("PATH").unwrap()));
        let missing = [Header { name: "b".to_owned(), value: "NO_SUCH_VARIABLE".to_owned() }];
        assert!(headers(&definition, &arguments, &missing).is_err());
        assert!(headers(&[("a b".to_owned(), String::new())].into(), &[], &[]).is_err());
    }
}
