//! The validation rules of `EventStore`, evaluated as the API server does.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use reckon_crds::{EventStore, NAME_LENGTH_MAX};
use serde_json::json;

fn store(name: &str) -> EventStore {
    serde_json::from_value(json!({
        "apiVersion": "reckon.dev/v1alpha1",
        "kind": "EventStore",
        "metadata": { "name": name, "namespace": "default" },
        "spec": { "storage": { "size": "1Gi" } },
    }))
    .expect("a valid store")
}

/// Changes a valid store and checks that it is refused with a message that contains `expect`, or accepted if `expect`
/// is `None`.
fn check(change: impl FnOnce(&mut EventStore), expect: Option<&str>) {
    let mut store = store("orders");
    change(&mut store);
    check_result(store.validate_cel().map_err(|errors| errors.to_string()), expect);
}

fn check_update(
    before: impl FnOnce(&mut EventStore),
    after: impl FnOnce(&mut EventStore),
    expect: Option<&str>,
) {
    let (mut old, mut new) = (store("orders"), store("orders"));
    before(&mut old);
    after(&mut new);
    check_result(new.validate_cel_update(&old).map_err(|errors| errors.to_string()), expect);
}

#[track_caller]
pub fn check_result(result: Result<(), String>, expect: Option<&str>) {
    match (result, expect) {
        (Ok(()), None) => {}
        (Err(message), Some(part)) if message.contains(part) => {}
        (result, expect) => panic!("expected {expect:?}, got {result:?}"),
    }
}

fn size(text: &str) -> impl FnOnce(&mut EventStore) {
    let quantity = Quantity(text.to_owned());
    move |store| store.spec.storage.size = quantity
}

fn class(name: Option<&str>) -> impl FnOnce(&mut EventStore) {
    let name = name.map(str::to_owned);
    move |store| store.spec.storage.storage_class_name = name
}

#[test]
fn replicas_must_be_odd_and_at_most_seven() {
    for replicas in [1, 3, 5, 7] {
        check(|store| store.spec.replicas = replicas, None);
    }
    for replicas in [-1, 0, 2, 4, 6, 8, 9] {
        check(|store| store.spec.replicas = replicas, Some("replicas must be 1, 3, 5 or 7"));
    }
}

#[test]
fn replicas_may_change_between_valid_numbers() {
    check_update(|_| {}, |store| store.spec.replicas = 5, None);
    check_update(|_| {}, |store| store.spec.replicas = 1, None);
    check_update(|_| {}, |store| store.spec.replicas = 4, Some("replicas must be 1, 3, 5 or 7"));
}

#[test]
fn storage_size_must_be_positive() {
    check(size("0"), Some("greater than zero"));
    check(size("0Gi"), Some("greater than zero"));
    check(size("1Mi"), None);
}

#[test]
fn storage_size_and_class_can_change() {
    check_update(size("1Gi"), size("2Gi"), None);
    check_update(size("2Gi"), size("1Gi"), None);
    check_update(class(None), class(Some("fast")), None);
    check_update(class(Some("fast")), class(Some("cheap")), None);
    check_update(class(Some("fast")), class(None), None);
}

/// Turns on automatic growth, with this step and maximum size.
fn auto_grow(step: &str, max_size: &str) -> impl FnOnce(&mut EventStore) {
    let auto_grow = json!({ "step": step, "maxSize": max_size });
    move |store| {
        store.spec.storage.auto_grow =
            Some(serde_json::from_value(auto_grow).expect("valid settings"));
    }
}

#[test]
fn auto_grow_needs_step_and_maximum_size() {
    for step in ["20%", "1Gi", "100Mi"] {
        check(auto_grow(step, "10Gi"), None);
    }
    check(auto_grow("0", "10Gi"), Some("step must be greater than zero"));
    check(auto_grow("0Gi", "10Gi"), Some("step must be greater than zero"));
    check(auto_grow("20%", "1Gi"), None);
    check(auto_grow("20%", "1023Mi"), Some("maxSize must be at least storage.size"));
    let grow = json!({ "maxSize": "10Gi" });
    let grow: reckon_crds::AutoGrow = serde_json::from_value(grow).unwrap();
    assert_eq!((grow.threshold_percent, grow.step.as_str()), (80, "20%"));
    // Automatic growth can be turned on and off later.
    check_update(|_| {}, auto_grow("20%", "10Gi"), None);
    check_update(auto_grow("20%", "10Gi"), |_| {}, None);
}

