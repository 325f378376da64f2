//! Errors of commands: as text, as JSON, and as exit codes.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, IsTerminal as _, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use reckon_api::Reason;
use reckon_api::client::{self, Error, OptionsError, Outcome};
use reckon_import::Stop;
use reckon_program::credentials::InvalidCredentials;
use reckon_program::process::hide_secrets;
use serde::Serialize;
use tonic::Code;

use crate::format::{FAILURE, FAINT, Format, paint, wants_colour};
use crate::invocation::runs_as_plugin;

const EXIT_REFUSED: u8 = 1;
const EXIT_USAGE: u8 = 2;
const EXIT_UNAVAILABLE: u8 = 3;

const PROXY_HINT: &str = "the proxy answers, but reaches no node; check its settings and the store";

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The arguments are invalid.
    #[error("{message}")]
    Usage { message: String, hint: Option<&'static str> },
    /// The endpoints are invalid.
    #[error(transparent)]
    Options(#[from] OptionsError),
    /// The store refused the request or is unavailable.
    #[error(transparent)]
    Client(#[from] Box<client::Error>),
    /// An error of the client, with a hint that fits only this call.
    #[error("{source}")]
    Hinted { source: Box<client::Error>, hint: String },
    /// A line of an import is invalid, or the store refused it.
    #[error("line {line}: {source} ({acknowledged} events before it are stored)")]
    Import { line: u64, acknowledged: u64, source: Box<Failure> },
    /// The store has not stored an event of a database.
    #[error("{event}: {source}")]
    Move { event: String, source: Box<Failure> },
    /// The store did not reach the wanted state in time.
    #[error("the store is not {wanted} after {} ms: {last}", waited.as_millis())]
    WaitTimeout { wanted: &'static str, waited: Duration, last: String },
    /// The command fails because of what the answers show, such as a member in the wrong state, an invalid event or a
    /// split brain.
    #[error("{message}")]
    Finding { message: String, hint: &'static str },
    /// The API server refused the request or is unavailable.
    #[cfg(feature = "kubectl")]
    #[error("{message}")]
    Cluster { message: String, retryable: bool },
    /// The database of an import refused a read or is unavailable, or a dry run has found problems in its file.
    #[error("{message}")]
    Source { message: String, retryable: bool },
    /// The sink answered that it is gone permanently.
    #[error(
        "`{subscription}` is not delivered any more, because its sink is gone permanently: {answer}"
    )]
    SinkGone { subscription: String, answer: String },
    /// A signal has ended a command that has an end of its own.
    #[error("a signal has ended the command before it reached {goal}; repeat it to continue")]
    Interrupted { goal: &'static str },
    /// No endpoint answered.
    #[error("no endpoint answered")]
    NoAnswer,
    /// A file or standard input cannot be read, or a command cannot be started.
    #[error("`{name}`: {source}")]
    Input { name: String, source: io::Error },
    /// The output cannot be written.
    #[error("the output cannot be written: {0}")]
    Output(io::Error),
    /// The system has no resources for a runtime.
    #[error("the program cannot start: {0}")]
    Runtime(io::Error),
}

impl From<client::Error> for Failure {
    fn from(error: client::Error) -> Self {
        Self::Client(Box::new(error))
    }
}

impl From<Stop> for Failure {
    fn from(stop: Stop) -> Self {
        Self::of_stop(stop, None)
    }
}

impl From<InvalidCredentials> for Failure {
    fn from(error: InvalidCredentials) -> Self {
        Self::usage(error.to_string())
    }
}

impl Failure {
    pub fn usage(message: impl Into<String>) -> Self {
        Self::Usage { message: message.into(), hint: None }
    }

    /// Converts the reason for which an import has ended.
    pub fn of_stop(stop: Stop, hint: Option<&'static str>) -> Self {
        match (stop, hint) {
            (Stop::Store(source), Some(hint)) => Self::Hinted { source, hint: hint.to_owned() },
            (Stop::Store(error), None) => Self::Client(error),
            (other, hint) => Self::Usage { message: other.to_string(), hint },
        }
    }

    /// Fails with the most telling error if no endpoint has answered.
    pub fn unless_answered<T>(answers: &[(String, Result<T, Error>)]) -> Result<(), Self> {
        let errors: Option<Vec<_>> =
            answers.iter().map(|(_, it)| it.as_ref().err().cloned()).collect();
        errors.and_then(Error::most_telling).map_or(Ok(()), |error| Err(error.into()))
    }

    /// A refusal that the command derives from an answer.
    pub fn refused(reason: Reason, message: String) -> Self {
        let (code, metadata) = (reason.code(), HashMap::new());
        Error::Refused { code, reason: Some(reason), message, metadata, retry_after: None }.into()
    }

    /// Converts an error of the API server. `what` names the object that was requested.
    #[cfg(feature = "kubectl")]
    pub fn cluster(what: &'static str) -> impl FnOnce(kube::Error) -> Self {
        move |error| {
            let (retryable, message) = match error {
                kube::Error::Api(status) => (status.code >= 500, status.message.clone()),
                error @ (kube::Error::Service(_) | kube::Error::HyperError(_)) => {
                    (true, format!("the API server is not reachable: {}", innermost_cause(&error)))
                }
                error => (true, error.to_string()),
            };
            Self::Cluster { message: format!("{what}: {message}"), retryable }
        }
    }

    fn is_retryable(&self) -> bool {
        match self {
            Self::NoAnswer | Self::WaitTimeout { .. } => true,
            #[cfg(feature = "kubectl")]
            Self::Cluster { retryable, .. } => *retryable,
            _ => self.client_error().is_some_and(client::Error::retryable),
        }
    }

    /// Prints the error to standard error and returns the exit code. A closed output pipe (`| head`) is not an error.
    pub fn report(&self, format: Format) -> ExitCode {
        if let Self::Output(error) = self
            && error.kind() == io::ErrorKind::BrokenPipe
        {
            return ExitCode::SUCCESS;
        }
        let mut stderr = io::stderr().lock();
        let text = match format {
            Format::Json => self.as_json(),
            Format::Text | Format::Dot | Format::Mermaid => {
                self.as_text(wants_colour(stderr.is_terminal()))
            }
        };
        // If standard error is closed too, the exit code is all that can be reported.
        let _ = writeln!(stderr, "{}", hide_secrets(&text));
        ExitCode::from(self.exit_code())
    }

    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Usage { .. } | Self::Options(_) | Self::Input { .. } => EXIT_USAGE,
            Self::Client(error) | Self::Hinted { source: error, .. } => match error.outcome() {
                Outcome::Refused => EXIT_REFUSED,
                Outcome::Usage => EXIT_USAGE,
                Outcome::Unavailable => EXIT_UNAVAILABLE,
            },
            Self::Import { source, .. } | Self::Move { source, .. } => source.exit_code(),
            Self::NoAnswer | Self::WaitTimeout { .. } | Self::Source { retryable: true, .. } => {
                EXIT_UNAVAILABLE
            }
            #[cfg(feature = "kubectl")]
            Self::Cluster { retryable: true, .. } => EXIT_UNAVAILABLE,
            #[cfg(feature = "kubectl")]
            Self::Cluster { .. } => EXIT_REFUSED,
            Self::Finding { .. }
            | Self::Source { .. }
            | Self::SinkGone { .. }
            | Self::Interrupted { .. }
            | Self::Output(_)
            | Self::Runtime(_) => EXIT_REFUSED,
        }
    }

    fn client_error(&self) -> Option<&client::Error> {
        match self {
            Self::Client(error) | Self::Hinted { source: error, .. } => Some(error),
            Self::Import { source, .. } | Self::Move { source, .. } => source.client_error(),
            _ => None,
        }
    }

    fn reason(&self) -> Option<Reason> {
        self.client_error().and_then(client::Error::reason)
    }

    fn as_text(&self, colour: bool) -> String {
        let label = paint("error", FAILURE, colour);
        let reason = self.reason().map_or_default(|reason| format!(" [{}]", reason.as_str()));
        let hint = self.hint().map(|hint| format!("\n{}: {hint}", paint("hint", FAINT, colour)));
        format!("{label}: {self}{reason}{}", hint.unwrap_or_default())
    }

    fn as_json(&self) -> String {
        #[derive(Serialize)]
        struct Report<'a> {
            error: Body<'a>,
        }
        #[derive(Serialize)]
        struct Body<'a> {
            message: String,
            reason: Option<&'static str>,
            hint: Option<String>,
            retryable: bool,
            exit_code: u8,
            values: BTreeMap<&'a str, &'a str>,
        }
        let error = self.client_error();
        let body = Body {
            message: self.to_string(),
            reason: self.reason().map(Reason::as_str),
            hint: self.hint(),
            retryable: self.is_retryable(),
            exit_code: self.exit_code(),
            values: error.map_or_default(values),
        };
        serde_json::to_string(&Report { error: body })
            .expect("text and numbers can be written as JSON")
    }

    /// What the user can do about the error, if that is not obvious.
    fn hint(&self) -> Option<String> {
        match self {
            Self::Usage { hint, .. } => hint.map(str::to_owned),
            Self::Finding { hint, .. } => Some((*hint).to_owned()),
            Self::Client(error) => hint_for(error),
            Self::Hinted { hint, .. } => Some(hint.clone()),
            Self::Import { source, line, .. } => match source.as_ref() {
                Self::Client(error) if error.retryable() => {
                    let hint = hint_for(error).map_or_default(|hint| format!("{hint}; "));
                    Some(format!(
                        "{hint}if the lines have an `event_id`, import them again: no event is stored twice"
                    ))
                }
                // The import must begin again in another store.
                source if source.reason() == Some(Reason::StoreNotEmpty) => source.hint(),
                source => {
                    let hint = source.hint().map_or_default(|hint| format!("{hint}; "));
                    Some(format!("{hint}`--from-line {line}` continues there"))
                }
            },
            Self::Move { source, .. } => source.hint().or_else(|| {
                Some(
                    "the events before it are stored; the next run continues with this one"
                        .to_owned(),
                )
            }),
            Self::Input { name, .. } if name.contains("://") => Some(
                "this argument names a file; `reckon import --from` takes a database".to_owned(),
            ),
            Self::SinkGone { .. } => {
                Some("set another sink in the subscription, or run the command again".to_owned())
            }
            Self::NoAnswer => Some(endpoint_hint().to_owned()),
            Self::WaitTimeout { .. } => {
                Some("`reckon check` shows what each check finds".to_owned())
            }
            _ => None,
        }
    }
}

