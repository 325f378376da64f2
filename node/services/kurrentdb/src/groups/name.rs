//! The name of a group, and the refusals that contain it.

use std::fmt;

use reckon_api::{Reason, v1};
use reckon_base::limits::{KURRENTDB_GROUP_BYTES_MAX, SUBSCRIPTION_NAME_BYTES_MAX};
use reckon_kurrentdb_api as api;
use reckon_security::right::{Action, Scope};
use serde::{Deserialize, Serialize};
use tonic::{Code, Status};
use uuid::Uuid;

use crate::needs::Needs;
use crate::refusal::{exception, invalid, missing};
use crate::source::{ALL, stream_name};

/// It is displayed as the name of the subscription. A hash replaces the end of a name that is too long for that.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupName {
    /// The name of a stream or a view, or `$all`.
    pub stream: String,
    pub group: String,
}

impl GroupName {
    pub fn of(
        stream: Option<&api::StreamName>,
        all: Option<api::Empty>,
        group: &str,
    ) -> Result<Self, Status> {
        if group.is_empty() {
            return Err(missing("the group"));
        }
        if group.len() > KURRENTDB_GROUP_BYTES_MAX {
            let what =
                format!("has {} bytes, the maximum is {KURRENTDB_GROUP_BYTES_MAX}", group.len());
            return Err(invalid("the group", group, &what));
        }
        Ok(Self { group: group.to_owned(), ..Self::without_group(stream, all)? })
    }

    /// The name that clients know.
    pub fn full_name(&self) -> String {
        format!("{}::{}", self.stream, self.group)
    }

    /// The start of that name, as far as the subscription certainly has it.
    pub fn prefix(&self) -> String {
        let mut name = self.full_name();
        name.truncate(
            name.floor_char_boundary(SUBSCRIPTION_NAME_BYTES_MAX - 1 - uuid::fmt::Simple::LENGTH),
        );
        name
    }

    /// The start of the names of all groups of a source.
    pub fn without_group(
        stream: Option<&api::StreamName>,
        all: Option<api::Empty>,
    ) -> Result<Self, Status> {
        let stream = if all.is_some() { ALL.to_owned() } else { stream_name(stream)? };
        Ok(Self { stream, group: String::new() })
    }

    pub fn needs(&self, action: Action) -> Needs {
        Needs::of(action, Scope::Subscription(self.to_string()))
    }

    #[expect(clippy::unnecessary_wraps, reason = "the field of each request has this type")]
    pub fn reference(&self) -> Option<v1::SubscriptionRef> {
        Some(v1::SubscriptionRef { kind: Some(v1::subscription_ref::Kind::Name(self.to_string())) })
    }

    /// Converts the refusal of Reckon for an unknown subscription.
    pub fn explain<T>(&self, answer: Result<T, Status>) -> Result<T, Status> {
        answer.map_err(|status| match Reason::of(&status) {
            Some(Reason::SubscriptionNotFound) => self.not_found(),
            _ => status,
        })
    }

    pub fn not_found(&self) -> Status {
        self.refusal(Code::NotFound, "persistent-subscription-does-not-exist", "does not exist")
    }

    pub fn exists(&self) -> Status {
        self.refusal(Code::AlreadyExists, "persistent-subscription-exists", "exists")
    }

    pub fn dropped(&self, why: &str) -> Status {
        self.refusal(Code::Cancelled, "persistent-subscription-dropped", why)
    }

    /// Clients expect this code for invalid settings.
    pub fn failed(&self, why: &str) -> Status {
        self.refusal(Code::Internal, "persistent-subscription-failed", why)
    }

    /// The Python client recognises the start of the message.
    pub fn full(&self) -> Status {
        let message = format!(
            "Maximum subscriptions reached for subscription group {} on stream {}.",
            self.group, self.stream
        );
        exception(
            Code::FailedPrecondition,
            message,
            "maximum-subscribers-reached",
            &self.trailers(),
        )
    }

    fn refusal(&self, code: Code, name: &str, what: &str) -> Status {
        let message =
            format!("Subscription group {} on stream {} {what}.", self.group, self.stream);
        exception(code, message, name, &self.trailers())
    }

    fn trailers(&self) -> [(&'static str, &str); 2] {
        [("stream-name", &self.stream), ("group-name", &self.group)]
    }
}

impl fmt::Display for GroupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.full_name();
        if name.len() <= SUBSCRIPTION_NAME_BYTES_MAX {
            return f.write_str(&name);
        }
        write!(
            f,
            "{}~{}",
            self.prefix(),
            Uuid::new_v5(&Uuid::NAMESPACE_OID, name.as_bytes()).simple()
        )
    }
}
