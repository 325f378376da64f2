//! Writes `access.yaml` from the specification. Invalid entries are left out: nodes would refuse the whole file, and
//! with it renewed certificates and the removal of other grants.

use std::collections::BTreeMap;

use kube::ResourceExt;
use reckon_crds::{AccessMode, EventStore, MemberTls, OidcProvider, PlainText, pods};
use reckon_security::files;
use reckon_security::limits::GRANTS_MAX;
use reckon_security::policy::{self as node, Grant, Oidc, Policy, ServiceAccounts, Subject};
use reckon_security::right::{Action, Actions, Scope};
use serde_json::json;

use super::settings::Settings;
use super::{Files, read_text, users};
use crate::subscription::sink;

/// A sink reads its definition and consumes.
const SINK_ACTIONS: [Action; 2] = [Action::SubscriptionList, Action::SubscriptionConsume];

/// The groups of actions that versions before 0.2.1 refuse.
const NEWER_ACTIONS: [&str; 3] = ["schema/", "link/", "key/"];

const NO_ISSUER: &str = "Tokens of ServiceAccounts are refused, because the operator gets no keys \
                         from /.well-known/openid-configuration and /openid/v1/jwks. It needs the \
                         ClusterRole system:service-account-issuer-discovery.";

/// The callers that the specification of the store does not name.
#[derive(Debug, Clone)]
pub struct Callers {
    /// The issuer of the tokens of service accounts, if it is known.
    pub issuer: Option<ServiceAccounts>,
    /// The name of the admin account belongs to the store.
    pub has_admin: bool,
    /// A node runs, or will run, a version before 0.2.1.
    pub has_old_nodes: bool,
    /// A node runs, or will run, a version before 0.2.3.
    pub lacks_users: bool,
    /// The subscriptions with a sink: their names in the store, by the names of their resources.
    pub sinks: BTreeMap<String, String>,
}

/// The parts of the current `access.yaml` that the next one may keep.
#[derive(Debug, Default)]
pub struct Recorded {
    pub settings: Option<Settings>,
    pub issuer: Option<ServiceAccounts>,
}

/// A valid `access.yaml`.
#[derive(Debug)]
pub struct Written {
    pub yaml: String,
    pub accepts_accounts: bool,
    /// Describes the entries that were left out.
    pub problems: Vec<String>,
}

impl Recorded {
    /// Reads the files of the nodes. A missing or invalid policy records nothing.
    pub fn read(current: &Files) -> Self {
        let policy = read_text(current, files::ACCESS).and_then(|text| Policy::parse(text).ok());
        let Some(Policy { tls, mode, service_accounts, .. }) = policy else {
            return Self::default();
        };
        let settings = json!({ "members": tls.members, "plainText": tls.plain_text, "mode": mode });
        Self { settings: serde_json::from_value(settings).ok(), issuer: service_accounts }
    }
}

