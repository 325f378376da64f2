//! `status.security` and the condition `Secured`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use reckon_crds::{AccessMode, EventStore, EventStoreStatus, MemberTls, SecurityStatus, condition};
use reckon_security::files;

use super::limits::FEATURE_LEVEL_OF_TLS;
use super::plan::{Answer, Observed, Plan};
use super::settings::{Loading, Settings};
use crate::ownership::Foreign;
use crate::reconcile::has_condition;
use crate::store::plan::{Finding, reason};
use crate::store::report::condition_since;

/// The reason if a part of the specification is not applied.
pub const INVALID_SETTINGS: &str = "InvalidSettings";
/// The reason if a node refuses the newest files.
pub const LOAD_FAILED: &str = "LoadFailed";
/// The reason if `spec.paused` prevents a renewal that is due.
pub const RENEWAL_PAUSED: &str = "RenewalPaused";

/// The shortest time between two updates of the counters. Each write of the status triggers a reconcile.
const COUNT_INTERVAL_S: u64 = 10;

/// The security of a store after a reconcile.
#[derive(Debug)]
pub struct Report {
    /// Absent if no files were applied.
    status: Option<SecurityStatus>,
    finding: Finding,
    /// A node is about to load the newest files.
    pub is_loading: bool,
    lacks_files: bool,
}

impl Report {
    pub(super) fn new(store: &EventStore, observed: &Observed, plan: &Plan) -> Self {
        let before = store.status.as_ref().and_then(|status| status.security.as_ref());
        let answers: Vec<_> = observed.pods.iter().filter_map(|(_, it)| it.status()).collect();
        let loading = observed.loading(&plan.digest);
        let all_answer = !answers.is_empty() && answers.len() == observed.pods.len();
        let is_supported = plan.settings.members != MemberTls::Accept
            || all_answer
            || (loading != Loading::Unsupported && before.is_some_and(|it| it.tls));
        // A sink must not wait for a member that is down.
        let is_granted = !answers.is_empty() && answers.iter().all(|it| it.digest == plan.digest);
        let mut sinks: Vec<String> = observed.callers.sinks.keys().cloned().collect();
        sinks.retain(|sink| is_granted || before.is_some_and(|it| it.sinks.contains(sink)));
        let mut status = SecurityStatus {
            // Sinks and `kubectl reckon` send tokens from now on, so the nodes must be able to check them.
            tls: is_supported && (plan.accepts_accounts || !plan.settings.accepts_old_clients()),
            members: plan.settings.members,
            plain_text: plan.settings.plain_text,
            mode: plan.settings.mode,
            unspecified: Some(plan.unspecified),
            plain_connections: answers.iter().map(|it| it.plain_connections).sum(),
            anonymous_calls: answers.iter().map(|it| it.anonymous_calls).sum(),
            counted_at: Timestamp::from_second(observed.now.cast_signed()).ok().map(Time),
            digest: plan.digest.clone(),
            rotated_ca: if loading == Loading::Complete && !plan.keyring.is_rotating() {
                plan.keyring.request.clone()
            } else {
                before.and_then(|it| it.rotated_ca.clone())
            },
            sinks,
            requires_credentials: plan.settings.mode == AccessMode::Required
                && (is_granted || before.is_some_and(|it| it.requires_credentials)),
            authorities: Some(plan.keyring.trusted()),
            sidecar_namespaces: Vec::new(),
            client_certificates: store.spec.tls.client_certificates.clone(),
            users: plan.users.keys().cloned().collect(),
        };
        if let Some(before) = before {
            keep_recent_counters(&mut status, before, observed.now);
        }
        let is_loading = answers.iter().any(|it| it.digest != plan.digest && it.error.is_empty());
        let finding = judge(store, observed, plan);
        Self { status: Some(status), finding, is_loading, lacks_files: false }
    }

    pub(super) fn with_sidecars(mut self, namespaces: Vec<String>) -> Self {
        if let Some(status) = &mut self.status {
            status.sidecar_namespaces = namespaces;
        }
        self
    }

    /// The report for a plain store that cannot get new files. Its pods keep earlier ones, because a node that has had
    /// files does not start without them.
    pub(super) fn of_taken_name(foreign: &Foreign, has_files: bool) -> Self {
        let message = format!(
            "{} {} exists but does not belong to this store. The store needs this name for its \
             certificates, so it accepts all calls, in plain text. Give the object another name.",
            foreign.kind, foreign.name
        );
        Self { lacks_files: !has_files, ..Self::of_problem(reason::NAME_TAKEN, message) }
    }

    /// The report for a paused store. `expiry` is in seconds since 1970 UTC.
    pub(super) fn of_paused_renewal(secret: &str, expiry: u64) -> Self {
        let expiry = Timestamp::from_second(expiry.cast_signed()).unwrap_or(Timestamp::MAX);
        let message = format!(
            "A certificate in Secret {secret} is valid until {expiry}. Connections fail after \
             that time. Unset spec.paused, so that the operator renews it."
        );
        Self::of_problem(RENEWAL_PAUSED, message)
    }

