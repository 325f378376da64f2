//! Checks whether the API server has all fields of the operator's resources. It lacks some if the chart `reckon-crds`
//! is older.

use std::time::Duration;

use kube::api::{Api, ListParams};
use kube::{Client, CustomResourceExt};
use reckon_crds::{EventStore, GROUP, Subscription, VERSION};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use crate::http::Readiness;
use crate::reconcile::api;
use crate::requests::{Error, bounded};

/// How often the operator checks that the API server serves its resource definitions.
const SERVED_PERIOD: Duration = Duration::from_secs(10);

/// The same period while a definition or a field is missing.
const MISSING_PERIOD: Duration = Duration::from_secs(2);

/// How often the operator looks up the fields again while none is missing.
const FIELDS_PERIOD: Duration = Duration::from_mins(1);

/// How long the first lookup of the fields may fail before the operator leads without it.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Checks periodically that the API server serves the operator's resource definitions with all fields, and that the
/// operator may read them. `has_all_fields` follows the lookup of the fields alone: a namespace that cannot be read must
/// not stop the work in the others.
pub(crate) async fn watch_definitions(
    client: &Client,
    namespace: Option<&String>,
    readiness: &Readiness,
    has_all_fields: &watch::Sender<bool>,
) {
    let namespace = namespace.map(String::as_str);
    let stores: Api<EventStore> = api(client, namespace);
    let subscriptions: Api<Subscription> = api(client, namespace);
    let one = ListParams::default().limit(1);
    let (mut served, mut complete, mut looked_up) = (true, false, false);
    let begun = Instant::now();
    let mut next_check = begun;
    loop {
        if !complete || Instant::now() >= next_check {
            match check_fields(client, readiness).await {
                Some(found) => (complete, looked_up) = (found, true),
                None => complete |= !looked_up && begun.elapsed() >= LOOKUP_TIMEOUT,
            }
            next_check = Instant::now() + FIELDS_PERIOD;
            has_all_fields.send_if_modified(|known| std::mem::replace(known, complete) != complete);
        }
        let listed = tokio::try_join!(
            bounded(stores.list_metadata(&one)),
            bounded(subscriptions.list_metadata(&one)),
        );
        match listed {
            Ok(_) => {
                served = true;
                readiness.set_served(true);
            }
            Err(error) => {
                if std::mem::take(&mut served) {
                    warn!(
                        %error,
                        "EventStores and Subscriptions cannot be listed: check that the chart \
                         reckon-crds is installed in the operator's version"
                    );
                }
                readiness.set_served(false);
            }
        }
        let period = if served && complete { SERVED_PERIOD } else { MISSING_PERIOD };
        tokio::time::sleep(period).await;
    }
}

/// Whether the API server has all fields of the operator's resources. `None` if it does not answer. The result is false
/// without any definition, and true if the lookup is forbidden: otherwise the operator could never lead.
async fn check_fields(client: &Client, readiness: &Readiness) -> Option<bool> {
    let missing = match missing_field(client).await {
        Ok(missing) => missing,
        Err(error) => {
            debug!(%error, "the fields of the definitions cannot be looked up");
            return (!is_temporary(&error)).then_some(!error.is_unserved());
        }
    };
    if readiness.set_missing_field(missing.clone()) {
        if let Some(field) = &missing {
            warn!(
                field,
                "the API server lacks a field that this version needs, so this replica does not \
                 lead: upgrade the chart reckon-crds"
            );
        } else {
            info!("the API server has all fields that this version needs");
        }
    }
    Some(missing.is_none())
}

/// Whether the API server may answer the same request later.
fn is_temporary(error: &Error) -> bool {
    match error {
        Error::Timeout
        | Error::Kubernetes(kube::Error::Service(_) | kube::Error::HyperError(_)) => true,
        Error::Kubernetes(kube::Error::Api(status)) => status.code == 429 || status.code >= 500,
        Error::Kubernetes(_) => false,
    }
}

/// The first field that the API server lacks, if any. Every account may read the `OpenAPI` document with this
/// information.
async fn missing_field(client: &Client) -> Result<Option<String>, Error> {
    let request = http::Request::get(format!("/openapi/v3/apis/{GROUP}/{VERSION}"));
    let request = request.body(Vec::new()).expect("the path is a valid URI");
    let served: Value = bounded(client.request(request)).await?;
    Ok(missing::<EventStore>(&served).or_else(|| missing::<Subscription>(&served)))
}

