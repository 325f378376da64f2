//! Validates resources in examples and in the manual.

use reckon_crds::{EventStore, Subscription};
use serde_json::Value;

/// Checks that a resource is one of Reckon's and valid. Returns its kind.
pub fn check(origin: &str, resource: Value) -> String {
    let kind = resource["kind"].as_str().unwrap_or_default().to_owned();
    let verdict = match kind.as_str() {
        "EventStore" => {
            serde_json::from_value(resource).map(|store: EventStore| store.validate_cel())
        }
        "Subscription" => serde_json::from_value(resource)
            .map(|subscription: Subscription| subscription.validate_cel()),
        other => panic!("{origin}: {other} is not a resource of Reckon"),
    };
    let verdict = verdict.unwrap_or_else(|error| panic!("{origin}: {error}"));
    assert!(verdict.is_ok(), "{origin}: {verdict:?}");
    kind
}
