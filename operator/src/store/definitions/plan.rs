//! Compares the definitions in the specification with those of the store. This module is pure.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use reckon_api::v1;
use reckon_crds::{EncryptionRule, EventStore, LinkSpec, SchemaSpec, condition};

use super::change::{Change, convert_enforcement, convert_link, convert_rule, key_of};
use crate::store::plan::{
    FEATURE_LEVEL_OF_DATA, FEATURE_LEVEL_OF_LINK_UPDATES, Finding, Outcome, Verdict, reason,
};

/// The input of the planner, beside the resource.
#[derive(Debug)]
pub struct Observed {
    /// The store has not served clients yet.
    pub is_new: bool,
    pub now: Timestamp,
    pub feature_level: Option<u32>,
    /// The name of the Secret with the master keys, if it does not exist.
    pub missing_secret: Option<String>,
    /// The definitions of the store, or why they are unknown.
    pub stored: Result<Stored, String>,
    /// The last attempt of each change for this generation of the specification, by the text of the change.
    pub attempts: BTreeMap<String, Attempt>,
    /// A sentence about subscriptions that the deletion of a link and a change of its limits must wait for.
    pub awaited: Option<String>,
}

/// The definitions that the leader reports.
#[derive(Debug, Default)]
pub struct Stored {
    pub rules: Vec<v1::EncryptionRule>,
    pub schemas: Vec<v1::SchemaInfo>,
    pub links: Vec<v1::Link>,
    /// Empty without `spec.encryption`.
    pub master_keys: Vec<v1::MasterKeyStatus>,
}

/// The result of a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Attempt {
    Accepted,
    /// `retryable`: a retry may succeed without a change by a person.
    Failed {
        message: String,
        retryable: bool,
        retry_at: Timestamp,
    },
}

/// The next changes, and the state to report.
#[derive(Debug)]
pub struct Plan {
    /// In this order. After a failure the rest is skipped.
    pub changes: Vec<Change>,
    /// The links that belong to the specification. The status records them before the changes are made.
    pub links: Vec<String>,
    /// The Services for clients must select no pod.
    pub awaits_encryption: bool,
    pub finding: Finding,
    /// Whether the specified links make progress; `None`: there are none.
    pub links_running: Option<Finding>,
}

impl Plan {
    /// The sentences about the definitions that the store lacks; `None` if it has all.
    pub fn awaited(&self) -> Option<String> {
        (self.finding.status != Some(true)).then(|| self.finding.message.clone())
    }

    /// Keeps a store from being reported as ready without its definitions.
    pub fn restrict(&self, verdict: &mut Verdict) {
        if verdict.reason != reason::READY || self.finding.status == Some(true) {
            return;
        }
        verdict.outcome = match self.finding.reason {
            reason::DEFINITIONS_REFUSED | reason::MASTER_KEY_MISSING => Outcome::Stalled,
            _ => Outcome::Working,
        };
        verdict.reason = self.finding.reason;
        verdict.message.clone_from(&self.finding.message);
    }
}

/// Plans the next changes of a store's definitions.
pub fn plan(store: &EventStore, observed: &Observed) -> Plan {
    let spec = &store.spec;
    let mut planner = Planner {
        observed,
        was_applied: was_applied(store),
        changes: Vec::new(),
        pending: Vec::new(),
        refused: Vec::new(),
    };
    let mut links = owned_links(store).to_vec();
    if let Ok(current) = &observed.stored {
        if let (Some(encryption), None) = (&spec.encryption, &observed.missing_secret) {
            planner.plan_rules(&encryption.streams, &current.rules);
        }
        for schema in &spec.schemas {
            let registered = current.schemas.iter().find(|it| it.event_type == schema.event_type);
            planner.plan_schema(schema, registered);
        }
        links = planner.plan_links(&spec.links, &links, &current.links);
    }
    let is_closed = awaits_encryption(store);
    let stays_closed = (observed.is_new || is_closed) && lacks_rules(store, observed);
    if is_closed && !stays_closed {
        // The Services follow the status, so they change in the next reconcile.
        planner.pending.push("The operator has still to open the Services.".to_owned());
    }
    let mut finding = planner.assess();
    if stays_closed {
        finding.message.push_str(" The Services accept no clients without the encryption rules.");
    }
    let changes = if spec.paused || spec.hibernate { Vec::new() } else { planner.changes };
    let links_running = (!spec.links.is_empty()).then(|| assess_links(&spec.links, observed));
    Plan { changes, links, awaits_encryption: stays_closed, finding, links_running }
}

