//! Prints rules, keys and the state of master keys.

use reckon_api::v1;
use serde_json::json;

use crate::failure::Failure;
use crate::output::{Output, escape_control, time};

pub(super) fn print_rules(
    rules: Vec<v1::EncryptionRule>,
    output: &mut Output,
) -> Result<(), Failure> {
    use v1::encryption_rule::Streams;
    let mut rules = rules.into_iter().filter_map(|rule| match rule.streams? {
        Streams::StreamId(name) => Some(("stream", name, rule.key)),
        Streams::Prefix(name) => Some(("prefix", name, rule.key)),
    });
    if output.is_json() {
        return rules
            .try_for_each(|(kind, name, key)| output.json(&json!({kind: name, "key": key})));
    }
    let rows = rules.map(|(kind, name, key)| {
        let key = if key.is_empty() { "(one per stream)".to_owned() } else { key };
        vec![kind.to_owned(), name, key]
    });
    output.table(&["FOR", "NAME", "KEY"], &[], rows)
}

pub(super) fn print_keys(keys: &[v1::EncryptionKey], output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return keys.iter().try_for_each(|key| {
            output.json(&json!({
                "name": key.name,
                "erased": key.erased,
                "created_at_us": key.created_at_us,
                "erased_at_us": key.erased_at_us,
                "master_key_id": key.master_key_id,
            }))
        });
    }
    let rows = keys.iter().map(|key| {
        let (state, since) =
            if key.erased { ("erased", key.erased_at_us) } else { ("live", key.created_at_us) };
        vec![key.name.clone(), state.to_owned(), time(since), key.master_key_id.clone()]
    });
    output.table(&["KEY", "STATE", "SINCE", "MASTER KEY"], &[], rows)
}

pub(super) fn print_status(
    status: &v1::KeyStatusResponse,
    output: &mut Output,
) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(&status_json(status));
    }
    output.line(&format!(
        "keys: {} live, {} erased, {} erased since the master key was replaced",
        status.keys, status.erased_keys, status.erasures_since_rotation
    ))?;
    let rows = status.master_keys.iter().map(|master| {
        let state = if master.current {
            "current".to_owned()
        } else if master.needed_by.is_empty() {
            "can be destroyed".to_owned()
        } else {
            format!("needed by {}", master.needed_by.join(", "))
        };
        let missing_on = master.missing_on.join(", ");
        vec![master.id.clone(), master.file.clone(), master.keys.to_string(), missing_on, state]
    });
    output.table(&["MASTER KEY", "FILE", "KEYS", "MISSING ON", "STATE"], &["KEYS"], rows)?;
    for v1::KeyLocation { url, problem, versioned } in &status.locations {
        let state = match problem.as_str() {
            "" if *versioned => "up to date, but old versions may keep erased keys",
            "" => "up to date",
            problem => problem,
        };
        output.line(&escape_control(&format!("backup location {url}: {state}")))?;
    }
    status.problems.iter().try_for_each(|problem| output.line(&escape_control(problem)))
}

fn status_json(status: &v1::KeyStatusResponse) -> serde_json::Value {
    let master_keys = status.master_keys.iter().map(|master| {
        json!({
            "id": master.id,
            "file": master.file,
            "current": master.current,
            "keys": master.keys,
            "missing_on": master.missing_on,
            "needed_by": master.needed_by,
        })
    });
    let locations = status
        .locations
        .iter()
        .map(|at| json!({"url": at.url, "problem": at.problem, "versioned": at.versioned}));
    json!({
        "keys": status.keys,
        "erased_keys": status.erased_keys,
        "erasures_since_rotation": status.erasures_since_rotation,
        "master_keys": master_keys.collect::<Vec<_>>(),
        "locations": locations.collect::<Vec<_>>(),
        "problems": status.problems,
    })
}