#[test]
fn replace_after_must_be_at_least_one_minute() {
    let after = |text: &str| {
        let remediation = json!({ "replaceAfter": text });
        move |store: &mut EventStore| {
            store.spec.remediation = serde_json::from_value(remediation).unwrap();
        }
    };
    check(after("1m"), None);
    check(after("24h"), None);
    check(after("59s"), Some("at least 1m"));
}

#[test]
fn store_name_length_is_limited() {
    let longest = "a".repeat(NAME_LENGTH_MAX);
    check(|store| store.metadata.name = Some(longest.clone()), None);
    check(|store| store.metadata.name = Some(format!("{longest}a")), Some("at most 52 characters"));
    // The label of a pod is the name, a hyphen and a hash of 10 characters.
    const { assert!(NAME_LENGTH_MAX + 1 + 10 <= 63) };
    // The longest suffix of a Service.
    const { assert!(NAME_LENGTH_MAX + "-leader".len() <= 63) };
}

#[test]
fn store_name_must_be_a_service_name() {
    for name in ["orders", "o", "orders-2"] {
        check(|store| store.metadata.name = Some(name.to_owned()), None);
    }
    for name in ["2orders", "orders.eu"] {
        check(
            |store| store.metadata.name = Some(name.to_owned()),
            Some("must start with a letter"),
        );
    }
}

#[test]
fn only_storage_size_is_required() {
    let store = store("orders");
    assert_eq!(store.spec.replicas, 3);
    assert!(!store.spec.paused);
    assert_eq!(store.spec.resources.requests["cpu"], Quantity("100m".to_owned()));
}

#[test]
fn quantities_may_be_written_as_numbers() {
    let store: EventStore = serde_json::from_value(json!({
        "apiVersion": "reckon.dev/v1alpha1",
        "kind": "EventStore",
        "metadata": { "name": "orders" },
        "spec": {
            "storage": { "size": "1Gi" },
            "resources": { "requests": { "cpu": 2 }, "limits": { "memory": "1Gi" } },
        },
    }))
    .unwrap();
    assert_eq!(store.spec.resources.requests["cpu"], Quantity("2".to_owned()));
}

fn backup(backup: serde_json::Value) -> impl FnOnce(&mut EventStore) {
    move |store| store.spec.backup = Some(serde_json::from_value(backup).expect("a backup"))
}

fn restore(from: serde_json::Value) -> impl FnOnce(&mut EventStore) {
    move |store| store.spec.restore_from = Some(serde_json::from_value(from).expect("a restore"))
}

#[test]
fn backup_url_and_volume_must_match() {
    let to = |url: &str| backup(json!({ "url": url, "schedule": "0 3 * * *" }));
    for url in ["s3://backups", "s3://backups/orders", "gs://backups/a/b", "az://container/"] {
        check(to(url), None);
    }
    for url in
        ["http://backups/x", "s3:///orders", "s3://user@backups/x", "s3://b/x?y=z", "s3://b/x#y"]
    {
        check(to(url), Some("backup.url must be"));
    }
    check(to("file:///backups/orders"), Some("backup.volume names the claim"));
    let on =
        |url: &str| backup(json!({ "url": url, "schedule": "0 3 * * *", "volume": "backups" }));
    check(on("file:///backups/orders"), None);
    check(on("file:///backups"), None);
    check(on("s3://backups/orders"), Some("backup.volume names the claim"));
    for url in ["file:///data/x", "file:///backupsx", "file:///backups/../data"] {
        check(on(url), Some("must be within file:///backups"));
    }
}