/// A failed link has its own condition, because it must not delay other changes of the store.
fn assess_links(wanted: &[LinkSpec], observed: &Observed) -> Finding {
    let current = match &observed.stored {
        Ok(stored) => &stored.links,
        Err(why) => {
            let message = format!("The links of the store could not be read: {why}.");
            return Finding { status: None, reason: reason::LINKS_UNKNOWN, message };
        }
    };
    let mut failed = wanted.iter().filter_map(|spec| {
        let link = find_link(current, &spec.name)?;
        (link.status() == v1::LinkStatus::Error).then_some((&spec.name, link))
    });
    let Some((name, link)) = failed.next() else {
        let message = "No specified link has failed.".to_owned();
        return Finding { status: Some(true), reason: reason::NO_LINK_FAILED, message };
    };
    let mut sentences = vec![format!("Link `{name}` makes no progress: {}.", link.last_error)];
    if link.failed_position.is_some() {
        let remedy =
            "Correct it or set skipFailed in spec.links: the operator reverts other updates.";
        sentences.push(remedy.to_owned());
    }
    let further = failed.count();
    sentences.extend((further > 0).then(|| format!("Further failed links: {further}.")));
    Finding { status: Some(false), reason: reason::LINK_FAILED, message: sentences.join(" ") }
}

fn find_link<'a>(links: &'a [v1::Link], name: &str) -> Option<&'a v1::Link> {
    links.iter().find(|link| link.definition.as_ref().is_some_and(|it| it.name == name))
}

/// Whether the status says that clients must wait for the first encryption rules.
pub fn awaits_encryption(store: &EventStore) -> bool {
    store.status.as_ref().is_some_and(|status| status.awaits_encryption == Some(true))
}

/// Whether streams that the specification encrypts may have no rule in the store.
fn lacks_rules(store: &EventStore, observed: &Observed) -> bool {
    let current = observed.stored.as_ref().map_or_default(|it| it.rules.as_slice());
    let mut wanted = store.spec.encryption.iter().flat_map(|it| &it.streams).map(convert_rule);
    wanted.any(|rule| current.iter().all(|it| it.streams != rule.streams))
}

/// The links that the operator has created or adopted.
pub fn owned_links(store: &EventStore) -> &[String] {
    store.status.as_ref().map_or_default(|status| status.links.as_slice())
}

/// Whether the status says that the store has the definitions of this generation.
pub fn was_applied(store: &EventStore) -> bool {
    store.status.iter().flat_map(|status| &status.conditions).any(|one| {
        one.type_ == condition::DEFINITIONS_APPLIED
            && one.status == "True"
            && one.observed_generation == store.metadata.generation
    })
}

struct Planner<'a> {
    observed: &'a Observed,
    was_applied: bool,
    changes: Vec<Change>,
    /// Sentences about differences that the operator removes.
    pending: Vec<String>,
    /// Sentences about differences that a person must remove.
    refused: Vec<String>,
}