fn endpoint_hint() -> &'static str {
    if runs_as_plugin() {
        "`kubectl describe eventstore` shows why a store is not ready"
    } else {
        "set --endpoint to the address of the store, or start one here with `reckon-node dev`"
    }
}

fn values(error: &Error) -> BTreeMap<&str, &str> {
    match error {
        Error::Refused { metadata, .. } => {
            metadata.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
        }
        Error::GaveUp { last, .. } => values(last),
        _ => BTreeMap::new(),
    }
}

/// What the user can do about an error of the client.
pub fn hint_for(error: &Error) -> Option<String> {
    let hint = match error {
        Error::GaveUp { last, .. } => return hint_for(last),
        Error::Unreachable { message, .. } if message.contains("TLS handshake") => {
            "check --ca-file and --server-name; a token also turns TLS on, which a sidecar does not accept"
        }
        // Envoy calls the store its upstream.
        Error::Unreachable { message, .. }
            if message.contains("HTTP status 50") || message.contains("upstream") =>
        {
            PROXY_HINT
        }
        Error::Unreachable { .. } => endpoint_hint(),
        Error::TimedOut { .. } => "increase --timeout; `reckon status` shows which nodes answer",
        Error::Refused { reason: None, code, .. } => match (error.value("http_status"), code) {
            (Some("413"), _) => {
                "a proxy limits the size of requests; for nginx, set `client_max_body_size 0`"
            }
            (Some("401" | "403"), _) | (_, Code::Unauthenticated | Code::PermissionDenied) => {
                "the refusal does not come from a node; check the access rules of the proxy"
            }
            (_, Code::OutOfRange | Code::ResourceExhausted) => return None,
            (_, Code::DeadlineExceeded) => "increase --timeout, and that of a proxy",
            _ => {
                "check that --endpoint is the client port of a node, by default 7430, and the node's version"
            }
        },
        _ => match error.reason()? {
            Reason::WrongExpectedVersion => {
                return Some(match error.value("actual") {
                    Some("-1") => "the stream has no events: use `--expect none`".to_owned(),
                    Some(actual) => {
                        format!("read the stream again, decide again, and use `--expect {actual}`")
                    }
                    None => "read the stream again and decide again".to_owned(),
                });
            }
            Reason::EventIdReused if error.value("stream").is_some() => {
                return Some(format!(
                    "`reckon event {}` shows the event",
                    error.value("event_id")?
                ));
            }
            Reason::EventIdReused => {
                "an event id can be used only once: use a new one for a different event"
            }
            Reason::EventsMissing => "`--accept-incomplete` continues without the missing events",
            Reason::AppendConditionFailed if error.value("removed").is_some() => {
                "`--accept-incomplete` checks only readable events"
            }
            Reason::AppendConditionFailed => {
                return Some(match error.value("position").and_then(|at| at.parse::<u64>().ok()) {
                    Some(position) => format!(
                        "`reckon read-all --from {position}` shows the conflicting events; decide again"
                    ),
                    None => "read the conflicting events and decide again".to_owned(),
                });
            }
            Reason::NotAggregatable | Reason::UpcastFailed => {
                let event_id = error.value("event_id")?;
                return Some(format!("`reckon event {event_id}` shows the event"));
            }
            Reason::BackupForeign if error.value("own").is_some() => {
                "choose another prefix: this one has the backups of another store"
            }
            Reason::DataUncovered if error.value("url").is_some() => {
                "afterwards, repeat the command with --accept-uncovered"
            }
            Reason::DataUncovered if error.value("cluster_id").is_some() => {
                "`reckon backup list` with --cluster-id shows the backups of that store"
            }
            Reason::TlsRequired if error.value("proxy").is_some() => {
                "give the sidecar or gateway the CA certificates of the store"
            }
            Reason::CredentialsRequired if error.value("proxy") == Some("sidecar") => {
                "start the sidecar with --token-file or --certificate-file"
            }
            Reason::CredentialsRequired if error.value("proxy").is_some() => {
                "set --token-file or RECKON_TOKEN; a client certificate does not pass a gateway"
            }
            reason => hint_for_reason(reason)?,
        },
    };
    Some(hint.to_owned())
}