#[test]
fn invalid_schedule_is_refused_with_an_example() {
    let at = |schedule: &str| backup(json!({ "url": "s3://backups", "schedule": schedule }));
    for schedule in ["0 3 * * *", "*/15 * * * MON-FRI", "@daily", "@every 1h30m"] {
        check(at(schedule), None);
    }
    for schedule in ["", "daily", "@fortnightly", "@every", "0 3 * *", "every night"] {
        check(at(schedule), Some("five fields of cron in UTC, such as `0 3 * * *`"));
    }
}

#[test]
fn keep_needs_a_number_or_an_age() {
    let keep = |keep: serde_json::Value| {
        backup(json!({ "url": "s3://backups/orders", "schedule": "0 3 * * *", "keep": keep }))
    };
    check(keep(json!({ "last": 7 })), None);
    check(keep(json!({ "within": "720h" })), None);
    check(keep(json!({ "last": 7, "within": "720h" })), None);
    for empty in [json!({ "last": 7, "within": null }), json!({ "last": null, "within": "7d" })] {
        serde_json::from_value::<reckon_crds::Keep>(empty).unwrap_err();
    }
    check(keep(json!({})), Some("must have last, within, or both"));
    check(keep(json!({ "within": "1s" })), Some("at least 1m"));
}

#[test]
fn continuous_backup_has_limits() {
    let with = |continuous| {
        backup(json!({ "url": "s3://backups", "schedule": "@daily", "continuous": continuous }))
    };
    check(with(json!({})), None);
    check(with(json!({ "interval": "1m", "window": "30d" })), None);
    check(with(json!({ "interval": "500ms" })), Some("interval must be from 1s to 1m"));
    check(with(json!({ "window": "30s" })), Some("window must be at least 1m"));
}

#[test]
fn restore_from_is_immutable_and_selects_one_backup() {
    let from = |more: serde_json::Value| {
        let mut from = json!({ "url": "s3://backups/orders" });
        from.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        restore(from)
    };
    check(from(json!({})), None);
    check(from(json!({ "position": 7 })), None);
    check(from(json!({ "time": "2026-11-01T00:00:00Z" })), None);
    check(from(json!({ "backupID": "a" })), None);
    check(from(json!({ "backupID": "a", "position": 7 })), Some("at most one"));
    check(restore(json!({ "url": "file:///restore/a", "volume": "old" })), None);
    check(restore(json!({ "url": "file:///backups/a", "volume": "old" })), Some("must be within"));
    check_update(from(json!({})), from(json!({})), None);
    check_update(from(json!({})), |_| {}, Some("only when the store exists"));
    check_update(|_| {}, from(json!({})), Some("cannot be added"));
    check_update(from(json!({})), from(json!({ "position": 7 })), Some("immutable"));
}

#[test]
fn restore_leaves_and_returns_once_store_exists() {
    let first = json!({ "url": "s3://backups/orders", "position": 7 });
    let restored = |from: serde_json::Value| {
        let intent = json!({
            "pod": "", "podUID": "", "volumeClaimUID": "", "volumeID": "", "clusterID": "a", "restoreFrom": first,
        });
        move |store: &mut EventStore| {
            store.spec.restore_from = serde_json::from_value(from).unwrap();
            store.status =
                serde_json::from_value(json!({ "clusterID": "a", "initialisation": intent }))
                    .unwrap();
        }
    };
    check_update(restored(first.clone()), restored(json!(null)), None);
    check_update(restored(json!(null)), restored(first.clone()), None);
    for other in [
        json!({ "url": "s3://backups/orders" }),
        json!({ "url": "s3://backups/orders", "position": 8 }),
    ] {
        check_update(restored(json!(null)), restored(other), Some("cannot be added"));
    }
}

