//! The audit log: JSON lines on standard output, with the field names of `audit.k8s.io/v1`.
//!
//! A thread writes the lines, so that slow output never delays a call. The log is not a stream of the store, because
//! it must work without a quorum.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use reckon_api::Reason;
use reckon_base::environment::Environment;
use reckon_base::limits;
use reckon_base::metrics::Metrics;
use reckon_base::rate::Rate;
use reckon_net::security::Security;
use reckon_security::limits::AUDIT_FLUSH_SECONDS_MAX;
use serde_json::{Value, json};
use tonic::{Code, Status};

use crate::callers::Caller;

/// The audit log of one node. Dropping it waits until its lines are written.
#[derive(Debug)]
pub struct Audit {
    node_name: String,
    security: Security,
    environment: Environment,
    metrics: Metrics,
    /// The first line starts the thread, so a node without a security folder has none.
    writer: OnceLock<Writer>,
    /// Limited, so that callers without rights cannot fill the log.
    refusals: Mutex<Rate>,
}

/// The call that a line describes.
#[derive(Debug, Clone, Copy)]
pub struct Entry<'a> {
    /// The gRPC path of the method.
    pub method: &'a str,
    pub remote: Option<SocketAddr>,
    /// `None`: the caller has no valid credentials.
    pub caller: Option<&'a Caller>,
    /// The action and the resource.
    pub right: Option<(&'a str, &'a str)>,
}

/// A call whose start is in the log. Dropping it records the end, as cancelled unless [`Act::finish`] was called.
#[derive(Debug)]
pub struct Act {
    audit: Arc<Audit>,
    line: Value,
}

impl Audit {
    pub fn new(
        node_name: String,
        security: Security,
        environment: Environment,
        metrics: Metrics,
    ) -> Self {
        Self {
            node_name,
            security,
            environment,
            metrics,
            writer: OnceLock::new(),
            refusals: Mutex::default(),
        }
    }

    /// Records the start of a call. `request` has those fields of the request that contain no secret.
    pub fn begin_act(self: &Arc<Self>, entry: Entry<'_>, request: Value) -> Act {
        let mut line = self.describe(entry);
        line["requestObject"] = request;
        self.write("RequestReceived", &mut line);
        line["responseStatus"] = json!({"status": "Failure", "code": 499});
        Act { audit: Arc::clone(self), line }
    }

    /// Records that a call was refused because of its credentials or rights.
    pub fn record_refusal(&self, entry: Entry<'_>, refusal: &Status) {
        let now_us = (self.environment.clock)();
        if !self.refusals.lock().admit(now_us, limits::AUDIT_REFUSALS_PER_SECOND_MAX) {
            self.metrics.security().count_dropped_audit_line();
            return;
        }
        let mut line = self.describe(entry);
        line["responseStatus"] = describe_outcome(Some(refusal));
        line["responseStatus"]["message"] = refusal.message().into();
        self.write("ResponseComplete", &mut line);
    }

    fn describe(&self, entry: Entry<'_>) -> Value {
        let store = self.security.current().map(|loaded| loaded.policy.store.clone());
        let address = entry.remote.map(|remote| remote.ip().to_canonical().to_string());
        let id = (self.environment.new_id)();
        let mut line = json!({
            "log": "audit",
            "auditID": id.to_string(),
            "store": store,
            "node": self.node_name,
            "requestURI": entry.method,
            "sourceIPs": address.as_slice(),
        });
        if let Some(caller) = entry.caller {
            let token_id = caller.token_id();
            line["user"] = json!({
                "username": caller.name(),
                "extra": {"tokenID": token_id.as_slice(), "issuers": caller.issuers()},
            });
        }
        if let Some((action, resource)) = entry.right {
            line["verb"] = action.into();
            line["objectRef"] = json!({"name": resource});
        }
        line
    }

    fn write(&self, stage: &str, line: &mut Value) {
        let now_us = (self.environment.clock)();
        let now = jiff::Timestamp::from_microsecond(now_us.cast_signed()).unwrap_or_default();
        line["stage"] = stage.into();
        line["stageTimestamp"] = format!("{now:.6}").into();
        shorten_texts(line);
        let writer = self.writer.get_or_init(|| Writer::start(io::stdout(), self.metrics.clone()));
        if writer.lines.try_send(format!("{line}\n")).is_err() {
            self.metrics.security().count_dropped_audit_line();
        }
    }
}

