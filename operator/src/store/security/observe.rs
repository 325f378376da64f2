//! Reads the objects on which the security files of a store depend.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, ServiceAccount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::ListParams;
use kube::{Client, ResourceExt};
use reckon_api::v1;
use reckon_crds::{EventStore, MemberTls, Subscription, TrustedCertificates, pods};
use reckon_security::{certificate, files};

use super::Files;
use super::keyring::Keyring;
use super::plan::{Answer, Observed, Supplied, TLS_CERTIFICATE, TLS_KEY};
use super::policy::Callers;
use super::public::{PublicAuthorities, find_authority};
use super::report::Report;
use super::settings::{Settings, Stage};
use super::users::Secrets;
use crate::nodes::{Address, Credentials};
use crate::ownership;
use crate::requests::{Namespaced, api};
use crate::store::context::Context;
use crate::store::observe::{Error, Observation, bounded};
use crate::store::plan::{FEATURE_LEVEL_OF_DATA, FEATURE_LEVEL_OF_KURRENTDB, has_nodes_below};
use crate::store::resources::{FIELD_MANAGER, LABEL_MANAGED_BY, Names};
use crate::subscription::{definition, sink};

/// The annotation of a volume claim with the [`Settings`] of its store. It outlives the store.
pub const ANNOTATION_SETTINGS: &str = "reckon.dev/security";

/// A Secret that exists.
pub struct Stored {
    pub metadata: ObjectMeta,
    pub files: Files,
}

impl std::fmt::Debug for Stored {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Stored").field("name", &self.metadata.name).finish_non_exhaustive()
    }
}

/// The part of a store's observation that concerns its security.
#[derive(Debug)]
pub struct Seen {
    pub(super) authority: Option<Stored>,
    pub(super) pods: Vec<(ObjectMeta, Answer)>,
    pub(super) claims: Vec<ObjectMeta>,
    /// The state after this reconcile has applied the files.
    pub report: Option<Report>,
}

impl Seen {
    /// `answers` are those of the nodes at `addresses`.
    pub fn new(
        authority: Option<Stored>,
        pods: &[Pod],
        claims: &[PersistentVolumeClaim],
        addresses: &[Address],
        answers: &[Option<v1::StatusResponse>],
    ) -> Self {
        let find_answer = |pod: &Pod| {
            let position = addresses.iter().position(|address| address.pod == pod.name_any());
            match position.and_then(|position| answers[position].as_ref()) {
                Some(status) => status.security.clone().map_or(Answer::Unsupported, Answer::Loaded),
                None => Answer::Missing,
            }
        };
        Self {
            authority,
            pods: pods.iter().map(|pod| (pod.metadata.clone(), find_answer(pod))).collect(),
            claims: claims.iter().map(|claim| claim.metadata.clone()).collect(),
            report: None,
        }
    }

    /// Adds the read replicas that answer. The others delay no change: they load the newest files at their start.
    #[must_use]
    pub fn with_read_replicas(
        mut self,
        pods: &[Pod],
        addresses: &[Address],
        answers: &[Option<v1::StatusResponse>],
    ) -> Self {
        let replicas = Self::new(None, pods, &[], addresses, answers).pods;
        self.pods.extend(replicas.into_iter().filter(|(_, answer)| *answer != Answer::Missing));
        self
    }

    /// Whether pods must start without security files.
    pub fn lacks_files(&self) -> bool {
        self.report.as_ref().is_some_and(Report::lacks_files)
    }
}

/// Reads the Secret with the authority of a store.
pub(crate) async fn read_authority(
    client: &Client,
    store: &EventStore,
) -> Result<Option<Stored>, Error> {
    read_secret(client, store, &pods::authority_name(&store.name_any())).await
}

/// The operator's credentials for the nodes of a store; `None` if the store has no authority.
pub fn credentials(store: &EventStore, authority: Option<&Stored>) -> Option<Arc<Credentials>> {
    let authority = authority.filter(|found| ownership::is_own(&found.metadata, store))?;
    let keyring = Keyring::read(&authority.files)?;
    let formed = store.status.as_ref().filter(|status| status.cluster_id.is_some());
    let security = formed.and_then(|status| status.security.as_ref());
    Some(Arc::new(Credentials {
        signer: keyring.issuer_for_operator().clone(),
        trusted: keyring.trusted(),
        domain: pods::domain(&store.name_any(), &store.namespace().unwrap_or_default()),
        allows_plain: security.is_none_or(|security| security.members == MemberTls::Accept),
    }))
}

