//! Writes the security objects of a store. Each object follows from those that are written before it: the keyring, the
//! authorities for clients, the passwords, the files of the nodes, the certificates of clients.

use std::collections::BTreeMap;
use std::net::IpAddr;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, ServiceAccount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{
    Api, ApiResource, DeleteParams, DynamicObject, GroupVersionKind, Patch, PatchParams,
};
use kube::{Client, ResourceExt};
use reckon_crds::{EventStore, pods};
use reckon_security::policy::Policy;
use reckon_security::{certificate, files};
use serde::Serialize;
use serde_json::{Value, json};
use tracing::{debug, info};

use super::limits::is_due;
use super::observe::{self, ANNOTATION_SETTINGS, Stored, annotation, read, read_secret};
use super::plan::{self, Answer, Plan};
use super::report::Report;
use super::settings::Stage;
use super::{Files, read_text, sidecars, users};
use crate::failpoint;
use crate::ownership::{Foreign, check_ownership, is_controlled, is_own};
use crate::requests::{self, Namespaced};
use crate::store::act::{Error, with_action_name};
use crate::store::context::Context;
use crate::store::observe::{Observation, bounded};
use crate::store::resources::{FIELD_MANAGER, Names, metadata};

/// The name of the action in errors.
const SECURE: &str = "Secure";

/// The annotation of a pod with the digest of the newest files. Its change makes the kubelet update the volume at once.
const ANNOTATION_DIGEST: &str = "reckon.dev/security-digest";

/// The Secret of each user. `None`: it does not exist yet.
type UserSecrets = BTreeMap<String, Option<Stored>>;

/// Brings the security objects of a store one step closer to its specification.
pub(crate) async fn apply(context: &Context, seen: &Observation) -> Result<Report, Error> {
    let (client, store) = (&context.client, &seen.store);
    let name = store.name_any();
    let (ca_name, files_name) = (pods::authority_name(&name), Names::security(&name));
    let admin_name = pods::admin_account(&name);
    let found = tokio::try_join!(
        read_secret(client, store, &files_name),
        read::<ConfigMap>(client, store, &ca_name),
        read::<ServiceAccount>(client, store, &admin_name),
    );
    let (mounted, published, admin) = with_action_name(SECURE, found)?;
    let authority = seen.security.authority.as_ref();
    let foreign_secret = [authority, mounted.as_ref()]
        .into_iter()
        .find_map(|secret| check_name::<Secret>(secret.map(|it| &it.metadata), store).err());
    let foreign_map =
        check_name::<ConfigMap>(published.as_ref().map(|it| &it.metadata), store).err();
    let mounted = mounted.filter(|it| is_own(&it.metadata, store));
    // An application's account with this name must not get all rights.
    let admin = admin.map(|it| it.metadata);
    let foreign_admin = check_name::<ServiceAccount>(admin.as_ref(), store).err();

    let current = mounted.as_ref().map_or_default(|it| it.files.clone());
    let observed =
        Box::pin(observe::observe(context, seen, current, foreign_admin.is_none())).await;
    let mut observed = with_action_name(SECURE, observed)?;
    let (user_secrets, taken_names) = Box::pin(read_user_secrets(client, store)).await?;
    let files_of = |(user, found): (&String, &Option<Stored>)| {
        (user.clone(), found.as_ref().map_or_default(|it| it.files.clone()))
    };
    observed.users = user_secrets.iter().map(files_of).collect();
    if let Some(foreign) = foreign_secret.as_ref().or(foreign_map.as_ref()) {
        if observed.is_plain(store) {
            return Ok(Report::of_taken_name(foreign, mounted.is_some()));
        }
        // Only clients need the `ConfigMap`, so running nodes still get their certificates and grants.
        if foreign_secret.is_some() || observed.stage != Stage::Formed {
            return Err(foreign.clone().into());
        }
    }
    let mut plan = plan::plan(store, &observed)?;
    if !context.leadership.holds() {
        return Err(Error::NotLeading);
    }

    let mut authorities = plan.keyring.to_files();
    authorities.extend(plan.public_authorities.to_files());
    write_secret(client, store, &ca_name, authority, &authorities).await?;
    let trusted = plan.trusted_by_clients.clone();
    let controlled = published.as_ref().filter(|it| is_controlled(&it.metadata, store));
    if let Some(foreign) = foreign_map {
        plan.problems.push(format!("{foreign}."));
    } else if controlled.and_then(|it| it.data.as_ref()?.get(files::AUTHORITIES)) != Some(&trusted)
    {
        let data = Some(BTreeMap::from([(files::AUTHORITIES.to_owned(), trusted)]));
        let map = ConfigMap { metadata: metadata(store, ca_name), data, ..ConfigMap::default() };
        apply_object(client, &map, published.and_then(|it| it.metadata.uid)).await?;
    }
    if let Some(foreign) = foreign_admin {
        plan.problems.push(format!("{foreign}."));
    } else if admin.as_ref().is_none_or(|it| !is_controlled(it, store)) {
        let account = ServiceAccount {
            metadata: metadata(store, admin_name),
            automount_service_account_token: Some(false),
            ..ServiceAccount::default()
        };
        apply_object(client, &account, admin.and_then(|it| it.uid)).await?;
    }
    plan.problems.extend(taken_names.iter().map(|foreign| format!("{foreign}.")));
    Box::pin(write_user_secrets(client, store, &user_secrets, &plan.users)).await?;
    write_secret(client, store, &files_name, mounted.as_ref(), &plan.files).await?;
    Box::pin(annotate(client, seen, &plan)).await;
    let sidecar_namespaces =
        Box::pin(sidecars::publish(client, store, &plan.trusted_by_clients)).await;
    Box::pin(write_client_secrets(client, store, &mut plan, observed.now)).await?;
    // The change may have removed an issuer, also one that has signed nothing.
    let is_changed = seen.observed.status.observed_generation != store.metadata.generation;
    if store.spec.tls.issuer_ref.is_some() || is_changed {
        let requested = Box::pin(request_certificate(client, store)).await;
        if let (Err(error), Some(_)) = (requested, &store.spec.tls.issuer_ref) {
            let problem =
                format!("spec.tls.issuerRef needs a Certificate of cert-manager: {error}.");
            plan.problems.insert(0, problem);
        }
    }
    Ok(Report::new(store, &observed, &plan).with_sidecars(sidecar_namespaces))
}