#[test]
fn standby_ends_only_by_its_promotion() {
    let with =
        |from: serde_json::Value, standby: serde_json::Value, cluster_id: Option<&'static str>| {
            move |store: &mut EventStore| {
                store.spec.restore_from = serde_json::from_value(from).expect("a restore");
                store.spec.standby = serde_json::from_value(standby).expect("a standby");
                store.status.get_or_insert_default().cluster_id = cluster_id.map(str::to_owned);
            }
        };
    let standby = |standby, cluster_id| with(json!({ "url": "s3://backups" }), standby, cluster_id);
    check(standby(json!({}), None), None);
    check(with(json!(null), json!({}), None), Some("needs spec.restoreFrom"));
    check(
        with(json!({ "url": "s3://backups", "position": 7 }), json!({}), None),
        Some("follows the newest point"),
    );
    let (absent, waiting, promoted) = (json!(null), json!({}), json!({ "promote": true }));
    for (before, after, cluster_id, refusal) in [
        (&waiting, &promoted, None, None),
        (&absent, &waiting, None, Some("cannot be added")),
        (&waiting, &absent, None, Some("cannot be removed")),
        (&promoted, &waiting, None, Some("cannot be taken back")),
        (&promoted, &absent, Some("new"), None),
    ] {
        check_update(
            standby(before.clone(), cluster_id),
            standby(after.clone(), cluster_id),
            refusal,
        );
    }
}

fn retention(retention: serde_json::Value) -> impl FnOnce(&mut EventStore) {
    move |store| store.spec.retention = Some(serde_json::from_value(retention).expect("rules"))
}

#[test]
fn retention_times_are_at_least_one_minute() {
    let rule = |rule: serde_json::Value| retention(json!({ "rules": [rule] }));
    check(rule(json!({ "pattern": "*", "maxAge": "30d", "maxEvents": 1 })), None);
    check(rule(json!({ "pattern": "audit-*" })), None);
    check(rule(json!({ "pattern": "*", "maxAge": "59s" })), Some("maxAge must be at least 1m"));
    let hold = |time: &str| retention(json!({ "rules": [{ "pattern": "*" }], "maxHold": time }));
    check(hold("7d"), None);
    check(hold("59s"), Some("retention.maxHold must be at least 1m"));
}

#[test]
fn retention_window_needs_schedule_and_length() {
    let window = |schedule: &str, duration: &str| {
        let window = json!({ "schedule": schedule, "duration": duration });
        retention(json!({ "rules": [{ "pattern": "*" }], "window": window }))
    };
    for schedule in ["0 2 * * *", "0 2 ? * MON", "@daily"] {
        check(window(schedule, "4h"), None);
    }
    check(window("*/30 22 * * MON-FRI", "1m"), None);
    check(window("0 2 * * *", "59s"), Some("retention.window.duration must be at least 1m"));
    for schedule in ["", "@every 6h", "0 2 * *", "every night"] {
        check(window(schedule, "4h"), Some("five fields of cron in UTC, such as `0 2 * * *`"));
    }
}

#[test]
fn grant_names_exactly_one_caller() {
    for (to, expect) in [
        (json!({ "serviceAccount": "web" }), None),
        (json!({ "oidc": { "issuer": "https://a", "group": "b" } }), None),
        (json!({}), Some("exactly one of serviceAccount")),
        (json!({ "did": "a", "certificate": "b" }), Some("exactly one of serviceAccount")),
        (json!({ "oidc": { "issuer": "https://a" } }), Some("exactly one of subject")),
    ] {
        let access = json!({ "grants": [{ "to": to, "can": ["*"], "scopes": ["*"] }] });
        check(|store| store.spec.access = serde_json::from_value(access).unwrap(), expect);
    }
}

#[test]
fn own_certificate_has_one_source() {
    for (tls, expect) in [
        (json!({ "secretName": "a", "rolloverDelay": "5s" }), None),
        (json!({ "secretName": "a", "issuerRef": { "name": "b" } }), Some("must not have both")),
    ] {
        check(|store| store.spec.tls = serde_json::from_value(tls).unwrap(), expect);
    }
}