/// The hints that are the same for all refusals with a reason.
const fn hint_for_reason(reason: Reason) -> Option<&'static str> {
    Some(match reason {
        Reason::StreamDeleted => "`reckon streams --include-deleted` lists such streams",
        Reason::StreamTombstoned => "the name cannot be used again: choose another one",
        Reason::InvalidExpression => "`reckon check-expression` tests a filter, but no transform",
        Reason::SchemaNotFound | Reason::InvalidSchemaVersion => {
            "`reckon schema list` shows the registered types and versions"
        }
        Reason::SchemaExists | Reason::SchemaViolation => {
            "`reckon schema get` shows the definition of a version"
        }
        Reason::MixedSchemaVersions => "add `--upcast`",
        Reason::SnapshotNotFound => "`reckon snapshot list` shows the snapshots of a stream",
        Reason::SnapshotRequired => "save a newer snapshot first, or set `--force`",
        Reason::EventNotFound => {
            "a removed event is not found by its id; `reckon archive read` shows archived events"
        }
        Reason::LinkNotFound => "`reckon link list` shows all links",
        Reason::SubscriptionNotFound => "`reckon subscription list` shows all subscriptions",
        Reason::SubscriptionExists => {
            "`reckon subscription update` changes it, except for its selector"
        }
        Reason::TlsRequired => "set --ca-file to the CA certificates of the store, or set --tls",
        Reason::CredentialsRequired => "set --token-file, RECKON_TOKEN or --certificate-file",
        Reason::StoreUnreachable => PROXY_HINT,
        Reason::DataUncovered => {
            "--accept-uncovered lists the data; `reckon stream truncate` with --ignore-subscriptions removes old events, \
             and `reckon link delete` with --with-stream the copies of a link"
        }
        Reason::BackupIncomplete => {
            "select a point with --point id:ID, or add --accept-incomplete; `reckon backup list` shows the points"
        }
        Reason::KeyNotFound => "`reckon key list` shows all keys",
        Reason::KeyErased => "`reckon key renew` permits appends again",
        Reason::KeyUnavailable | Reason::ErasureIncomplete => {
            "`reckon key status` shows the master keys and the backup locations"
        }
        Reason::StreamNotFound => "`reckon streams` lists all streams",
        Reason::NoQuorum | Reason::NotLeader => {
            "too few voters answer, an election is in progress, or the leader's client port is blocked: `reckon status` \
             shows which nodes answer"
        }
        Reason::NotInitialised => {
            "the store is not formed yet: `reckon discover` shows which nodes find each other"
        }
        Reason::NotActivated => {
            "wait until the store is formed; a restored store opens when `reckon restore` is repeated with --activate, \
             and a standby with `reckon standby promote`"
        }
        Reason::StoreReplaced => "set --endpoint to a node of the new store",
        Reason::Fenced => "use another endpoint; `reckon status` shows why the member is fenced",
        Reason::DeadlineExceeded => "increase --timeout",
        Reason::OutcomeUnknown => "check whether the change was made before you repeat it",
        Reason::BackupNotFound => {
            "`reckon backup list` shows the backups of a store; --cluster-id selects it"
        }
        Reason::BackupDamaged => {
            "`reckon backup list` shows other backups; `--point id:ID` restores one of them"
        }
        Reason::BackupFailed => {
            "see the node's log; credentials and endpoints come from the node's environment"
        }
        Reason::AlreadyInitialised => "only a node with an empty volume can start a new store",
        Reason::FeatureLevel => {
            "`reckon status` shows the version and feature level of each node; upgrade the older ones"
        }
        Reason::DiskFull => {
            "enlarge the store's volumes, or delete or truncate streams unless that is refused too"
        }
        _ => return None,
    })
}