/// Replaces only the cluster's signing keys in the policy of a paused store. With outdated keys, the nodes would refuse
/// all new tokens of service accounts.
pub(crate) async fn refresh_signing_keys(
    context: &Context,
    store: &EventStore,
) -> Result<(), Error> {
    let (client, name) = (&context.client, Names::security(&store.name_any()));
    let mounted = with_action_name(SECURE, read_secret(client, store, &name).await)?;
    let Some(mounted) = mounted.filter(|it| is_controlled(&it.metadata, store)) else {
        return Ok(());
    };
    let policy = read_text(&mounted.files, files::ACCESS).and_then(|text| Policy::parse(text).ok());
    let Some(mut policy) = policy.filter(|it| it.service_accounts.is_some()) else { return Ok(()) };
    let current = context.issuer.read(client).await;
    if current.is_none() || current == policy.service_accounts {
        return Ok(());
    }
    if !context.leadership.holds() {
        return Err(Error::NotLeading);
    }
    policy.service_accounts = current;
    let mut wanted = mounted.files.clone();
    wanted.insert(files::ACCESS.to_owned(), policy.to_yaml().into_bytes());
    write_secret(client, store, &name, Some(&mounted), &wanted).await
}

/// Reports the first expiry among the certificates of a paused store that are due for renewal. Writes nothing.
pub(crate) async fn check_expiry(
    client: &Client,
    seen: &Observation,
) -> Result<Option<Report>, Error> {
    let (store, name) = (&seen.store, seen.store.name_any());
    let Some(status) = &seen.observed.status.security else { return Ok(None) };
    let mut sources = vec![(Names::security(&name), files::of_node(&format!("{name}-0")))];
    for holder in &status.client_certificates {
        sources.push((Names::client_certificate(&name, holder), plan::TLS_CERTIFICATE.to_owned()));
    }
    let now = seen.observed.now.as_second().unsigned_abs();
    let mut due = Vec::new();
    for (secret, file) in sources {
        let found = with_action_name(SECURE, read_secret(client, store, &secret).await)?;
        let found = found.and_then(|it| certificate::describe(it.files.get(&file)?).ok());
        if let Some(found) = found.filter(|it| is_due(it.validity, now)) {
            due.push((found.validity.not_after, secret));
        }
    }
    Ok(due.iter().min().map(|(expiry, secret)| Report::of_paused_renewal(secret, *expiry)))
}

fn check_name<K: Namespaced>(
    found: Option<&ObjectMeta>,
    store: &EventStore,
) -> Result<(), Foreign> {
    found.map_or(Ok(()), |found| check_ownership::<K>(found, store))
}