    /// Whether pods must start without security files.
    pub const fn lacks_files(&self) -> bool {
        self.lacks_files
    }

    fn of_problem(reason: &'static str, message: String) -> Self {
        let finding = Finding { status: Some(false), reason, message };
        Self { status: None, finding, is_loading: false, lacks_files: false }
    }
}

/// Adds the security to a new status. Without a report, the old state stays, with its generation.
pub fn complete_status(
    status: &mut EventStoreStatus,
    old: &EventStoreStatus,
    report: Option<&Report>,
    now: Timestamp,
) {
    let Some(report) = report else {
        let kept = old.conditions.iter().find(|one| one.type_ == condition::SECURED);
        status.conditions.extend(kept.cloned());
        return;
    };
    if report.status.is_some() {
        status.security.clone_from(&report.status);
    }
    let Finding { status: secured, reason, message } = &report.finding;
    let text = secured.map_or("Unknown", |secured| if secured { "True" } else { "False" });
    let secured = condition_since(&old.conditions, now, condition::SECURED, text, reason, message);
    let observed_generation = status.observed_generation;
    status.conditions.push(Condition { observed_generation, ..secured });
}

fn keep_recent_counters(status: &mut SecurityStatus, before: &SecurityStatus, now: u64) {
    let counted = before.counted_at.as_ref().map_or(0, |at| at.0.as_second().unsigned_abs());
    let old = (before.plain_connections, before.anonymous_calls);
    let is_same = old == (status.plain_connections, status.anonymous_calls);
    if is_same || now.abs_diff(counted) < COUNT_INTERVAL_S {
        (status.plain_connections, status.anonymous_calls) = old;
        status.counted_at.clone_from(&before.counted_at);
    }
}

fn judge(store: &EventStore, observed: &Observed, plan: &Plan) -> Finding {
    let unsupported = observed.pods.iter().find(|(_, answer)| *answer == Answer::Unsupported);
    let mut waiting = observed.pods.iter().filter(|(_, answer)| !answer.has_loaded(&plan.digest));
    let failed = waiting.clone().find_map(|(pod, answer)| {
        answer.status().filter(|it| !it.error.is_empty()).map(|it| (pod, &it.error))
    });
    let Settings { members, plain_text, mode } = plan.settings;
    let is_strict = plan.settings == Settings::STRICT;
    let (secured, reason, message) = if !plan.problems.is_empty() {
        let problems = plan.problems.join(" ");
        (false, INVALID_SETTINGS, format!("{problems} All other settings are applied."))
    } else if let Some((pod, _)) = unsupported {
        let message = format!(
            "Pod {pod} accepts all calls, in plain text. It needs version 0.2.0 or newer. If it \
             has this version, set spec.restart, so that it mounts its certificates."
        );
        (false, "Unsupported", message)
    } else if let Some((pod, error)) = failed {
        (false, LOAD_FAILED, format!("Pod {pod} keeps its previous security files: {error}"))
    } else if let Some((pod, _)) = waiting.next() {
        let before = store.status.as_ref();
        let was_secured =
            before.is_some_and(|it| has_condition(&it.conditions, condition::SECURED, "True"));
        let message = format!("Waiting for pod {pod} to report the newest security files.");
        (is_strict && was_secured, "Loading", message)
    } else if members != MemberTls::Required {
        let message = format!(
            "Members accept calls without TLS and credentials. They move to TLS when the store \
             runs at feature level {FEATURE_LEVEL_OF_TLS} or higher."
        );
        (false, "MembersPlain", message)
    } else if !is_strict {
        let message = format!(
            "Members use TLS. For clients, plain text is {plain_text:?} and the access mode is \
             {mode:?}. status.security counts plain connections and calls without credentials. \
             When they have ended, set spec.tls.plainText to Refused and spec.access.mode to \
             Required."
        );
        (false, "OpenToClients", message)
    } else if plan.keyring.is_rotating() {
        let message = "The certificate authority is being replaced. The next step follows after \
                       spec.tls.rolloverDelay.";
        (true, "RotatingCA", message.to_owned())
    } else if plan.public_authorities.awaits_clients {
        let message = "Clients are getting the authority of your certificate. The nodes show this \
                       certificate after spec.tls.rolloverDelay.";
        (true, "RotatingCA", message.to_owned())
    } else if observed.supplied_authority.is_none()
        && observed.supplied.iter().any(|(file, _)| *file == files::PUBLIC)
    {
        let message = "All members require TLS and credentials. The Secret of your certificate has neither ca.crt nor a \
                       chain, so clients must get its authority from elsewhere.";
        (true, "Enforced", message.to_owned())
    } else {
        (true, "Enforced", "All members require TLS and credentials.".to_owned())
    };
    Finding { status: Some(secured), reason, message }
}