impl Drop for Audit {
    fn drop(&mut self) {
        if let Some(writer) = self.writer.take() {
            writer.finish(Duration::from_secs(AUDIT_FLUSH_SECONDS_MAX));
        }
    }
}

impl Act {
    /// Records the end of the call. `None`: it succeeded.
    pub fn finish(mut self, failure: Option<&Status>) {
        self.line["responseStatus"] = describe_outcome(failure);
    }
}

impl Drop for Act {
    fn drop(&mut self) {
        self.audit.write("ResponseComplete", &mut self.line);
    }
}

/// Cuts a text of a request, which may be as long as a message, to [`limits::AUDIT_TEXT_BYTES_MAX`].
pub fn shorten_text(text: &mut String) {
    if text.len() > limits::AUDIT_TEXT_BYTES_MAX {
        let end = text.floor_char_boundary(limits::AUDIT_TEXT_BYTES_MAX - '…'.len_utf8());
        *text = format!("{}…", &text[..end]);
    }
}

fn shorten_texts(value: &mut Value) {
    match value {
        Value::String(text) => {
            shorten_text(text);
            *text = reckon_security::secrets::hide(text);
        }
        Value::Array(values) => values.iter_mut().for_each(shorten_texts),
        Value::Object(fields) => fields.values_mut().for_each(shorten_texts),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Describes the result of a call. The message of a failure is left out, because it may quote the request.
fn describe_outcome(failure: Option<&Status>) -> Value {
    let Some(status) = failure else { return json!({"status": "Success", "code": 200}) };
    let code = match status.code() {
        Code::InvalidArgument | Code::FailedPrecondition => 400,
        Code::Unauthenticated => 401,
        Code::PermissionDenied => 403,
        Code::NotFound => 404,
        Code::AlreadyExists | Code::Aborted => 409,
        Code::ResourceExhausted => 429,
        Code::Cancelled => 499,
        Code::Unavailable => 503,
        Code::DeadlineExceeded => 504,
        _ => 500,
    };
    json!({"status": "Failure", "code": code, "reason": Reason::of(status).map(Reason::as_str)})
}

/// The thread that writes the lines.
#[derive(Debug)]
struct Writer {
    lines: SyncSender<String>,
    /// Disconnects when the thread ends. The mutex makes it `Sync`.
    ended: Mutex<Receiver<()>>,
}

impl Writer {
    fn start(mut output: impl Write + Send + 'static, metrics: Metrics) -> Self {
        let (lines, waiting) = mpsc::sync_channel::<String>(limits::AUDIT_LINES_WAITING_MAX);
        let (running, ended) = mpsc::channel::<()>();
        let started = std::thread::Builder::new().name("audit".to_owned()).spawn(move || {
            for line in waiting {
                if output.write_all(line.as_bytes()).is_err() {
                    metrics.security().count_dropped_audit_line();
                }
            }
            drop(running);
        });
        if let Err(error) = started {
            tracing::error!(target: "reckon_node::security::audit", %error, "cannot start the thread of the audit log; its lines are dropped");
        }
        Self { lines, ended: Mutex::new(ended) }
    }

    /// Waits until all lines are written. Blocked output must not keep the process alive.
    fn finish(self, timeout: Duration) {
        drop(self.lines);
        let _ = self.ended.into_inner().recv_timeout(timeout);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_lines_are_written_before_the_end() {
        let file = tempfile::tempfile().unwrap();
        let writer = Writer::start(file.try_clone().unwrap(), Metrics::new("orders"));
        for _ in 0..limits::AUDIT_LINES_WAITING_MAX {
            writer.lines.try_send("\n".to_owned()).unwrap();
        }
        writer.finish(Duration::from_mins(1));
        assert_eq!(file.metadata().unwrap().len(), limits::AUDIT_LINES_WAITING_MAX as u64);
    }

    #[test]
    fn long_texts_are_cut_between_characters() {
        let mut line = json!({"names": ["ä".repeat(5_000), "short"]});
        shorten_texts(&mut line);
        let cut = line["names"][0].as_str().unwrap();
        assert!(cut.len() <= limits::AUDIT_TEXT_BYTES_MAX && cut.ends_with("ä…"));
        assert_eq!(line["names"][1], "short");
    }
}