async fn apply_object<K: Namespaced + Serialize>(
    client: &Client,
    object: &K,
    seen_uid: Option<String>,
) -> Result<(), Error> {
    let namespace = object.namespace().unwrap_or_default();
    let applied = Box::pin(requests::apply(client, &namespace, object, seen_uid.as_ref())).await;
    with_action_name(SECURE, applied).map(drop)
}

/// Gives a Secret exactly these files, if it has not changed since it was read. An apply would keep keys of other field
/// managers, and they would change the digest.
async fn write_secret(
    client: &Client,
    store: &EventStore,
    name: &str,
    found: Option<&Stored>,
    wanted: &Files,
) -> Result<(), Error> {
    if found.is_some_and(|it| it.files == *wanted && is_controlled(&it.metadata, store)) {
        return Ok(());
    }
    let namespace = store.namespace().unwrap_or_default();
    info!(
        store = store.name_any(),
        namespace = store.namespace(),
        secret = name,
        "writing a Secret"
    );
    let secret = Secret {
        metadata: metadata(store, name.to_owned()),
        data: Some(wanted.clone().into_iter().map(|(key, it)| (key, ByteString(it))).collect()),
        type_: wanted.contains_key(plan::TLS_KEY).then(|| "kubernetes.io/tls".to_owned()),
        ..Secret::default()
    };
    let Some(found) = found else { return apply_object(client, &secret, None).await };
    let mut patch = json!(secret);
    patch["metadata"]["resourceVersion"] = json!(found.metadata.resource_version);
    for key in found.files.keys().filter(|key| !wanted.contains_key(*key)) {
        patch["data"][key.as_str()] = Value::Null;
    }
    let merged = Box::pin(requests::merge::<Secret>(client, &namespace, name, patch)).await;
    with_action_name(SECURE, merged)?;
    failpoint::reach("Apply", "Secret");
    Ok(())
}

/// Annotates pods with the digest and claims with the settings.
async fn annotate(client: &Client, seen: &Observation, plan: &Plan) {
    for (pod, answer) in &seen.security.pods {
        let is_running = seen.address(pod.name.as_deref().unwrap_or_default()).is_some();
        if is_running && *answer != Answer::Unsupported && !answer.has_loaded(&plan.digest) {
            set_annotation::<Pod>(client, pod, ANNOTATION_DIGEST, &plan.digest).await;
        }
    }
    let settings = json!(plan.settings).to_string();
    for claim in &seen.security.claims {
        set_annotation::<PersistentVolumeClaim>(client, claim, ANNOTATION_SETTINGS, &settings)
            .await;
    }
}

/// The next reconcile repeats a failed request.
async fn set_annotation<K: Namespaced>(
    client: &Client,
    object: &ObjectMeta,
    key: &str,
    text: &str,
) {
    if annotation(object, key) == Some(text) {
        return;
    }
    let namespace = object.namespace.as_deref().unwrap_or_default();
    let name = object.name.as_deref().unwrap_or_default();
    let patch = json!({ "metadata": { "uid": object.uid, "annotations": { key: text } } });
    if let Err(error) = Box::pin(requests::merge::<K>(client, namespace, name, patch)).await {
        debug!(%error, name, key, "an annotation could not be set");
    }
}

/// Writes the Secrets of the specified client certificates, and deletes those that only the status names.
async fn write_client_secrets(
    client: &Client,
    store: &EventStore,
    plan: &mut Plan,
    now: u64,
) -> Result<(), Error> {
    let wanted = &store.spec.tls.client_certificates;
    let status = store.status.as_ref().and_then(|status| status.security.as_ref());
    let mut holders = status.map_or_default(|status| status.client_certificates.clone());
    holders.retain(|holder| !wanted.contains(holder));
    holders.extend_from_slice(wanted);
    for holder in &holders {
        let name = Names::client_certificate(&store.name_any(), holder);
        if !wanted.contains(holder) {
            delete_secret(client, store, &name).await?;
            continue;
        }
        let found = with_action_name(SECURE, read_secret(client, store, &name).await)?;
        if let Err(foreign) = check_name::<Secret>(found.as_ref().map(|it| &it.metadata), store) {
            plan.problems.push(format!("{foreign}."));
            continue;
        }
        let current = found.as_ref().map_or_default(|it| it.files.clone());
        let next =
            plan::plan_client(&plan.keyring, &plan.trusted_by_clients, holder, &current, now)?;
        write_secret(client, store, &name, found.as_ref(), &next).await?;
    }
    Ok(())
}