#[test]
fn misnamed_grant_field_is_reported_as_missing() {
    let definition = json!(<EventStore as kube::CustomResourceExt>::crd());
    let root = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    let grant =
        &root["properties"]["spec"]["properties"]["access"]["properties"]["grants"]["items"];
    assert_eq!(grant["x-kubernetes-preserve-unknown-fields"], true);
    assert_eq!(grant["maxProperties"], grant["required"].as_array().unwrap().len());
    assert_eq!(grant["maxProperties"], grant["properties"].as_object().unwrap().len());
}

fn spec(mut fields: serde_json::Value) -> impl FnOnce(&mut EventStore) {
    fields["storage"] = json!({ "size": "1Gi" });
    move |store| store.spec = serde_json::from_value(fields).expect("a specification")
}

#[test]
fn archiving_rule_needs_a_valid_location() {
    let rules = json!([{ "pattern": "a" }, { "pattern": "*", "maxEvents": 1, "archive": true }]);
    for (archive, expect) in [
        (json!({ "url": "s3://old/orders" }), None),
        (json!({ "url": "file:///archives/a", "volume": "old" }), None),
        (json!(null), Some("needs spec.archive")),
        (json!({ "url": "s3://user@old" }), Some("archive.url must be")),
        (json!({ "url": "file:///archives/a" }), Some("archive.volume names the claim")),
        (json!({ "url": "file:///data", "volume": "old" }), Some("must be within")),
    ] {
        check(spec(json!({ "archive": archive, "retention": { "rules": rules } })), expect);
    }
}

#[test]
fn store_with_archive_needs_explicit_rules() {
    for (rule, expect) in [
        (json!({ "pattern": "*" }), None),
        (json!({ "pattern": "*", "maxEvents": 1, "archive": false }), None),
        (json!({ "pattern": "*", "maxEvents": 1, "archive": null }), Some("true or false")),
        (json!({ "pattern": "*", "maxAge": "1d" }), Some("true or false")),
    ] {
        let archive = json!({ "url": "s3://old/orders" });
        check(spec(json!({ "archive": archive, "retention": { "rules": [rule] } })), expect);
    }
}

#[test]
fn encryption_cannot_be_removed() {
    let keys = |name: &str| spec(json!({ "encryption": { "masterKeySecret": name } }));
    check_update(|_| {}, keys("a"), None);
    check_update(keys("a"), keys("b"), None);
    check_update(keys("a"), |_| {}, Some("cannot be removed"));
}

#[test]
fn archive_location_changes_only_with_permission() {
    let at = |url: &str, allowed: bool| {
        spec(json!({ "archive": { "url": url, "allowChange": allowed } }))
    };
    let on =
        |claim: &str| spec(json!({ "archive": { "url": "file:///archives", "volume": claim } }));
    check_update(|_| {}, on("a"), None);
    check_update(on("a"), on("a"), None);
    check_update(on("a"), on("b"), Some("cannot be changed"));
    check_update(on("a"), |_| {}, Some("cannot be removed"));
    check_update(at("s3://one", false), at("s3://two", false), Some("cannot be changed"));
    check_update(at("s3://one", false), at("s3://two", true), None);
    check_update(at("s3://one", true), |_| {}, None);
}

#[test]
fn encryption_rule_names_stream_or_prefix() {
    for (rule, expect) in [
        (json!({ "stream": "a" }), None),
        (json!({ "prefix": "", "key": "all" }), None),
        (json!({ "key": "a" }), Some("exactly one of stream")),
        (json!({ "stream": "a", "prefix": "a" }), Some("exactly one of stream")),
    ] {
        check(spec(json!({ "encryption": { "masterKeySecret": "a", "streams": [rule] } })), expect);
    }
}

#[test]
fn link_has_one_source_and_valid_age() {
    for (link, expect) in [
        (json!({ "name": "a" }), None),
        (json!({ "name": "a", "pattern": "b*", "maxAge": "30d" }), None),
        (json!({ "name": "a", "pattern": "b*", "stream": "b" }), Some("at most one of stream")),
        (json!({ "name": "a", "maxAge": "59s" }), Some("at least 1m")),
    ] {
        check(spec(json!({ "links": [link] })), expect);
    }
}
