//! Ownership of objects. Applications in the same namespace may use the same names, so the operator checks existing
//! objects first. It never changes or deletes an object that does not belong to the store.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::{Resource, ResourceExt};
use reckon_crds::EventStore;
use reckon_crds::pods::LABEL_STORE;

use crate::requests::FIELD_MANAGER;

/// The label with the program that created an object.
pub const LABEL_MANAGED_BY: &str = "app.kubernetes.io/managed-by";

/// The finalizer that Kubernetes adds to an object that is deleted with `--cascade=orphan`.
const FINALIZER_ORPHAN: &str = "orphan";

/// An object has a name that the store needs, but does not belong to the store.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{kind} {name} exists but does not belong to this store{}. The operator does not change it. \
     Delete it if it is not needed, or choose another name for the store",
    owner.as_ref().map_or_default(|owner| format!(" (it belongs to {owner})"))
)]
pub struct Foreign {
    pub kind: String,
    pub name: String,
    /// The object that controls it, if there is one.
    pub owner: Option<String>,
}

/// Whether the store controls an object.
pub fn is_controlled(object: &ObjectMeta, store: &EventStore) -> bool {
    controller(object).is_some_and(|owner| Some(&owner.uid) == store.uid().as_ref())
}

/// Whether an object belongs to a store: the store controls it, or it was created for a store of this name and has no
/// owner.
///
/// Objects lose their owner when a store is deleted with `--cascade=orphan`, and when a backup of the cluster is
/// restored. The next store of this name needs their names, so it adopts them. Only the operator sets both labels, so an
/// application's object is not adopted by mistake. A store that is being deleted adopts nothing, because an orphan may be
/// kept on purpose.
pub fn is_own(object: &ObjectMeta, store: &EventStore) -> bool {
    let label = |name: &str| object.labels.as_ref().and_then(|labels| labels.get(name));
    let is_orphan = object.owner_references.as_ref().is_none_or(Vec::is_empty)
        && label(LABEL_MANAGED_BY).is_some_and(|manager| manager == FIELD_MANAGER)
        && label(LABEL_STORE) == Some(&store.name_any());
    is_controlled(object, store) || (is_orphan && !is_deleted(store))
}

/// Whether a store and its objects are being deleted. A protected store is kept, even if its resource is deleted.
pub fn is_deleted(store: &EventStore) -> bool {
    store.metadata.deletion_timestamp.is_some() && !store.spec.deletion_protection
}

/// Whether an object is being deleted without the objects that it owns. These stay, and the next object of the same
/// name adopts them.
pub fn is_deleted_alone(object: &ObjectMeta) -> bool {
    object.finalizers.iter().flatten().any(|finalizer| finalizer == FINALIZER_ORPHAN)
}

/// Returns an error if the operator may not apply an object for the store.
pub fn check_ownership<K: Resource<DynamicType = ()>>(
    object: &ObjectMeta,
    store: &EventStore,
) -> Result<(), Foreign> {
    if is_own(object, store) { Ok(()) } else { Err(foreign_error::<K>(object)) }
}

/// The error for an object that does not belong to the store.
pub fn foreign_error<K: Resource<DynamicType = ()>>(object: &ObjectMeta) -> Foreign {
    Foreign {
        kind: K::kind(&()).into_owned(),
        name: object.name.clone().unwrap_or_default(),
        owner: controller(object).map(|owner| format!("{} {}", owner.kind, owner.name)),
    }
}

fn controller(object: &ObjectMeta) -> Option<&OwnerReference> {
    object.owner_references.iter().flatten().find(|owner| owner.controller == Some(true))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use k8s_openapi::jiff::Timestamp;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn controller_and_labels_decide_ownership() {
        let store = json!({
            "apiVersion": "reckon.dev/v1alpha1", "kind": "EventStore",
            "metadata": { "name": "orders", "uid": "1" }, "spec": { "storage": { "size": "1Gi" } },
        });
        let store: EventStore = serde_json::from_value(store).expect("a store");
        let mut deleted = store.clone();
        deleted.metadata.deletion_timestamp = Some(Time(Timestamp::UNIX_EPOCH));
        let owned = |uid: &str, controller: bool| json!([{ "apiVersion": "v1", "kind": "Thing", "name": "web", "uid": uid, "controller": controller }]);
        let labels = |store: &str| json!({ "app.kubernetes.io/managed-by": "reckon-operator", "reckon.dev/store": store });
        for (labels, owners, own, controlled) in [
            (Value::Null, owned("1", true), true, true),
            (labels("orders"), owned("2", true), false, false),
            (labels("orders"), owned("1", false), false, false),
            (labels("orders"), Value::Null, true, false),
            (labels("bills"), Value::Null, false, false),
            (Value::Null, Value::Null, false, false),
        ] {
            let object = json!({ "name": "orders", "labels": labels, "ownerReferences": owners });
            let object: ObjectMeta = serde_json::from_value(object).expect("metadata");
            assert_eq!(is_own(&object, &store), own, "{object:?}");
            assert_eq!(is_controlled(&object, &store), controlled, "{object:?}");
            assert_eq!(is_own(&object, &deleted), controlled, "{object:?}");
        }
    }
}
