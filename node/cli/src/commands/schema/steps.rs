//! Finds older steps of upcasts that end earlier because of a new version. A step ends at the next version that is
//! registered or has a step.

use std::collections::BTreeSet;

use reckon_api::{Client, v1};

/// A notice for each such step. None if the caller may not read the other versions.
pub async fn describe_shortened(client: &Client, new: &v1::Schema) -> Vec<String> {
    let new_steps = steps_of(new);
    if new_steps.is_empty() {
        return Vec::new();
    }
    let types = client.schemas().await.unwrap_or_default();
    let own = types.into_iter().find(|info| info.event_type == new.event_type);
    let mut versions = own.unwrap_or_default().versions;
    versions.retain(|version| *version != new.version);
    let mut steps = BTreeSet::new();
    for version in &versions {
        let Ok(older) = client.schema(&new.event_type, Some(*version)).await else {
            return Vec::new();
        };
        steps.extend(steps_of(&older));
    }
    shortened(&versions, &steps, &new_steps)
}

/// The versions from which the steps of a schema convert.
fn steps_of(schema: &v1::Schema) -> BTreeSet<u32> {
    schema.definition.iter().flat_map(|it| &it.upcasts).map(|step| step.from_version).collect()
}

fn shortened(versions: &[u32], steps: &BTreeSet<u32>, new_steps: &BTreeSet<u32>) -> Vec<String> {
    let describe = |from: &u32| {
        let before = versions.iter().chain(steps).filter(|end| *end > from).min()?;
        let now = new_steps.range(*from..*before).next()?;
        Some(format!(
            "the step from version {from} ended at {before} and now ends at {now}, so the step from {now} is applied \
             to its result; if that is wrong, register a higher version with a new step from {from}"
        ))
    };
    steps.difference(new_steps).filter_map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn step_within_an_older_one_is_reported() {
        let notices = |new: &[u32]| shortened(&[1, 3], &[1].into(), &new.iter().copied().collect());
        assert!(notices(&[2, 3])[0].contains("version 1 ended at 3 and now ends at 2"));
        assert!(notices(&[3]).is_empty());
        assert!(notices(&[1, 2, 3]).is_empty());
    }
}
