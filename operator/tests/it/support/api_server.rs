//! A simulated API server in memory. It has resource versions, preconditions and finalizers, and a `StatefulSet`
//! controller that creates pods and claims. Volumes get their requested size immediately. It supports only the
//! operator's requests.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard};

use http::{Method, Request, Response, StatusCode};
use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};

use crate::fields::merge;

/// The objects, shared by all clients.
#[derive(Clone, Default)]
pub struct ApiServer {
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    objects: BTreeMap<String, Value>,
    serial: u64,
    writes: u64,
    withholds_volumes: bool,
    withheld_class: Option<String>,
    forbidden_paths: Vec<String>,
    /// The body of the last apply of each object.
    applied: BTreeMap<String, Value>,
    /// The code and the message with which dry runs fail.
    dry_run_refusal: Option<(StatusCode, String)>,
}

impl ApiServer {
    /// A client that is connected to this server.
    pub fn client(&self) -> Client {
        let server = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let server = server.clone();
            async move {
                let (parts, body) = request.into_parts();
                let body = body.collect_bytes().await.expect("a body in memory");
                let body = serde_json::from_slice(&body).unwrap_or(Value::Null);
                let path = parts.uri.path().to_owned();
                let query = parts.uri.query().unwrap_or_default().to_owned();
                let (status, answer) = server.lock().answer(&parts.method, &path, &query, body);
                let answer = serde_json::to_vec(&answer).expect("answers are JSON");
                let mut response = Response::new(Body::from(answer));
                *response.status_mut() = status;
                Ok::<_, Infallible>(response)
            }
        });
        Client::new(service, "default")
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no test panics with the lock")
    }

    /// Creates or replaces an object, as a user would.
    pub fn create(&self, path: &str, object: Value) {
        self.lock().store(path, object);
    }

    /// Changes an object, as a user or another controller would.
    pub fn change(&self, path: &str, change: impl FnOnce(&mut Value)) {
        let mut state = self.lock();
        let mut object = state.objects.get(path).expect("an object to change").clone();
        change(&mut object);
        state.store(path, object);
    }

    pub fn get(&self, path: &str) -> Option<Value> {
        self.lock().objects.get(path).cloned()
    }

    /// The paths of all objects.
    pub fn paths(&self) -> Vec<String> {
        self.lock().objects.keys().cloned().collect()
    }

    /// The objects of a collection.
    pub fn list(&self, collection: &str) -> Vec<Value> {
        self.lock().list(collection, "")
    }

    /// The number of writes so far.
    pub fn writes(&self) -> u64 {
        self.lock().writes
    }

    /// Whether new claims and their pods stay pending.
    pub fn withhold_volumes(&self, withholds: bool) {
        self.lock().withholds_volumes = withholds;
    }

    /// The claims of this class and their pods stay pending.
    pub fn withhold_volumes_of_class(&self, class: &str) {
        self.lock().withheld_class = Some(class.to_owned());
    }

    fn is_withheld(&self, claim: &Value) -> bool {
        let state = self.lock();
        state.withholds_volumes
            || state
                .withheld_class
                .as_ref()
                .is_some_and(|it| claim["spec"]["storageClassName"] == **it)
    }

    /// Makes all pods of the `Deployment`s available.
    pub fn roll_out_deployments(&self, namespace: &str) {
        let collection = format!("/apis/apps/v1/namespaces/{namespace}/deployments");
        for mut deployment in self.list(&collection) {
            let replicas = deployment["spec"]["replicas"].clone();
            deployment["status"] = json!({
                "observedGeneration": deployment["metadata"]["generation"],
                "replicas": replicas,
                "updatedReplicas": replicas,
                "availableReplicas": replicas,
            });
            let name = deployment["metadata"]["name"].as_str().expect("a name");
            self.create(&format!("{collection}/{name}"), deployment.clone());
        }
    }

    /// Refuses all requests for this path, as RBAC would.
    pub fn forbid(&self, path: &str) {
        self.lock().forbidden_paths.push(path.to_owned());
    }

    /// Sets how dry runs fail.
    pub fn refuse_dry_runs(&self, refusal: Option<(StatusCode, &str)>) {
        self.lock().dry_run_refusal = refusal.map(|(code, message)| (code, message.to_owned()));
    }

    /// Deletes an object, as a user would.
    pub fn delete(&self, path: &str) {
        self.lock().delete(path, &Value::Null);
    }

    /// Simulates the controllers of a cluster: creates pods and claims for `StatefulSet`s, and deletes pods without
    /// one. `ready` says whether a pod is ready.
    pub fn run_controllers(&self, namespace: &str, ready: impl Fn(&str) -> bool) {
        let core = format!("/api/v1/namespaces/{namespace}");
        let sets = self.list(&format!("/apis/apps/v1/namespaces/{namespace}/statefulsets"));
        let mut wanted = Vec::new();
        for set in &sets {
            let name = set["metadata"]["name"].as_str().expect("a name");
            for ordinal in 0..set["spec"]["replicas"].as_i64().expect("replicas") {
                let pod = format!("{name}-{ordinal}");
                self.ensure_pod(&core, set, &pod, ordinal, &ready);
                wanted.push(pod);
            }
            let revision = revision(set);
            let generation = set["metadata"]["generation"].clone();
            let path = format!("/apis/apps/v1/namespaces/{namespace}/statefulsets/{name}");
            let status = json!({ "observedGeneration": generation, "updateRevision": revision });
            if set.get("status") != Some(&status) {
                self.change(&path, |set| set["status"] = status);
            }
        }
        for pod in self.list(&format!("{core}/pods")) {
            let name = pod["metadata"]["name"].as_str().expect("a name");
            // A `StatefulSet` also adopts the pods beyond its number.
            let has_set = |set: &Value| {
                name.rsplit_once('-').is_some_and(|(of, _)| set["metadata"]["name"] == of)
            };
            let orphan = pod["metadata"]["ownerReferences"].is_null() && !sets.iter().any(has_set);
            if !orphan && !wanted.iter().any(|wanted| wanted == name) {
                self.delete(&format!("{core}/pods/{name}"));
            }
        }
        let claims = format!("{core}/persistentvolumeclaims");
        for claim in self.list(&claims) {
            let name = claim["metadata"]["name"].as_str().expect("a name");
            let capacity = claim["spec"]["resources"]["requests"].clone();
            if claim["status"]["capacity"] != capacity {
                let status = if self.is_withheld(&claim) {
                    json!({ "phase": "Pending" })
                } else {
                    json!({ "phase": "Bound", "capacity": capacity })
                };
                self.change(&format!("{claims}/{name}"), |claim| claim["status"] = status);
            }
        }
    }

    fn ensure_pod(
        &self,
        core: &str,
        set: &Value,
        name: &str,
        ordinal: i64,
        ready: impl Fn(&str) -> bool,
    ) {
        let template = &set["spec"]["volumeClaimTemplates"][0];
        let prefix = template["metadata"]["name"].as_str().expect("a claim template");
        let claim = format!("{core}/persistentvolumeclaims/{prefix}-{name}");
        let path = format!("{core}/pods/{name}");
        let owner = json!([{ "kind": "StatefulSet", "uid": set["metadata"]["uid"] }]);
        match self.get(&path) {
            // A claim is created together with its pod, and never for an existing pod.
            None => {
                if self.get(&claim).is_none() {
                    let mut object = template.clone();
                    object["metadata"]["name"] = json!(format!("{prefix}-{name}"));
                    self.create(&claim, object);
                }
                let mut metadata = set["spec"]["template"]["metadata"].clone();
                metadata["name"] = json!(name);
                metadata["labels"]["controller-revision-hash"] = json!(revision(set));
                metadata["ownerReferences"] = owner;
                let spec = &set["spec"]["template"]["spec"];
                self.create(&path, json!({ "metadata": metadata, "spec": spec }));
            }
            Some(pod) if pod["metadata"]["ownerReferences"].is_null() => {
                self.change(&path, |pod| pod["metadata"]["ownerReferences"] = owner);
            }
            Some(_) => {}
        }
        if self.is_withheld(&self.get(&claim).unwrap_or_default()) {
            return;
        }
        let condition = if ready(name) { "True" } else { "False" };
        let status = json!({
            "phase": "Running",
            "podIP": format!("127.0.0.{}", 10 + ordinal),
            "conditions": [{ "type": "Ready", "status": condition }],
            "containerStatuses": [
                { "name": "node", "image": "", "imageID": "", "ready": ready(name), "restartCount": 0 },
            ],
        });
        if self.get(&path).is_some_and(|pod| pod["status"] != status) {
            self.change(&path, |pod| pod["status"] = status);
        }
    }
}

