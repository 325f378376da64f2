//! Finds older steps of upcasts that end earlier because of a new version. A step ends at the next version that is
//! registered or has a step.

use std::collections::BTreeSet;

use prost::Message as _;
use reckon_api::v1;
use reckon_engine::engine::schemas::SchemaType;

/// A sentence for each such step. `before`: the type without the new version.
pub fn describe_shortened(before: &SchemaType, new: &v1::SchemaDefinition) -> Vec<String> {
    let definitions = before.versions.values().map(|version| version.definition.clone());
    let older = definitions.filter_map(|encoded| v1::SchemaDefinition::decode(encoded).ok());
    let steps = older.flat_map(|definition| steps_of(&definition)).collect();
    shortened(&before.versions.keys().copied().collect::<Vec<_>>(), &steps, &steps_of(new))
}

/// The versions from which the steps of a schema convert.
fn steps_of(definition: &v1::SchemaDefinition) -> BTreeSet<u32> {
    definition.upcasts.iter().map(|step| step.from_version).collect()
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
