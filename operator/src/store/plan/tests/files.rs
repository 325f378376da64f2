//! The condition `FilesIntact`.

use super::*;

fn hours_ago_us(hours: i64) -> u64 {
    u64::try_from((NOW - hours * 3_600) * 1_000_000).unwrap()
}

#[test]
fn worst_state_of_files_names_its_pod() {
    let intact = FilesView::default();
    let repaired = FilesView { damage_us: hours_ago_us(23), ..intact };
    for (files, status, why) in [
        (intact, Some(true), reason::NO_DAMAGE_FOUND),
        (FilesView { damage_us: hours_ago_us(25), ..intact }, Some(true), reason::NO_DAMAGE_FOUND),
        (repaired, Some(true), reason::FILES_REPAIRED),
        (FilesView { is_scrub_overdue: true, ..repaired }, None, reason::SCRUB_OVERDUE),
        (
            FilesView { damaged: 1, is_scrub_overdue: true, ..repaired },
            Some(false),
            reason::FILES_DAMAGED,
        ),
    ] {
        let mut observed = formed(3, 3);
        observed.pods[1].node.as_mut().unwrap().files = files;
        let finding = assess_files(&observed);
        assert_eq!((finding.status, finding.reason), (status, why));
        assert_eq!(finding.message.contains(": orders-1."), why != reason::NO_DAMAGE_FOUND);
    }
}

#[test]
fn damage_of_a_read_replica_counts() {
    let mut observed = formed(3, 3);
    let files = FilesView { damaged: 2, ..FilesView::default() };
    observed.read_replicas.pods.push(pod(10, Some(NodeView { files, ..member_node(10, 4) })));
    assert_eq!(assess_files(&observed).status, Some(false));
}

#[test]
fn files_are_unknown_without_an_answer() {
    assert_eq!(assess_files(&wanted(3)).status, None);
}