/// The revision of a template: its image.
fn revision(set: &Value) -> String {
    let container = &set["spec"]["template"]["spec"]["containers"][0];
    container["image"].as_str().unwrap_or_default().replace([':', '/'], "-")
}

impl State {
    fn answer(
        &mut self,
        method: &Method,
        path: &str,
        query: &str,
        body: Value,
    ) -> (StatusCode, Value) {
        if self.forbidden_paths.iter().any(|forbidden| forbidden == path) {
            return refusal(StatusCode::FORBIDDEN, "Forbidden");
        }
        let (object, sub) = match path.strip_suffix("/status") {
            Some(object) => (object, true),
            None => (path, false),
        };
        match method.as_str() {
            "GET" => match self.objects.get(path) {
                Some(object) => (StatusCode::OK, object.clone()),
                None if names_an_object(path) => refusal(StatusCode::NOT_FOUND, "NotFound"),
                None => {
                    let items = self.list(path, query);
                    let list = json!({ "kind": "List", "apiVersion": "v1", "metadata": {}, "items": items });
                    (StatusCode::OK, list)
                }
            },
            "PATCH" => self.patch(object, sub, query, body),
            "POST" if query.contains("dryRun") => match &self.dry_run_refusal {
                Some((code, message)) => refusal(*code, message),
                None => refusal(StatusCode::CONFLICT, "AlreadyExists"),
            },
            "POST" => {
                let name = body["metadata"]["name"].as_str().expect("a name").to_owned();
                self.writes += 1;
                (StatusCode::CREATED, self.store(&format!("{path}/{name}"), body))
            }
            "PUT" => {
                self.writes += 1;
                let before = self.objects.get(path).map(|object| &object["metadata"]);
                if before.is_none_or(|metadata| {
                    metadata["resourceVersion"] != body["metadata"]["resourceVersion"]
                }) {
                    return refusal(StatusCode::CONFLICT, "Conflict");
                }
                (StatusCode::OK, self.store(path, body))
            }
            "DELETE" => self.delete(path, &body),
            other => panic!("the operator does not send {other}"),
        }
    }

