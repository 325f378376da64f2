//! The revisions of upcasts. Snapshots store them, so every release must compute the same ones.

use reckon_api::snapshot_record::ALL_TYPES;
use reckon_engine::engine::schemas::{SchemaType, Schemas, sha256};

/// `steps`: the version that each step converts, the version of its result, and its transform.
pub(super) fn of_type(current: u32, steps: &[(u32, u32, &str)]) -> String {
    if current <= 1 {
        return String::new();
    }
    let mut content = current.to_be_bytes().to_vec();
    for (from, to, transform) in steps {
        content.extend(from.to_be_bytes());
        content.extend(to.to_be_bytes());
        content.extend(sha256(transform.as_bytes()));
    }
    abbreviate(&content)
}

/// Covers whole definitions, so that none has to be decoded.
pub(super) fn of_all_types(schemas: &Schemas) -> String {
    let mut content = Vec::new();
    for (name, schema) in schemas.types().filter(|(_, schema)| schema.current() > 1) {
        content.extend(name.bytes().chain([0]));
        for (number, version) in &schema.versions {
            content.extend(number.to_be_bytes());
            content.extend(version.digest);
        }
    }
    if content.is_empty() { String::new() } else { abbreviate(&content) }
}

/// When the revision of a type, or that of all types, has got its newest version. 0: the revision is empty.
pub(super) fn registered_at_us(schemas: &Schemas, event_type: &str) -> u64 {
    let of_schema = |schema: &SchemaType| {
        let (number, newest) = schema.versions.last_key_value()?;
        (*number > 1).then_some(newest.registered_at_us)
    };
    let newest = if event_type == ALL_TYPES {
        schemas.types().filter_map(|(_, schema)| of_schema(schema)).max()
    } else {
        schemas.get(event_type).and_then(of_schema)
    };
    newest.unwrap_or_default()
}

fn abbreviate(content: &[u8]) -> String {
    let first = *sha256(content).first_chunk().expect("SHA-256 has 32 bytes");
    format!("{:016x}", u64::from_be_bytes(first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_revisions_stay_valid() {
        assert_eq!(of_type(2, &[(1, 2, "{'data': 1}")]), "53309e015b889dbc");
        assert_eq!(of_type(1, &[]), "");
        assert_eq!(of_all_types(&Schemas::default()), "");
    }
}
