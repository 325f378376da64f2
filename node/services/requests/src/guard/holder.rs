//! Compares the parts of requests, such as filters and selectors, with the rights of a caller. Pure.

use reckon_api::selector::ALL_STREAM;
use reckon_api::{Reason, v1};
use reckon_security::right::{Action, Resource, Rights};
use tonic::Status;

use crate::audit::shorten_text;

/// The rights of a caller.
#[derive(Debug, Clone, Copy)]
pub struct Holder<'a> {
    pub rights: &'a Rights,
    pub is_member: bool,
}

/// A right that a request needs and its caller lacks.
#[derive(Debug)]
pub struct Missing {
    pub action: &'static str,
    /// As in a grant. Empty: any resource would do.
    pub resource: String,
}

pub type Checked = Result<(), Missing>;

/// The right that only the certificate of a member gives.
const MEMBER: &str = "member";

impl Missing {
    pub fn to_status(&self, caller: &str) -> Status {
        let (action, resource) = (self.action, self.resource.as_str());
        let message = match (action, resource) {
            (MEMBER, _) => format!("{caller} is not a member; only members may make this call"),
            (_, "") => format!("{caller} lacks the right {action}"),
            _ => format!("{caller} lacks the right {action} on {resource}"),
        };
        Reason::InsufficientPermissions
            .status(message, [("action", action), ("resource", resource)])
    }
}

impl Holder<'_> {
    pub fn require(self, action: Action, resource: Resource<'_>) -> Checked {
        if self.rights.allows(action, resource) {
            return Ok(());
        }
        let mut resource = resource.to_string();
        shorten_text(&mut resource);
        Err(Missing { action: action.as_str(), resource })
    }

    pub fn require_somewhere(self, action: Action) -> Checked {
        if self.rights.allows_somewhere(action) {
            return Ok(());
        }
        Err(Missing { action: action.as_str(), resource: String::new() })
    }

    pub fn require_member(self) -> Checked {
        if self.is_member {
            return Ok(());
        }
        Err(Missing { action: MEMBER, resource: Resource::Store.to_string() })
    }

    /// Requires the action on all streams with a prefix. With `system`, the empty prefix includes system streams.
    pub fn require_prefix(self, action: Action, prefix: &str, system: bool) -> Checked {
        self.require(action, Resource::StreamPrefix(prefix))?;
        if system && prefix.is_empty() {
            self.require(action, Resource::StreamPrefix("$"))?;
        }
        Ok(())
    }

    /// Requires the action on all streams that a listing visits. A page token can name each of them, also one that does
    /// not match. The listing visits the longer of the two prefixes.
    pub fn require_listed(
        self,
        action: Action,
        prefix: &str,
        pattern: &str,
        system: bool,
    ) -> Checked {
        let (literal, _) = literal_prefix(pattern);
        let visited = if literal.len() > prefix.len() { literal.as_str() } else { prefix };
        self.require_prefix(action, visited, system)
    }

    /// Requires the action on all streams whose events can match both a selector and a filter.
    pub fn require_selected(
        self,
        action: Action,
        selector: Option<&v1::Selector>,
        filter: Option<&v1::Filter>,
        system: bool,
    ) -> Checked {
        use v1::event_pattern::Kind as Pattern;
        use v1::filter_term::Kind as Term;
        use v1::selector::Kind;
        let mut checked = match selector.and_then(|selector| selector.kind.as_ref()) {
            // This selects a system stream also without `system`, so no term of the filter can replace the check.
            Some(Kind::Stream(stream)) if stream != ALL_STREAM => {
                return self.require(action, Resource::Stream(stream));
            }
            Some(Kind::EventPattern(v1::EventPattern { kind: Some(Pattern::Stream(pattern)) })) => {
                self.require_pattern(action, pattern, system)
            }
            _ => self.require_prefix(action, "", system),
        };
        // An event must match all terms, so one term within the rights is enough.
        for term in filter.iter().flat_map(|filter| &filter.terms).filter(|term| !term.negate) {
            checked = checked.or_else(|missing| match &term.kind {
                Some(Term::StreamPrefix(prefix)) => self.require_prefix(action, prefix, system),
                Some(Term::StreamPattern(pattern)) => self.require_pattern(action, pattern, system),
                _ => Err(missing),
            });
        }
        checked
    }

    /// Requires the action on the streams of an aggregation.
    pub fn require_source(self, action: Action, events: Option<&v1::EventSelection>) -> Checked {
        use v1::event_selection::Source;
        match events.and_then(|events| events.source.as_ref()) {
            Some(Source::Stream(one)) => self.require(action, Resource::Stream(&one.stream_id)),
            Some(Source::All(all)) => {
                self.require_selected(action, None, all.filter.as_ref(), all.include_system)
            }
            None => self.require_prefix(action, "", false),
        }
    }

    /// Requires the action on a subscription. A key can stand for any name, so it needs the action on all subscriptions.
    pub fn require_subscription(
        self,
        action: Action,
        asked: Option<&v1::SubscriptionRef>,
    ) -> Checked {
        use v1::subscription_ref::Kind;
        match asked.and_then(|asked| asked.kind.as_ref()) {
            Some(Kind::Name(name)) => self.require(action, Resource::Subscription(name)),
            Some(Kind::Key(_)) | None => self.require(action, Resource::SubscriptionPrefix("")),
        }
    }

    fn require_pattern(self, action: Action, pattern: &str, system: bool) -> Checked {
        match literal_prefix(pattern) {
            (name, true) if !name.is_empty() => self.require(action, Resource::Stream(&name)),
            (prefix, _) => self.require_prefix(action, &prefix, system),
        }
    }
}

/// Returns the text with which all matches of a stream pattern begin, and whether that text is the only match.
fn literal_prefix(pattern: &str) -> (String, bool) {
    let mut literal = String::new();
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        match character {
            '*' | '?' => return (literal, false),
            '\\' => literal.extend(characters.next()),
            _ => literal.push(character),
        }
    }
    (literal, true)
}