/// Reads an object in the namespace of a store.
pub async fn read<K: Namespaced>(
    client: &Client,
    store: &EventStore,
    name: &str,
) -> Result<Option<K>, Error> {
    let all = api::<K>(client, &store.namespace().unwrap_or_default());
    Box::pin(bounded(all.get_opt(name))).await
}

/// Reads a Secret in the namespace of a store.
pub(crate) async fn read_secret(
    client: &Client,
    store: &EventStore,
    name: &str,
) -> Result<Option<Stored>, Error> {
    let Some(secret) = read::<Secret>(client, store, name).await? else { return Ok(None) };
    let files = secret.data.into_iter().flatten().map(|(key, value)| (key, value.0)).collect();
    Ok(Some(Stored { metadata: secret.metadata, files }))
}

/// The value of an annotation.
pub fn annotation<'a>(object: &'a ObjectMeta, name: &str) -> Option<&'a str> {
    object.annotations.as_ref()?.get(name).map(String::as_str)
}

/// Completes the input of the plan. `has_admin`: the name of the admin account belongs to the store.
pub(crate) async fn observe(
    context: &Context,
    seen: &Observation,
    files: Files,
    has_admin: bool,
) -> Result<Observed, Error> {
    let (client, store, observed) = (&context.client, &seen.store, &seen.observed);
    let issuer = context.issuer.read(client).await;
    let (supplied, supplied_authority) = read_supplied(client, store).await?;
    let sinks = Box::pin(list_sinks(context, store)).await?;
    let replicas = observed.set.as_ref().map_or(observed.desired.replicas, |set| set.replicas);
    let mut answers: BTreeMap<String, Answer> = (0..replicas)
        .map(|ordinal| (format!("{}-{ordinal}", store.name_any()), Answer::Missing))
        .collect();
    for (pod, answer) in &seen.security.pods {
        answers.insert(pod.name.clone().unwrap_or_default(), answer.clone());
    }
    let stage = if observed.status.cluster_id.is_some() {
        Stage::Formed
    } else if observed.set.is_some() || !observed.pods.is_empty() {
        Stage::Forming
    } else if observed.claims.iter().all(|claim| claim.deleting) {
        // The last claims of a deleted plain store must not open a new store of its name.
        Stage::New
    } else {
        Stage::Volumes
    };
    let on_claims = seen.security.claims.iter().find_map(|claim| {
        serde_json::from_str::<Settings>(annotation(claim, ANNOTATION_SETTINGS)?).ok()
    });
    Ok(Observed {
        now: observed.now.as_second().unsigned_abs(),
        stage,
        feature_level: observed.feature_level().unwrap_or(0),
        secure_new_stores: context.secure_new_stores,
        keyring: seen.security.authority.as_ref().and_then(|found| Keyring::read(&found.files)),
        files,
        on_claims: on_claims.filter(|_| stage != Stage::New),
        pods: answers.into_iter().collect(),
        supplied,
        supplied_authority,
        public_authorities: seen
            .security
            .authority
            .as_ref()
            .map_or_default(|found| PublicAuthorities::read(&found.files)),
        callers: Callers {
            issuer,
            has_admin,
            has_old_nodes: has_nodes_below(observed, FEATURE_LEVEL_OF_DATA),
            lacks_users: has_nodes_below(observed, FEATURE_LEVEL_OF_KURRENTDB),
            sinks,
        },
        users: Secrets::new(),
    })
}

