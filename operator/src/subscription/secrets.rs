//! Reads the Secrets and `ConfigMap`s of a sink: its pods wait for them, and restart when they change.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Client, ResourceExt};
use reckon_crds::{EventStore, Subscription, SubscriptionSpec};
use ring::hmac;

use super::controller::Context;
use crate::requests::{Error, api, bounded};
use crate::store::resources::credentials::secret_digest;
use crate::store::resources::monitoring;

/// Number of digest bytes that are kept.
const DIGEST_BYTES: usize = 16;

#[derive(Debug, Default)]
pub struct Secrets {
    pub digest: String,
    pub missing: Vec<String>,
}

impl Secrets {
    /// Adds the Secret in `spec.monitoring.otlp.credentials` of the store to the digest. Pods also start without it.
    pub(crate) async fn add_credentials_of_collector(
        &mut self,
        client: &Client,
        store: &EventStore,
    ) -> Result<(), Error> {
        let Some(name) = monitoring::otlp(store).and_then(|it| it.credentials.as_ref()) else {
            return Ok(());
        };
        let all = api::<Secret>(client, &store.namespace().unwrap_or_default());
        self.digest.extend(bounded(all.get_opt(name)).await?.as_ref().map(secret_digest));
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Secret,
    ConfigMap,
}

struct Object {
    uid: Option<String>,
    values: BTreeMap<String, ByteString>,
}

/// Reads only the objects that the sink specifies. The digest is keyed with their UIDs. Only accounts that may read the
/// objects know these, so the digest reveals nothing to others.
pub(crate) async fn read_secrets(
    context: &Context,
    subscription: &Subscription,
    is_deployed: bool,
) -> Result<Secrets, Error> {
    let needed = needed_keys(&subscription.spec);
    if needed.is_empty() || subscription.metadata.deletion_timestamp.is_some() {
        return Ok(Secrets::default());
    }
    let namespace = subscription.namespace().unwrap_or_default();
    let (mut objects, mut missing) = (BTreeMap::new(), Vec::new());
    let mut digest = ring::digest::Context::new(&ring::digest::SHA256);
    let setup = subscription.spec.postgres.as_ref().and_then(|it| it.setup_from.as_ref());
    for (kind, name, key) in needed {
        let object = match objects.entry((kind, name)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                new.insert(Box::pin(read(&context.operator.client, &namespace, kind, name)).await?)
            }
        };
        match object {
            Some(Object { uid, values }) if let Some(value) = values.get(key) => {
                let keyed = hmac::Key::new(
                    hmac::HMAC_SHA256,
                    uid.as_deref().unwrap_or_default().as_bytes(),
                );
                digest.update(hmac::sign(&keyed, &value.0).as_ref());
            }
            // The setup may have run. If not, the sink reports its absence.
            _ if is_deployed
                && kind == Kind::ConfigMap
                && setup.is_some_and(|it| (&it.name, &it.key) == (name, key)) => {}
            Some(_) => missing.push(format!("key {key} of {kind:?} {name}")),
            None => missing.push(format!("{kind:?} {name}")),
        }
    }
    missing.dedup();
    let digest = digest.finish();
    let digest = digest
        .as_ref()
        .iter()
        .take(DIGEST_BYTES)
        .fold(String::new(), |text, byte| text + &format!("{byte:02x}"));
    Ok(Secrets { digest, missing })
}

/// Each with the kind and the name of its object.
fn needed_keys(spec: &SubscriptionSpec) -> Vec<(Kind, &String, &String)> {
    let headers =
        spec.sink.iter().flat_map(|sink| &sink.headers_from).map(|header| &header.secret_key_ref);
    let secrets = headers.chain(spec.postgres.iter().map(|postgres| &postgres.url_from));
    let mut keys: Vec<_> = secrets.map(|it| (Kind::Secret, &it.name, &it.key)).collect();
    if let Some(postgres) = &spec.postgres {
        keys.extend(postgres.setup_from.iter().map(|it| (Kind::ConfigMap, &it.name, &it.key)));
        if let Some(trusted) = &postgres.trusted_certificates {
            keys.extend(trusted.secret.iter().map(|name| (Kind::Secret, name, &trusted.key)));
            keys.extend(
                trusted.config_map.iter().map(|name| (Kind::ConfigMap, name, &trusted.key)),
            );
        }
    }
    keys
}

async fn read(
    client: &Client,
    namespace: &str,
    kind: Kind,
    name: &str,
) -> Result<Option<Object>, Error> {
    if kind == Kind::Secret {
        let found = bounded(api::<Secret>(client, namespace).get_opt(name)).await?;
        return Ok(
            found.map(|it| Object { uid: it.metadata.uid, values: it.data.unwrap_or_default() })
        );
    }
    Ok(bounded(api::<ConfigMap>(client, namespace).get_opt(name)).await?.map(|found| {
        let mut values = found.binary_data.unwrap_or_default();
        values.extend(
            found.data.into_iter().flatten().map(|(key, text)| (key, ByteString(text.into()))),
        );
        Object { uid: found.metadata.uid, values }
    }))
}