/// Writes the policy of a store.
pub fn write(
    store: &EventStore,
    settings: Settings,
    member_names: Vec<String>,
    callers: &Callers,
    secrets: &users::Secrets,
) -> Written {
    let (name, namespace) = (store.name_any(), store.namespace().unwrap_or_default());
    let mut policy = Policy {
        store: pods::audience(&namespace, &name),
        service_accounts: callers.issuer.clone(),
        ..convert_settings(settings, member_names)
    };
    let mut problems = Vec::new();
    if !callers.lacks_users {
        policy.passwords = users::hashes(secrets);
    } else if store.spec.serves_kurrentdb() {
        problems.push("spec.protocols.kurrentdb needs version 0.2.3.".to_owned());
    }
    for (index, provider) in store.spec.access.oidc.iter().enumerate() {
        let provider = convert_provider(provider);
        let checked = provider.check();
        policy.oidc.push(provider);
        if let Err(error) = checked.and_then(|()| policy.check()) {
            problems.push(format!("spec.access.oidc[{index}]: {error}."));
            policy.oidc.pop();
        }
    }
    let account = |name: &str| Subject::ServiceAccount(format!("{namespace}/{name}"));
    if callers.has_admin {
        let to = account(&pods::admin_account(&name));
        policy.grants.push(Grant { to, can: vec![Actions::ALL], on: vec![Scope::All] });
    }
    for (index, grant) in store.spec.access.grants.iter().enumerate() {
        if callers.lacks_users && grant.to.user.is_some() {
            problems.push(format!("spec.access.grants[{index}]: a user needs version 0.2.3."));
            continue;
        }
        if let Some(oidc) = &grant.to.oidc
            && store.spec.access.oidc.iter().all(|provider| provider.issuer != oidc.issuer)
        {
            problems.push(format!(
                "spec.access.grants[{index}]: issuer {} is not in spec.access.oidc.",
                oidc.issuer
            ));
        }
        let mut grant = grant.clone();
        let is_newer = |action: &String| NEWER_ACTIONS.iter().any(|it| action.starts_with(it));
        if callers.has_old_nodes && grant.can.iter().any(is_newer) {
            problems.push(format!(
                "spec.access.grants[{index}]: actions on schemas, links and keys need version 0.2.1."
            ));
            grant.can.retain(|action| !is_newer(action));
            if grant.can.is_empty() {
                continue;
            }
        }
        match convert_grant(&grant, &namespace) {
            Ok(grant) => policy.grants.push(grant),
            Err(error) => problems.push(format!("spec.access.grants[{index}]: {error}.")),
        }
    }
    let of_sinks = callers.sinks.iter().map(|(resource, subscription)| Grant {
        to: account(&sink::name(resource)),
        can: SINK_ACTIONS.map(Actions::from).to_vec(),
        on: vec![Scope::Subscription(subscription.clone())],
    });
    policy.grants.extend(of_sinks.filter(|grant| grant.check().is_ok()));
    let count = policy.grants.len();
    if count > GRANTS_MAX {
        problems
            .push(format!("The store has {count} grants and sinks; the limit is {GRANTS_MAX}."));
        policy.grants.truncate(GRANTS_MAX);
    }
    if callers.issuer.is_none() {
        problems.push(NO_ISSUER.to_owned());
    }
    Written { yaml: policy.to_yaml(), accepts_accounts: callers.issuer.is_some(), problems }
}

fn convert_settings(settings: Settings, member_names: Vec<String>) -> Policy {
    let members = match settings.members {
        MemberTls::Accept => node::MemberTls::Accept,
        MemberTls::Dial => node::MemberTls::Dial,
        MemberTls::Required => node::MemberTls::Required,
    };
    let plain_text = match settings.plain_text {
        PlainText::Allowed => node::PlainText::Allowed,
        PlainText::Refused => node::PlainText::Refused,
    };
    let mode = match settings.mode {
        AccessMode::Disabled => node::Mode::Disabled,
        AccessMode::Optional => node::Mode::Optional,
        AccessMode::Required => node::Mode::Required,
    };
    Policy { tls: node::Tls { members, plain_text, member_names }, mode, ..Policy::default() }
}

fn convert_provider(provider: &OidcProvider) -> Oidc {
    let OidcProvider { issuer, audience, groups_claim, jwks, trusted_certificates } =
        provider.clone();
    let defaults = Oidc::new(issuer);
    let groups_claim = groups_claim.unwrap_or(defaults.groups_claim);
    Oidc { issuer: defaults.issuer, audience, groups_claim, jwks, trusted_certificates }
}

fn convert_grant(grant: &reckon_crds::Grant, namespace: &str) -> Result<Grant, String> {
    let mut to = grant.to.clone();
    if let Some(account) = to.service_account.as_mut().filter(|name| !name.contains('/')) {
        *account = format!("{namespace}/{account}");
    }
    let grant = json!({ "to": to, "can": grant.can, "on": grant.scopes });
    let grant: Grant = serde_json::from_value(grant).map_err(|error| error.to_string())?;
    grant.check().map_err(|error| error.to_string())?;
    Ok(grant)
}