/// The innermost cause of an error. It has the useful message, such as "connection refused" instead of "client error".
pub fn innermost_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(reason: Reason, values: &[(&str, &str)]) -> client::Error {
        client::Error::Refused {
            code: reason.code(),
            reason: Some(reason),
            message: "The store refused.".to_owned(),
            metadata: values
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect::<HashMap<_, _>>(),
            retry_after: None,
        }
    }

    #[test]
    fn exit_codes_separate_refusal_usage_and_unavailability() {
        let gave_up = client::Error::GaveUp {
            deadline: Duration::from_secs(1),
            attempts: 3,
            last: Box::new(refused(Reason::NoQuorum, &[])),
        };
        for (failure, expected) in [
            (Failure::from(refused(Reason::WrongExpectedVersion, &[])), EXIT_REFUSED),
            (Failure::from(refused(Reason::StreamNotFound, &[])), EXIT_REFUSED),
            (Failure::from(refused(Reason::NoQuorum, &[])), EXIT_UNAVAILABLE),
            (Failure::from(gave_up), EXIT_UNAVAILABLE),
            (Failure::NoAnswer, EXIT_UNAVAILABLE),
            (
                Failure::WaitTimeout {
                    wanted: "healthy",
                    waited: Duration::from_secs(1),
                    last: "member 2 does not answer".to_owned(),
                },
                EXIT_UNAVAILABLE,
            ),
            (Failure::usage("no"), EXIT_USAGE),
            (Failure::from(OptionsError::NoEndpoint), EXIT_USAGE),
            (
                Failure::Import {
                    line: 2,
                    acknowledged: 1,
                    source: Box::new(refused(Reason::DiskFull, &[]).into()),
                },
                EXIT_UNAVAILABLE,
            ),
        ] {
            assert_eq!(failure.exit_code(), expected, "{failure}");
        }
    }

    #[test]
    fn text_has_message_reason_and_hint() {
        let failure = Failure::from(refused(Reason::WrongExpectedVersion, &[("actual", "7")]));
        assert_eq!(
            failure.as_text(false),
            "error: The store refused. [WRONG_EXPECTED_VERSION]\n\
             hint: read the stream again, decide again, and use `--expect 7`"
        );
        assert!(failure.as_text(true).contains('\u{1b}'));
    }

    #[test]
    fn hints_behind_a_proxy_name_the_proxy() {
        let foreign = |status: &str| Error::Refused {
            code: Code::Internal,
            reason: None,
            message: String::new(),
            metadata: [("http_status".to_owned(), status.to_owned())].into(),
            retry_after: None,
        };
        for (error, expected) in [
            (refused(Reason::TlsRequired, &[("proxy", "sidecar")]), "give the sidecar"),
            (refused(Reason::CredentialsRequired, &[("proxy", "sidecar")]), "start the sidecar"),
            (refused(Reason::CredentialsRequired, &[("proxy", "gateway")]), "pass a gateway"),
            (foreign("413"), "size of requests"),
            (foreign("403"), "access rules"),
            (foreign("404"), "client port"),
        ] {
            assert!(hint_for(&error).unwrap().contains(expected), "{error:?}");
        }
    }

    #[test]
    fn json_has_reason_values_and_exit_code() {
        let failure = Failure::from(refused(Reason::WrongExpectedVersion, &[("actual", "7")]));
        let object: serde_json::Value = serde_json::from_str(&failure.as_json()).unwrap();
        assert_eq!(object["error"]["reason"], "WRONG_EXPECTED_VERSION");
        assert_eq!(object["error"]["values"]["actual"], "7");
        assert_eq!(object["error"]["retryable"], false);
        assert_eq!(object["error"]["exit_code"], 1);
    }

    #[test]
    fn refusal_of_one_endpoint_is_reported() {
        let down = Error::Unreachable { endpoint: "a:1".to_owned(), message: "down".to_owned() };
        let mut answers =
            [Err(down), Err(refused(Reason::Expired, &[]))].map(|it| (String::new(), it));
        assert_eq!(Failure::unless_answered(&answers).unwrap_err().reason(), Some(Reason::Expired));
        answers[0].1 = Ok(());
        Failure::unless_answered(&answers).unwrap();
    }
}