fn missing<K: CustomResourceExt>(served: &Value) -> Option<String> {
    let ours = serde_json::to_value(K::crd()).expect("a definition is JSON");
    let ours = &ours["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    let kind = &K::api_resource().kind;
    let schemas = served["components"]["schemas"].as_object()?;
    // A new definition appears in the document after a short delay.
    let (_, served) = schemas.iter().find(|(name, _)| name.rsplit('.').next() == Some(kind))?;
    ["spec", "status"].into_iter().find_map(|part| {
        let path = format!("{kind}.{part}");
        missing_in(&path, &ours["properties"][part], &served["properties"][part])
    })
}

/// The first field of our schema that the served schema lacks.
fn missing_in(path: &str, ours: &Value, served: &Value) -> Option<String> {
    let fields = ours["properties"].as_object().into_iter().flatten();
    let missing = fields.into_iter().find_map(|(name, schema)| {
        let path = format!("{path}.{name}");
        match served["properties"].get(name) {
            Some(served) => missing_in(&path, schema, served),
            None => Some(path),
        }
    });
    missing.or_else(|| {
        let parts = ["items", "additionalProperties"].into_iter();
        let mut nested = parts.filter_map(|part| Some((part, ours.get(part)?)));
        nested.find_map(|(part, schema)| missing_in(path, schema, &served[part]))
    })
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::{Arc, Mutex};

    use http::StatusCode;
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    /// The `OpenAPI` document with a changed definition of stores.
    fn served(change: impl FnOnce(&mut Value)) -> Value {
        let mut definition = serde_json::to_value(EventStore::crd()).unwrap();
        let mut schema = definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"].take();
        change(&mut schema["properties"]);
        json!({ "components": { "schemas": { "dev.reckon.v1alpha1.EventStore": schema } } })
    }

    #[test]
    fn first_unknown_field_is_named() {
        assert_eq!(missing::<EventStore>(&served(|_| {})), None);
        assert_eq!(missing::<Subscription>(&served(|_| {})), None);
        let older = served(|properties| {
            let members = &mut properties["status"]["properties"]["members"]["items"];
            members["properties"].as_object_mut().unwrap().remove("volumeID").unwrap();
        });
        let missing = missing::<EventStore>(&older);
        assert_eq!(missing.as_deref(), Some("EventStore.status.members.volumeID"));
    }

    /// A client of an API server without objects, with this `OpenAPI` document.
    fn client(document: &Arc<Mutex<Value>>) -> Client {
        let document = Arc::clone(document);
        let service = tower::service_fn(move |request: http::Request<Body>| {
            let answer = if request.uri().path().starts_with("/openapi/") {
                document.lock().expect("no test panics with the lock").clone()
            } else {
                json!({ "kind": "List", "apiVersion": "v1", "metadata": {}, "items": [] })
            };
            let body = serde_json::to_vec(&answer).expect("answers are JSON");
            let mut response = http::Response::new(Body::from(body));
            if answer.is_null() {
                *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
            }
            std::future::ready(Ok::<_, Infallible>(response))
        });
        Client::new(service, "default")
    }

    #[tokio::test(start_paused = true)]
    async fn operator_is_ineligible_while_a_field_is_missing() {
        let older = served(|properties| {
            let status = properties["status"]["properties"].as_object_mut().unwrap();
            status.remove("featureLevel").unwrap();
        });
        let document = Arc::new(Mutex::new(older));
        let (client, readiness) = (client(&document), Readiness::default());
        // The first listing may end only after the first lookup of the fields.
        readiness.set_served(true);
        let (has_all_fields, mut eligible) = watch::channel(true);
        let watching = watch_definitions(&client, None, &readiness, &has_all_fields);
        let checking = async {
            eligible.wait_for(|eligible| !eligible).await.unwrap();
            let (status, why) = readiness.response();
            assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
            assert!(why.contains("EventStore.status.featureLevel is missing"), "{why}");

            // A failed lookup does not change what is known.
            *document.lock().unwrap() = Value::Null;
            tokio::time::sleep(2 * LOOKUP_TIMEOUT).await;
            assert!(!*eligible.borrow());

            *document.lock().unwrap() = served(|_| {});
            eligible.wait_for(|eligible| *eligible).await.unwrap();
            assert_eq!(readiness.response().0, StatusCode::OK);
        };
        tokio::select! {
            () = watching => unreachable!("the checks never end"),
            () = checking => {}
        }
    }
}
