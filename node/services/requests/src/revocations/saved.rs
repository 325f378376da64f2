//! The revocations that a store saves beside its backups, and that a restored store inherits.

use std::collections::BTreeMap;

use bytes::Bytes;
use reckon_base::limits;
use reckon_engine::engine::{StateReader, StreamState, encode_group};
use reckon_security::revocation::{Change, Revocation, Revocations as Set};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{LoadError, MICROS_PER_SECOND, STREAM, command, visit_changes};

/// The revocations with which the log of a restored store begins.
#[derive(Debug, Default)]
pub struct Inherited {
    /// Empty: there are none.
    pub group: Bytes,
    /// The number of those that do not fit into one entry of the log.
    pub omitted: usize,
}

/// Its JSON form is stored, so all later releases must read it.
#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    /// Where its target was last revoked.
    position: u64,
    revocation: Revocation,
}

/// The number of changes so far. Reads no event.
pub fn version(reader: &StateReader) -> Result<u64, LoadError> {
    let StreamState::Live(summary) = reader.stream(STREAM)? else { return Ok(0) };
    Ok(summary.last_version.map_or(0, |last| last + 1))
}

/// Returns the revocations in force, with their [`version`].
pub fn encode(reader: &StateReader, now_us: u64) -> Result<(u64, Vec<u8>), LoadError> {
    let mut set = Set::default();
    let mut positions = BTreeMap::new();
    let mut version = 0;
    visit_changes(reader, 0, |change, position| {
        if let Change::Revoke(revocation) = &change {
            positions.insert(revocation.target.clone(), position);
        }
        set.apply(change);
        version += 1;
    })?;
    set.remove_expired(now_us / MICROS_PER_SECOND);
    let entry = |it: &Revocation| Entry { position: positions[&it.target], revocation: it.clone() };
    let entries: Vec<_> = set.list(None).map(entry).collect();
    Ok((version, serde_json::to_vec(&entries)?))
}

impl Inherited {
    /// The revocations that are still needed, of each encoded list from its position on.
    pub fn of(
        lists: &[(Bytes, u64)],
        now_us: u64,
        new_id: &dyn Fn() -> Uuid,
    ) -> Result<Self, serde_json::Error> {
        let mut entries = Vec::new();
        for (list, known_below) in lists {
            let saved: Vec<Entry> = serde_json::from_slice(list)?;
            entries.extend(
                saved.into_iter().filter(|it| it.position >= *known_below).map(|it| it.revocation),
            );
        }
        entries.retain(|it| !it.is_expired(now_us / MICROS_PER_SECOND));
        entries.sort_by(|one, other| one.target.cmp(&other.target));
        entries.dedup();
        let mut commands = Vec::new();
        let mut bytes = 0;
        // Times and issuers sort last, and matter most.
        while bytes < limits::APPEND_BYTES_MAX
            && let Some(entry) = entries.pop()
        {
            let encoded = command(&Change::Revoke(entry), new_id());
            bytes += encoded.len();
            commands.push(encoded);
        }
        let group =
            if commands.is_empty() { Bytes::new() } else { encode_group(now_us, &commands) };
        Ok(Self { group, omitted: entries.len() })
    }
}

#[cfg(test)]
mod tests {
    use reckon_engine::engine::{LogPosition, SharedEngine};

    use reckon_security::revocation::Target;

    use super::super::changes_in;
    use super::*;

    fn revoke(issuer: &str, expires_at: Option<u64>) -> Change {
        let (reason, revoked_by) = Default::default();
        Change::Revoke(Revocation {
            target: Target::Issuer(issuer.to_owned()),
            reason,
            revoked_by,
            revoked_at: 0,
            expires_at,
        })
    }

    #[test]
    fn only_later_revocations_in_force_are_inherited() {
        let changes = [
            revoke("earlier", None),
            revoke("later", None),
            revoke("expired", Some(1)),
            revoke("undone", None),
            Change::Undo(Target::Issuer("undone".to_owned())),
        ];
        let commands = changes.each_ref().map(|change| command(change, Uuid::now_v7()));
        let engine = SharedEngine::default();
        engine
            .write()
            .apply_group(&encode_group(1, &commands), LogPosition { term: 1, index: 1 })
            .unwrap();
        let reader = StateReader::new(engine);
        let (encoded_version, contents) = encode(&reader, 0).unwrap();
        assert_eq!((encoded_version, version(&reader).unwrap()), (5, 5));
        assert!(
            contents.starts_with(br#"[{"position":0,"revocation":{"target":{"issuer":"earlier"}"#)
        );

        let inherit = |known_below| {
            Inherited::of(
                &[(contents.clone().into(), known_below)],
                MICROS_PER_SECOND,
                &Uuid::now_v7,
            )
            .unwrap()
            .group
        };
        assert_eq!(changes_in(&inherit(1)).unwrap(), changes[1..2]);
        assert!(inherit(2).is_empty());
    }
}
