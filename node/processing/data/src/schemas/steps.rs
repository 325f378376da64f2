//! Refuses a new version that would end an older step of upcasts earlier. A step ends at the next version that is
//! registered or has a step, so its result would be converted a second time.

use std::collections::BTreeSet;

use prost::Message as _;
use reckon_api::v1;
use reckon_engine::engine::schemas::SchemaType;

use super::compiled::UPCASTS;
use super::error::DefinitionError;

/// `before`: the type without the new version.
pub fn check_older_steps(
    before: &SchemaType,
    new: &v1::SchemaDefinition,
) -> Result<(), DefinitionError> {
    let definitions = before.versions.values().map(|version| version.definition.clone());
    let older = definitions.filter_map(|encoded| v1::SchemaDefinition::decode(encoded).ok());
    let steps = older.flat_map(|definition| steps_of(&definition)).collect();
    check(&before.versions.keys().copied().collect::<Vec<_>>(), &steps, &steps_of(new))
}

/// The versions from which the steps of a schema convert.
fn steps_of(definition: &v1::SchemaDefinition) -> BTreeSet<u32> {
    definition.upcasts.iter().map(|step| step.from_version).collect()
}

fn check(
    versions: &[u32],
    steps: &BTreeSet<u32>,
    new_steps: &BTreeSet<u32>,
) -> Result<(), DefinitionError> {
    let refuse = |from: &u32| {
        let end = versions.iter().chain(steps).filter(|end| *end > from).min()?;
        let within = new_steps.range(*from..*end).next()?;
        let what = format!(
            "the step from version {from} ends at {end}, and the new step from {within} would convert its result \
             again; also add a step from {from} that ends at {within}"
        );
        Some(DefinitionError::Invalid { field: UPCASTS, value: within.to_string(), what })
    };
    steps.difference(new_steps).find_map(refuse).map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn step_within_an_older_one_is_refused() {
        let register = |new: &[u32]| check(&[1, 3], &[1].into(), &new.iter().copied().collect());
        let refusal = register(&[2, 3]).unwrap_err().to_string();
        assert!(refusal.contains("add a step from 1 that ends at 2"), "{refusal}");
        assert!(register(&[3]).is_ok());
        assert!(register(&[1, 2, 3]).is_ok());
    }
}