    fn list(&self, collection: &str, query: &str) -> Vec<Value> {
        let selector = query.split('&').find_map(|pair| pair.strip_prefix("labelSelector="));
        let selector = selector.unwrap_or_default();
        let selector = selector.replace("%2F", "/").replace("%3D", "=").replace("%2C", ",");
        let selector = selector.replace("%28", "(").replace("%29", ")");
        let prefix = format!("{collection}/");
        self.objects
            .iter()
            .filter(|(path, _)| path.strip_prefix(&prefix).is_some_and(|rest| !rest.contains('/')))
            .filter(|(_, object)| {
                if let Some((key, values)) = selector.split_once("+in+(") {
                    let label = object["metadata"]["labels"][key].as_str().unwrap_or_default();
                    return values.trim_end_matches(')').split(',').any(|value| value == label);
                }
                selector.split(',').filter(|text| !text.is_empty()).all(|requirement| {
                    let (key, value) = requirement.split_once('=').expect("an equality");
                    object["metadata"]["labels"][key] == value
                })
            })
            .map(|(_, object)| object.clone())
            .collect()
    }

    fn patch(
        &mut self,
        path: &str,
        sub: bool,
        query: &str,
        mut body: Value,
    ) -> (StatusCode, Value) {
        self.writes += 1;
        // Only apply requests have a field manager.
        let apply = query.contains("fieldManager");
        let Some(mut object) = self.objects.get(path).cloned() else {
            return if apply && !sub {
                self.applied.insert(path.to_owned(), body.clone());
                (StatusCode::CREATED, self.store(path, body))
            } else {
                refusal(StatusCode::NOT_FOUND, "NotFound")
            };
        };
        for precondition in ["resourceVersion", "uid"] {
            let wanted = &body["metadata"][precondition];
            if !wanted.is_null() && *wanted != object["metadata"][precondition] {
                return refusal(StatusCode::CONFLICT, "Conflict");
            }
        }
        if apply && !query.contains("force=true") {
            // Other field managers have set the same fields.
            return refusal(StatusCode::CONFLICT, "Conflict");
        }
        let template = &body["spec"]["volumeClaimTemplates"];
        if !template.is_null() && *template != object["spec"]["volumeClaimTemplates"] {
            return refusal(StatusCode::UNPROCESSABLE_ENTITY, "Invalid");
        }
        if sub && apply {
            object["status"] = body["status"].take();
        } else {
            // An apply removes the fields that its manager no longer sends.
            if apply && let Some(before) = self.applied.insert(path.to_owned(), body.clone()) {
                remove_fields(&mut object, &before, &body);
            }
            let annotations = object.pointer_mut("/spec/template/metadata/annotations");
            if apply && let Some(Value::Object(annotations)) = annotations {
                annotations.retain(|name, _| !name.starts_with("reckon.dev/"));
            }
            if apply && !body["spec"]["selector"].is_null() {
                object["spec"]["selector"] = Value::Null;
            }
            merge(&mut object, body);
        }
        (StatusCode::OK, self.store(path, object))
    }