/// The Secret of each user with a grant, and the names that other objects have taken. Their users get no password.
async fn read_user_secrets(
    client: &Client,
    store: &EventStore,
) -> Result<(UserSecrets, Vec<Foreign>), Error> {
    let (mut secrets, mut taken) = (UserSecrets::new(), Vec::new());
    for user in users::granted(store) {
        let found = with_action_name(
            SECURE,
            read_secret(client, store, &Names::user(&store.name_any(), user)).await,
        )?;
        match check_name::<Secret>(found.as_ref().map(|it| &it.metadata), store) {
            Ok(()) => drop(secrets.insert(user.to_owned(), found)),
            Err(foreign) => taken.push(foreign),
        }
    }
    Ok((secrets, taken))
}

/// Writes the Secrets of the users, and deletes those that only the status names.
async fn write_user_secrets(
    client: &Client,
    store: &EventStore,
    found: &UserSecrets,
    wanted: &users::Secrets,
) -> Result<(), Error> {
    let name = |user: &str| Names::user(&store.name_any(), user);
    for (user, files) in wanted {
        write_secret(client, store, &name(user), found[user].as_ref(), files).await?;
    }
    let status = store.status.as_ref().and_then(|status| status.security.as_ref());
    for user in status.map_or(&[][..], |status| &status.users) {
        if !wanted.contains_key(user) {
            delete_secret(client, store, &name(user)).await?;
        }
    }
    Ok(())
}

/// Deletes a Secret if the store controls it.
async fn delete_secret(client: &Client, store: &EventStore, name: &str) -> Result<(), Error> {
    let found = with_action_name(SECURE, read_secret(client, store, name).await)?;
    let Some(own) = found.filter(|it| is_controlled(&it.metadata, store)) else { return Ok(()) };
    let namespace = store.namespace().unwrap_or_default();
    let deleted = requests::delete::<Secret>(client, &namespace, name, own.metadata.uid.as_ref());
    with_action_name(SECURE, Box::pin(deleted).await).map(drop)
}

/// Applies the `Certificate` of cert-manager for `spec.tls.issuerRef`. Without this field, deletes it.
async fn request_certificate(client: &Client, store: &EventStore) -> Result<(), Error> {
    let kind =
        ApiResource::from_gvk(&GroupVersionKind::gvk("cert-manager.io", "v1", "Certificate"));
    let namespace = store.namespace().unwrap_or_default();
    let all: Api<DynamicObject> = Api::namespaced_with(client.clone(), &namespace, &kind);
    let name = Names::public_certificate(&store.name_any());
    let found = with_action_name(SECURE, bounded(all.get_opt(&name)).await)?;
    let controlled = found.as_ref().filter(|it| is_controlled(&it.metadata, store));
    let Some(issuer) = &store.spec.tls.issuer_ref else {
        if controlled.is_some() {
            let deleted = bounded(all.delete(&name, &DeleteParams::background())).await;
            return with_action_name(SECURE, deleted).map(drop);
        }
        return Ok(());
    };
    if found.as_ref().is_some_and(|it| !is_own(&it.metadata, store)) {
        return Err(Foreign { kind: kind.kind, name, owner: None }.into());
    }
    let asked = &store.spec.tls.names;
    let hosts = if asked.is_empty() { plan::service_names(store) } else { asked.clone() };
    let (addresses, hosts): (Vec<String>, Vec<String>) =
        hosts.into_iter().partition(|host| host.parse::<IpAddr>().is_ok());
    let mut spec = json!({
        "secretName": name,
        "issuerRef": {
            "name": issuer.name,
            "kind": issuer.kind.as_deref().unwrap_or("Issuer"),
            "group": issuer.group.as_deref().unwrap_or("cert-manager.io"),
        },
    });
    for (field, list) in [("dnsNames", hosts), ("ipAddresses", addresses)] {
        if !list.is_empty() {
            spec[field] = json!(list);
        }
    }
    // Users and policies can add other fields, such as `renewBefore`.
    let own = ["secretName", "issuerRef", "dnsNames", "ipAddresses"];
    if controlled.is_some_and(|it| own.iter().all(|field| it.data["spec"][field] == spec[field])) {
        return Ok(());
    }
    let patch = Patch::Apply(json!({
        "apiVersion": kind.api_version, "kind": kind.kind,
        "metadata": metadata(store, name.clone()), "spec": spec,
    }));
    let params = PatchParams::apply(FIELD_MANAGER).force();
    with_action_name(SECURE, bounded(all.patch(&name, &params, &patch)).await).map(drop)
}
