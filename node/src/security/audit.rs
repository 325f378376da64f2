//! The audit log: JSON lines on standard output, with the field names of `audit.k8s.io/v1`.
//!
//! A thread writes the lines, so that slow output never delays a call. The log is not a stream of the store, because
//! it must work without a quorum.

use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::sync::mpsc::{self, SyncSender};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use reckon_api::Reason;
use serde_json::{Value, json};
use tonic::{Code, Status};

use super::callers::Caller;
use crate::limits;
use crate::metrics::Metrics;
use crate::node::Node;

/// The audit log of one node.
#[derive(Debug)]
pub struct Audit {
    node: Node,
    metrics: Metrics,
    /// The first line starts the thread, so a node without a security folder has none.
    lines: OnceLock<SyncSender<String>>,
    refusals: Mutex<RefusalRate>,
}

/// The call that a line describes.
#[derive(Debug, Clone, Copy)]
pub struct Entry<'a> {
    /// The gRPC path of the method.
    pub method: &'static str,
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
    pub fn new(node: Node, metrics: Metrics) -> Self {
        Self { node, metrics, lines: OnceLock::new(), refusals: Mutex::default() }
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
        if !self.refusals.lock().admit((self.node.environment().clock)()) {
            self.metrics.security().count_dropped_audit_line();
            return;
        }
        let mut line = self.describe(entry);
        line["responseStatus"] = describe_outcome(Some(refusal));
        line["responseStatus"]["message"] = refusal.message().into();
        self.write("ResponseComplete", &mut line);
    }

    fn describe(&self, entry: Entry<'_>) -> Value {
        let store = self.node.security().current().map(|loaded| loaded.policy.store.clone());
        let address = entry.remote.map(|remote| remote.ip().to_canonical().to_string());
        let id = (self.node.environment().new_id)();
        let mut line = json!({
            "log": "audit",
            "auditID": id.to_string(),
            "store": store,
            "node": self.node.options().name,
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
        let now_us = (self.node.environment().clock)();
        let now = jiff::Timestamp::from_microsecond(now_us.cast_signed()).unwrap_or_default();
        line["stage"] = stage.into();
        line["stageTimestamp"] = format!("{now:.6}").into();
        shorten_texts(line);
        let sender = self.lines.get_or_init(|| start_writer(self.metrics.clone()));
        if sender.try_send(format!("{line}\n")).is_err() {
            self.metrics.security().count_dropped_audit_line();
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
        Value::String(text) => shorten_text(text),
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
        Code::Unavailable => 503,
        Code::DeadlineExceeded => 504,
        _ => 500,
    };
    json!({"status": "Failure", "code": code, "reason": Reason::of(status).map(Reason::as_str)})
}

fn start_writer(metrics: Metrics) -> SyncSender<String> {
    let (sender, lines) = mpsc::sync_channel::<String>(limits::AUDIT_LINES_WAITING_MAX);
    let started = std::thread::Builder::new().name("audit".to_owned()).spawn(move || {
        for line in lines {
            if io::stdout().write_all(line.as_bytes()).is_err() {
                metrics.security().count_dropped_audit_line();
            }
        }
    });
    if let Err(error) = started {
        tracing::error!(%error, "cannot start the thread of the audit log; its lines are dropped");
    }
    sender
}

/// Counts the refusals of the current second, so that callers without rights cannot fill the log.
#[derive(Debug, Default)]
struct RefusalRate {
    second: u64,
    refusals: u32,
}

impl RefusalRate {
    fn admit(&mut self, now_us: u64) -> bool {
        let second = now_us / 1_000_000;
        if second != self.second {
            *self = Self { second, refusals: 0 };
        }
        self.refusals = self.refusals.saturating_add(1);
        self.refusals <= limits::AUDIT_REFUSALS_PER_SECOND_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_limited_in_each_second() {
        let mut rate = RefusalRate::default();
        for start_us in [5_000_000_u64, 6_000_000, 2_000_000] {
            let admitted =
                (0..1_000_u64).filter(|offset_us| rate.admit(start_us + offset_us)).count();
            assert_eq!(admitted, limits::AUDIT_REFUSALS_PER_SECOND_MAX as usize);
        }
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
