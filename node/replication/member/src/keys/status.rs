//! Decides from the reports of members whether erasures have reached a backup location, and which master keys are
//! needed. Pure.

use std::collections::BTreeSet;

use reckon_api::v1;
use reckon_engine::engine::keys::Keys;

use super::copies::is_local;
use super::reports::Report;
use super::used_masters;

/// Why a backup location may still have an erased key.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum LocationProblem {
    #[error("{0} has not updated it yet")]
    Pending(String),
    #[error("{0} does not answer, and may have its own folder there")]
    Unreachable(String),
    #[error("{member} cannot update it: {error}")]
    Failed { member: String, error: String },
    #[error("it has no folder of this store")]
    Absent,
}

/// Checks that a location has no key that was erased up to `revision`. Returns the ids of the master keys that it needs.
pub fn check_location(
    url: &str,
    reports: &[Report],
    revision: u64,
) -> Result<BTreeSet<String>, LocationProblem> {
    let (mut present, mut needed) = (false, BTreeSet::new());
    let updates = |it: &&Report| it.is_leader || (is_local(url) && !it.is_read_replica);
    for Report { name, answer, .. } in reports.iter().filter(updates) {
        let answer = answer.as_ref().ok_or_else(|| LocationProblem::Unreachable(name.clone()))?;
        let copy = answer.copies.get(url).filter(|copy| copy.revision >= revision);
        let copy = copy.ok_or_else(|| LocationProblem::Pending(name.clone()))?;
        if !copy.error.is_empty() {
            return Err(LocationProblem::Failed {
                member: name.clone(),
                error: copy.error.clone(),
            });
        }
        present |= copy.present;
        needed.extend(copy.needed_master_keys.iter().cloned());
    }
    if present { Ok(needed) } else { Err(LocationProblem::Absent) }
}

/// Whether a location may keep erased keys in old versions of its objects.
pub fn is_versioned(url: &str, reports: &[Report]) -> bool {
    reports.iter().filter_map(|it| it.answer.as_ref()?.copies.get(url)).any(|copy| copy.versioned)
}

/// The answer to `Keys.Status`.
pub fn describe(keys: &Keys, reports: &[Report]) -> v1::KeyStatusResponse {
    let mut ids: BTreeSet<String> = used_masters(keys).iter().map(ToString::to_string).collect();
    let (mut problems, mut locations) = (Vec::new(), Vec::new());
    for Report { name, answer, .. } in reports {
        let Some(answer) = answer else {
            problems.push(format!("{name} does not answer"));
            continue;
        };
        ids.extend(answer.master_keys.keys().cloned());
        problems.extend(answer.problems.iter().map(|problem| format!("{name}: {problem}")));
    }
    for url in &keys.locations() {
        let checked = check_location(url, reports, keys.erasure_revision());
        let problem = checked.as_ref().err().map_or_default(ToString::to_string);
        ids.extend(checked.unwrap_or_default());
        locations.push(v1::KeyLocation {
            url: url.clone(),
            problem,
            versioned: is_versioned(url, reports),
        });
    }
    v1::KeyStatusResponse {
        keys: keys.live(),
        erased_keys: keys.erased(),
        erasures_since_rotation: keys.erasures_since_rotation(),
        master_keys: ids.into_iter().map(|id| describe_master(id, keys, reports)).collect(),
        locations,
        problems,
    }
}