    fn delete(&mut self, path: &str, options: &Value) -> (StatusCode, Value) {
        self.writes += 1;
        let Some(mut object) = self.objects.get(path).cloned() else {
            return refusal(StatusCode::NOT_FOUND, "NotFound");
        };
        let uid = &options["preconditions"]["uid"];
        if !uid.is_null() && *uid != object["metadata"]["uid"] {
            return refusal(StatusCode::CONFLICT, "Conflict");
        }
        if options["propagationPolicy"] == "Orphan" {
            for other in self.objects.values_mut() {
                let owner = &other["metadata"]["ownerReferences"][0]["uid"];
                if !owner.is_null() && *owner == object["metadata"]["uid"] {
                    other["metadata"]["ownerReferences"] = Value::Null;
                }
            }
        }
        object["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        (StatusCode::OK, self.store(path, object))
    }

    /// Stores an object with a UID, a resource version and a generation, like an API server. A deleted object without
    /// finalizers is removed.
    fn store(&mut self, path: &str, mut object: Value) -> Value {
        let before = self.objects.get(path).cloned();
        let spec_changed = before.as_ref().is_none_or(|before| before["spec"] != object["spec"]);
        if before.as_ref() == Some(&object) {
            return object;
        }
        self.serial += 1;
        let serial = self.serial;
        let namespace = path.split("/namespaces/").nth(1).and_then(|rest| rest.split('/').next());
        let metadata = &mut object["metadata"];
        metadata["resourceVersion"] = json!(serial.to_string());
        if metadata["uid"].is_null() {
            metadata["uid"] = json!(format!("uid-{serial}"));
        }
        if let Some(namespace) = namespace {
            metadata["namespace"] = json!(namespace);
        }
        if spec_changed {
            metadata["generation"] = json!(metadata["generation"].as_i64().unwrap_or(0) + 1);
        }
        let held = metadata["finalizers"].as_array().is_some_and(|list| !list.is_empty());
        if !metadata["deletionTimestamp"].is_null() && !held {
            self.objects.remove(path);
        } else {
            self.objects.insert(path.to_owned(), object.clone());
        }
        object
    }
}

/// Whether a path names an object. The path of a collection ends with the plural name of the resource.
fn names_an_object(path: &str) -> bool {
    if let Some((_, rest)) = path.split_once("/namespaces/") {
        return rest.split('/').count() == 3;
    }
    let group = if path.starts_with("/apis/") { 3 } else { 2 };
    path.trim_start_matches('/').split('/').count() == group + 2
}

fn refusal(code: StatusCode, reason: &str) -> (StatusCode, Value) {
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": reason, "reason": reason, "code": code.as_u16(),
    });
    (code, status)
}

/// Removes the fields that an earlier apply has set and the next one lacks.
fn remove_fields(object: &mut Value, before: &Value, next: &Value) {
    let (Some(object), Some(before)) = (object.as_object_mut(), before.as_object()) else { return };
    for (key, value) in before {
        match (object.get_mut(key), next.get(key)) {
            (Some(inner), Some(next)) => remove_fields(inner, value, next),
            (Some(_), None) if key != "uid" => drop(object.remove(key)),
            _ => {}
        }
    }
}