impl Planner<'_> {
    /// Plans a change, unless it failed recently. Returns false if its last attempt failed.
    fn request(&mut self, change: Change) -> bool {
        let attempt = self.observed.attempts.get(&change.to_string());
        let Some(Attempt::Failed { message, retryable, retry_at }) = attempt else {
            self.pending.push(format!("The operator has still to {change}."));
            self.changes.push(change);
            return true;
        };
        let sentences = if *retryable { &mut self.pending } else { &mut self.refused };
        sentences.push(format!("The store did not {change}: {message}."));
        if *retry_at <= self.observed.now {
            self.changes.push(change);
        }
        false
    }

    fn plan_rules(&mut self, wanted: &[EncryptionRule], current: &[v1::EncryptionRule]) {
        let rules: Vec<_> = wanted.iter().map(convert_rule).collect();
        for (index, rule) in rules.iter().enumerate() {
            // Two rules for the same streams would replace each other in every reconcile.
            if let Some(first) = rules[..index].iter().position(|it| it.streams == rule.streams) {
                self.refused.push(format!(
                    "spec.encryption.streams[{index}] names the same streams as entry {first}."
                ));
            } else if !current
                .iter()
                .any(|it| it.streams == rule.streams && key_of(it) == key_of(rule))
            {
                self.request(Change::Encrypt(rule.clone()));
            }
        }
    }

    fn plan_schema(&mut self, wanted: &SchemaSpec, current: Option<&v1::SchemaInfo>) {
        let enforcement = convert_enforcement(wanted);
        let mut versions: Vec<_> = wanted.versions.iter().collect();
        versions.sort_by_key(|it| it.version);
        for spec in versions {
            let change = Change::register(&wanted.event_type, spec);
            let exists =
                current.is_some_and(|it| it.versions.contains(&spec.version.unsigned_abs()));
            // Only the store can compare contents, so each generation registers existing versions once more.
            let is_compared = self.was_applied
                || self.observed.attempts.get(&change.to_string()) == Some(&Attempt::Accepted);
            if (exists && is_compared) || self.request(change) {
                continue;
            }
            // A higher version would exclude the failed one for good, and `Reject` would refuse its events.
            if current.is_none() || enforcement == v1::Enforcement::Reject {
                return;
            }
            break;
        }
        if current.map_or(v1::Enforcement::None, v1::SchemaInfo::enforcement) != enforcement {
            self.request(Change::SetEnforcement(v1::SetEnforcementRequest {
                event_type: wanted.event_type.clone(),
                enforcement: enforcement.into(),
            }));
        }
    }

    /// Returns the links that belong to the specification from now on.
    fn plan_links(
        &mut self,
        wanted: &[LinkSpec],
        owned: &[String],
        current: &[v1::Link],
    ) -> Vec<String> {
        let mut names = owned.to_vec();
        names.retain(|name| find_link(current, name).is_some());
        let mut removed = names.clone();
        removed.retain(|name| wanted.iter().all(|it| it.name != *name));
        for spec in wanted {
            let is_owned = owned.contains(&spec.name);
            let belongs = if let Some(link) = find_link(current, &spec.name) {
                self.plan_existing_link(spec, link, is_owned)
            } else {
                self.plan_new_link(spec);
                true
            };
            names.extend(belongs.then(|| spec.name.clone()));
        }
        self.plan_deletions(removed);
        names.sort_unstable();
        names.dedup();
        names
    }

    fn plan_new_link(&mut self, spec: &LinkSpec) {
        let has_new_option = spec.skip_failed || spec.accept_uncovered;
        if !has_new_option || self.require_link_updates(&spec.name) {
            self.request(Change::CreateLink {
                definition: convert_link(spec),
                start: !spec.suspend,
                accept_incomplete: spec.accept_incomplete,
            });
        }
    }

    /// Returns false if the link cannot get the specified definition.
    fn plan_existing_link(&mut self, spec: &LinkSpec, link: &v1::Link, is_owned: bool) -> bool {
        let name = &spec.name;
        let wanted = convert_link(spec);
        let current = link.definition.clone().unwrap_or_default();
        let has_same_source =
            current.source == wanted.source && current.backfill == wanted.backfill;
        let is_equal = current == wanted;
        if !(is_equal || (is_owned && has_same_source)) {
            self.refused.push(format!(
                "Link `{name}` exists with another definition. Give it a new name, or delete it \
                 and its stream with `reckon link delete --with-stream`."
            ));
            return false;
        }
        let is_stopped = link.status() == v1::LinkStatus::Stopped;
        if spec.suspend && !is_stopped {
            self.request(Change::StopLink(name.clone()));
        }
        // A link must not start with its old definition.
        if !is_equal {
            self.plan_link_update(wanted, &current);
        } else if is_stopped && !spec.suspend {
            self.request(Change::StartLink(name.clone()));
        }
        true
    }

    fn plan_link_update(&mut self, wanted: v1::LinkDefinition, current: &v1::LinkDefinition) {
        let has_other_limits =
            wanted.age_ms_max != current.age_ms_max || wanted.events_max != current.events_max;
        if let Some(why) = self.observed.awaited.as_ref().filter(|_| has_other_limits) {
            self.pending
                .push(format!("Link `{}` keeps its definition for now. {why}", wanted.name));
        } else if self.require_link_updates(&wanted.name) {
            self.request(Change::UpdateLink(wanted));
        }
    }

    /// Returns whether the store has the feature level. Otherwise it reports that the link waits for it.
    fn require_link_updates(&mut self, name: &str) -> bool {
        let has_level = self.observed.feature_level >= Some(FEATURE_LEVEL_OF_LINK_UPDATES);
        if !has_level {
            self.pending.push(format!(
                "The definition of link `{name}` needs feature level {FEATURE_LEVEL_OF_LINK_UPDATES}."
            ));
        }
        has_level
    }

    /// Deletes links only when the store has everything else: a link holds back the events that its successor needs,
    /// and its checkpoint cannot be restored.
    fn plan_deletions(&mut self, links: Vec<String>) {
        let has_all = self.pending.is_empty()
            && self.refused.is_empty()
            && self.observed.missing_secret.is_none();
        for name in links {
            match (&self.observed.awaited, has_all) {
                (None, true) => {
                    self.request(Change::DeleteLink(name));
                }
                (Some(why), true) => {
                    self.pending.push(format!("Link `{name}` stays for now. {why}"));
                }
                (_, false) => self.pending.push(format!("Link `{name}` is deleted last.")),
            }
        }
    }

    fn assess(&self) -> Finding {
        let unmet = |reason, message| Finding { status: Some(false), reason, message };
        if let Some(name) = &self.observed.missing_secret {
            let message = format!(
                "The Secret {name} in spec.encryption.masterKeySecret does not exist. Encrypted \
                 streams need it."
            );
            return unmet(reason::MASTER_KEY_MISSING, message);
        }
        let mut master_keys = self.observed.stored.iter().flat_map(|it| &it.master_keys);
        if let Some(key) = master_keys.find(|it| it.keys > 0 && !it.missing_on.is_empty()) {
            let message = format!(
                "Master key {} is missing on {}. Encrypted streams need it: the Secret in \
                 spec.encryption.masterKeySecret must have it.",
                key.id,
                key.missing_on.join(", ")
            );
            return unmet(reason::MASTER_KEY_MISSING, message);
        }
        if let Some(level) = self.observed.feature_level.filter(|it| *it < FEATURE_LEVEL_OF_DATA) {
            let message = format!(
                "Encryption, schemas and links need feature level {FEATURE_LEVEL_OF_DATA}; the \
                 store has level {level}."
            );
            return unmet(reason::DEFINITIONS_DELAYED, message);
        }
        if let (Err(why), false) = (&self.observed.stored, self.was_applied) {
            let message = format!("The definitions of the store could not be read: {why}.");
            return Finding { status: None, reason: reason::DEFINITIONS_UNKNOWN, message };
        }
        if !self.refused.is_empty() {
            return unmet(reason::DEFINITIONS_REFUSED, self.refused.join(" "));
        }
        if !self.pending.is_empty() {
            return unmet(reason::DEFINITIONS_CHANGING, self.pending.join(" "));
        }
        let message = "The store has the specified encryption rules, schemas and links.".to_owned();
        Finding { status: Some(true), reason: reason::DEFINITIONS_APPLIED, message }
    }
}