/// The subscriptions with a sink that own their account. A subscription creates it only after it is registered, so a
/// resource that conflicts with another subscription gets no grant for that one.
async fn list_sinks(
    context: &Context,
    store: &EventStore,
) -> Result<BTreeMap<String, String>, Error> {
    let (name, namespace) = (store.name_any(), store.namespace().unwrap_or_default());
    let client = &context.client;
    let has_sink = |it: &Subscription| it.spec.has_sink() && it.spec.store_ref.name == name;
    let listed = context.subscriptions.find(client, &namespace, has_sink).await?;
    let unreadable = context.subscriptions.find_unreadable(client, &namespace, &name).await?;
    if listed.is_empty() && unreadable.is_empty() {
        return Ok(BTreeMap::new());
    }
    let managed = ListParams::default().labels(&format!("{LABEL_MANAGED_BY}={FIELD_MANAGER}"));
    let accounts = bounded(api::<ServiceAccount>(client, &namespace).list(&managed)).await?;
    let accounts: BTreeMap<_, _> =
        accounts.iter().map(|it| (it.name_any(), &it.metadata)).collect();
    let readable = listed.iter().map(|it| (&it.metadata, definition::name(it)));
    let all = readable.chain(unreadable.iter().map(|it| (&it.metadata, it.subscription())));
    let own = all.filter_map(|(metadata, subscription)| {
        let resource = metadata.name.clone()?;
        let account = accounts.get(&sink::name(&resource))?;
        sink::is_own(account, metadata).then_some((resource, subscription))
    });
    Ok(own.collect())
}

/// The files from other objects, and the authority of the user's certificate.
async fn read_supplied(
    client: &Client,
    store: &EventStore,
) -> Result<(Vec<Supplied>, Option<String>), Error> {
    let tls = &store.spec.tls;
    let (mut supplied, mut authority) = (Vec::new(), None);
    let source = match (&tls.secret_name, &tls.issuer_ref) {
        (Some(name), _) => Some(("secretName", name.clone())),
        (None, Some(_)) => Some(("issuerRef", Names::public_certificate(&store.name_any()))),
        (None, None) => None,
    };
    if let Some((field, name)) = source {
        let found =
            if is_object_name(&name) { read_secret(client, store, &name).await? } else { None };
        let content = check_public(found.as_ref())
            .map_err(|problem| format!("spec.tls.{field}: Secret {name} {problem}."));
        supplied.push((files::PUBLIC, content));
        authority = found.and_then(|secret| find_authority(&secret.files));
    }
    if let Some(trusted) = &tls.trusted_client_certificates {
        let name = trusted.secret.as_deref().or(trusted.config_map.as_deref()).unwrap_or_default();
        let found = read_trusted(client, store, trusted, name).await?;
        let content = found.filter(|pem| certificate::read_all(pem).is_ok()).ok_or_else(|| {
            format!(
                "spec.tls.trustedClientCertificates: key {} of {name} is missing or has no valid \
                 PEM certificates.",
                trusted.key
            )
        });
        supplied.push((files::CLIENT_AUTHORITIES, content));
    }
    Ok((supplied, authority))
}

/// The key and the chain in a user's Secret, or what is wrong with the Secret.
fn check_public(secret: Option<&Stored>) -> Result<Vec<u8>, String> {
    let Some(secret) = secret else { return Err("does not exist".to_owned()) };
    let manager = secret.metadata.labels.as_ref().and_then(|labels| labels.get(LABEL_MANAGED_BY));
    if manager.is_some_and(|manager| manager == FIELD_MANAGER) {
        return Err("belongs to the operator".to_owned());
    }
    let mut pem = Vec::new();
    for key in [TLS_KEY, TLS_CERTIFICATE] {
        pem.extend_from_slice(secret.files.get(key).ok_or_else(|| format!("has no key {key}"))?);
        pem.push(b'\n');
    }
    certificate::check_key(&pem).map_err(|error| format!("cannot be used: {error}"))?;
    Ok(pem)
}

async fn read_trusted(
    client: &Client,
    store: &EventStore,
    trusted: &TrustedCertificates,
    name: &str,
) -> Result<Option<Vec<u8>>, Error> {
    if !is_object_name(name) {
        return Ok(None);
    }
    if trusted.secret.is_some() {
        let found = read_secret(client, store, name).await?;
        return Ok(found.and_then(|mut found| found.files.remove(&trusted.key)));
    }
    let found = read::<ConfigMap>(client, store, name).await?;
    Ok(found.and_then(|found| found.data?.remove(&trusted.key)).map(String::into_bytes))
}

/// Names from the specification become part of a request's path.
pub(super) fn is_object_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte))
}