fn describe_master(id: String, keys: &Keys, reports: &[Report]) -> v1::MasterKeyStatus {
    let newest = keys.master().map(|master| master.to_string());
    let current = newest.as_ref() == Some(&id);
    let wrapped = keys.masters().iter().find(|(master, _)| master.to_string() == id);
    let (mut file, mut missing_on, mut needed_by) = (String::new(), Vec::new(), BTreeSet::new());
    if current || wrapped.is_some() {
        needed_by.insert("the store".to_owned());
    }
    for Report { name, answer, .. } in reports {
        if answer.as_ref().is_none_or(|answer| answer.seal < keys.rotation_seal()) {
            needed_by.insert(format!("the checkpoint of {name}"));
        }
        let Some(answer) = answer else { continue };
        match answer.master_keys.get(&id) {
            Some(found) => file.clone_from(found),
            None => missing_on.push(name.clone()),
        }
        // With a file that it cannot load, a member does not know its newest key.
        let may_be_newest = !answer.problems.is_empty() && answer.master_keys.contains_key(&id);
        if answer.newest_master_key == id || may_be_newest {
            needed_by.insert("future keys".to_owned());
        }
    }
    for url in &keys.locations() {
        if may_need(url, reports, &id, newest.as_ref()) {
            needed_by.insert(format!("the backups at {url}"));
        }
    }
    let (keys, needed_by) =
        (wrapped.map_or(0, |(_, count)| *count), needed_by.into_iter().collect());
    v1::MasterKeyStatus { id, file, current, keys, missing_on, needed_by }
}

/// Whether a location may need the master key `id`. A report from before the store's `current` master key proves nothing:
/// a backup may have written a table with any master key since.
fn may_need(url: &str, reports: &[Report], id: &str, current: Option<&String>) -> bool {
    let mut copies = reports.iter().filter_map(|report| report.answer.as_ref()?.copies.get(url));
    current.is_some_and(|current| copies.any(|copy| !copy.needed_master_keys.contains(current)))
        || check_location(url, reports, 0).ok().is_none_or(|needed| needed.contains(id))
}

#[cfg(test)]
mod tests {
    use super::LocationProblem::{Absent, Failed, Pending, Unreachable};
    use super::*;

    #[test]
    fn outdated_report_releases_no_master_key() {
        for (reported, needed) in [("first", true), ("third", false)] {
            let needed_master_keys = vec![reported.to_owned()];
            let copy = v1::KeyTableCopy { present: true, needed_master_keys, ..Default::default() };
            let copies = [("s3://b".to_owned(), copy)].into();
            let answer = Some(v1::ReportKeysResponse { copies, ..Default::default() });
            let reports =
                [Report { is_read_replica: false, name: "n".to_owned(), is_leader: true, answer }];
            assert_eq!(may_need("s3://b", &reports, "second", Some(&"third".to_owned())), needed);
        }
    }

    #[test]
    fn unreadable_file_releases_no_master_key() {
        let (master_keys, problems) =
            ([("new".into(), "key-2".into())].into(), vec!["README".into()]);
        let answer = Some(v1::ReportKeysResponse { master_keys, problems, ..Default::default() });
        let reports =
            [Report { is_read_replica: false, name: "n".to_owned(), is_leader: true, answer }];
        assert_eq!(describe(&Keys::default(), &reports).master_keys[0].needed_by, ["future keys"]);
    }

    #[test]
    fn location_needs_each_member_that_updates_it() {
        let (done, absent) = (Some((7, true, "")), Some((7, false, "")));
        let name = || "n".to_owned();
        for (url, copies, expected) in [
            ("s3://b", [done, None], None),
            ("s3://b", [Some((6, true, "")), done], Some(Pending(name()))),
            ("file:///b", [absent, done], None),
            ("file:///b", [absent, absent], Some(Absent)),
            ("file:///b", [done, None], Some(Unreachable(name()))),
            ("file:///b", [done, Some((6, false, ""))], Some(Pending(name()))),
            (
                "file:///b",
                [done, Some((7, false, "full"))],
                Some(Failed { member: name(), error: "full".to_owned() }),
            ),
        ] {
            let reports = [0_usize, 1].map(|index| {
                let answer = copies[index].map(|(revision, present, error)| {
                    let copy = v1::KeyTableCopy {
                        revision,
                        present,
                        error: error.to_owned(),
                        ..Default::default()
                    };
                    v1::ReportKeysResponse {
                        copies: [(url.to_owned(), copy)].into(),
                        ..Default::default()
                    }
                });
                Report { is_read_replica: false, name: name(), is_leader: index == 0, answer }
            });
            assert_eq!(check_location(url, &reports, 7).err(), expected, "{url} {copies:?}");
        }
    }
}
