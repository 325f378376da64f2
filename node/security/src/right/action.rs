//! Actions, and the patterns that name them in grants.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// What a call does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Action {
    StreamAppend,
    StreamRead,
    StreamDelete,
    StreamSubscribe,
    SnapshotRead,
    SnapshotWrite,
    SubscriptionCreate,
    SubscriptionConsume,
    SubscriptionList,
    SubscriptionDelete,
    ClusterRead,
    ClusterAdmin,
    BackupRead,
    BackupCreate,
    BackupDelete,
    SecurityRevoke,
    SchemaRead,
    SchemaWrite,
    LinkRead,
    LinkWrite,
    KeyRead,
    KeyWrite,
    KeyErase,
}

/// One entry of `can`: an action, a group such as `stream/*`, or `*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Actions(Pattern);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pattern {
    All,
    Group(&'static str),
    One(Action),
}

/// A text names no action.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text:.60}` is not an action; the actions are {names}", names = action_names())]
pub struct ActionError {
    text: String,
}

fn action_names() -> String {
    Action::ALL.map(Action::as_str).join(", ")
}

impl Action {
    pub const ALL: [Self; 23] = [
        Self::StreamAppend,
        Self::StreamRead,
        Self::StreamDelete,
        Self::StreamSubscribe,
        Self::SnapshotRead,
        Self::SnapshotWrite,
        Self::SubscriptionCreate,
        Self::SubscriptionConsume,
        Self::SubscriptionList,
        Self::SubscriptionDelete,
        Self::ClusterRead,
        Self::ClusterAdmin,
        Self::BackupRead,
        Self::BackupCreate,
        Self::BackupDelete,
        Self::SecurityRevoke,
        Self::SchemaRead,
        Self::SchemaWrite,
        Self::LinkRead,
        Self::LinkWrite,
        Self::KeyRead,
        Self::KeyWrite,
        Self::KeyErase,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::StreamAppend => "stream/append",
            Self::StreamRead => "stream/read",
            Self::StreamDelete => "stream/delete",
            Self::StreamSubscribe => "stream/subscribe",
            Self::SnapshotRead => "snapshot/read",
            Self::SnapshotWrite => "snapshot/write",
            Self::SubscriptionCreate => "subscription/create",
            Self::SubscriptionConsume => "subscription/consume",
            Self::SubscriptionList => "subscription/list",
            Self::SubscriptionDelete => "subscription/delete",
            Self::ClusterRead => "cluster/read",
            Self::ClusterAdmin => "cluster/admin",
            Self::BackupRead => "backup/read",
            Self::BackupCreate => "backup/create",
            Self::BackupDelete => "backup/delete",
            Self::SecurityRevoke => "security/revoke",
            Self::SchemaRead => "schema/read",
            Self::SchemaWrite => "schema/write",
            Self::LinkRead => "link/read",
            Self::LinkWrite => "link/write",
            Self::KeyRead => "key/read",
            Self::KeyWrite => "key/write",
            Self::KeyErase => "key/erase",
        }
    }

    /// The part of the name before the slash.
    pub(super) fn group(self) -> &'static str {
        self.as_str().split_once('/').expect("each name has a slash").0
    }

    pub(super) const fn bit(self) -> u32 {
        1 << (self as u32)
    }
}

impl FromStr for Action {
    type Err = ActionError;

    fn from_str(text: &str) -> Result<Self, ActionError> {
        let found = Self::ALL.into_iter().find(|action| action.as_str() == text);
        found.ok_or_else(|| ActionError { text: text.to_owned() })
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Actions {
    /// `*`.
    pub const ALL: Self = Self(Pattern::All);

    pub fn contains(self, action: Action) -> bool {
        match self.0 {
            Pattern::All => true,
            Pattern::Group(group) => group == action.group(),
            Pattern::One(one) => one == action,
        }
    }
}

impl From<Action> for Actions {
    fn from(action: Action) -> Self {
        Self(Pattern::One(action))
    }
}

impl FromStr for Actions {
    type Err = ActionError;

    fn from_str(text: &str) -> Result<Self, ActionError> {
        if text == "*" {
            return Ok(Self::ALL);
        }
        let mut groups = Action::ALL.into_iter().map(Action::group);
        match groups.find(|group| text.strip_suffix("/*") == Some(*group)) {
            Some(group) => Ok(Self(Pattern::Group(group))),
            None => text.parse::<Action>().map(Self::from),
        }
    }
}

impl fmt::Display for Actions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Pattern::All => f.write_str("*"),
            Pattern::Group(group) => write!(f, "{group}/*"),
            Pattern::One(action) => f.write_str(action.as_str()),
        }
    }
}

impl TryFrom<String> for Actions {
    type Error = ActionError;

    fn try_from(text: String) -> Result<Self, ActionError> {
        text.parse()
    }
}

impl From<Actions> for String {
    fn from(actions: Actions) -> Self {
        actions.to_string()
    }
}
