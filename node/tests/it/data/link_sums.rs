//! An aggregation over the stream of a link that has stopped at an event.

use reckon_testkit::{Store, reckon, reckon_fails};

use crate::command_table::check_commands;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_member_refuses_sum_of_failed_link() {
    const SUM: &str = "aggregate $link:large --sum total";
    let store = Store::start(3);
    let leader = &store.nodes[store.at_newest_level().await];
    for data in [r#"{"total":200}"#, "{}", r#"{"total":300}"#] {
        reckon(leader, &["append", "a", "--type", "T", "--data", data]);
    }
    let create = "link create large --stream a --backfill --start --filter event.data.total>100";
    reckon(leader, &create.split(' ').collect::<Vec<_>>());
    reckon_fails(leader, &["link", "wait", "large"]);
    for node in &store.nodes {
        check_commands(
            node,
            &[
                (SUM, "error: has failed at position"),
                ("aggregate --prefix $link: --include-system --sum total", "error: has failed"),
                ("aggregate --prefix a --include-system --sum total", ""),
                (&format!("{SUM} --to 1"), "error: has failed"),
                (&format!("{SUM} --until now"), "error: has failed"),
                (&format!("{SUM} --to 0"), ""),
                (&format!("{SUM} --accept-incomplete"), ""),
            ],
        );
    }
    reckon(leader, &["link", "stop", "large"]);
    check_commands(leader, &[(SUM, "error: is stopped at position")]);
    reckon(leader, &["link", "update", "large", "--skip-failed"]);
    reckon(leader, &["link", "start", "large"]);
    reckon(leader, &["link", "wait", "large"]);
    reckon(leader, &["link", "stop", "large"]);
    assert_eq!(reckon(leader, &SUM.split(' ').collect::<Vec<_>>()), "500\n");
}
