//! A restore to a time gives the state of that time, or is refused unless the caller accepts what it lacks.

use std::fs;

use http::StatusCode;
use reckon_api::v1::restore_request::Point;
use reckon_api::{Reason, v1};
use reckon_node::environment::Environment;
use reckon_testkit::{
    NodeProcess, RequestFault, S3Server, Store, eventually, reckon, reckon_fails,
};
use tonic::Status;

use super::support::{BackupFolder, append, back_up, restore};
use super::uploads::{
    append_and_upload, increments, prepare, start, start_empty, uploaded, wait_for_status,
};

fn now_us() -> u64 {
    (Environment::system().clock)()
}

async fn plan(node: &NodeProcess, url: &str, time_us: u64) -> Result<(u64, Vec<String>), Status> {
    let restore = Some(v1::RestoreRequest {
        url: url.to_owned(),
        point: Some(Point::TimeUs(time_us)),
        ..Default::default()
    });
    let ask = async |restore| node.backups().plan_restore(v1::PlanRestoreRequest { restore }).await;
    let by_default = ask(restore.clone()).await.err().and_then(|it| Reason::of(&it));
    let accepting = restore.map(|it| v1::RestoreRequest { accept_incomplete: true, ..it });
    let plan = ask(accepting).await?.into_inner();
    let lacks_events = plan.notices.iter().any(|it| !it.contains("other changes"));
    assert_eq!(by_default, lacks_events.then_some(Reason::BackupIncomplete), "{plan:?}");
    Ok((plan.point.expect("a point").position, plan.notices))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn later_change_of_a_subscription_is_undone() {
    let folder = BackupFolder::new();
    let (url, mut store) = (folder.url(), prepare(1, &folder.url()));
    start(&mut store).await;
    let node = &store.nodes[0];
    reckon(node, &["subscription", "create", "billing", "--stream", "a"]);
    let end = append_and_upload(node, "a").await;
    let time_us = now_us();
    reckon(node, &["subscription", "delete", "billing", "--yes"]);
    node.write_checkpoint().await;
    append_and_upload(node, "a").await;

    let new = start_empty(None).await;
    let restored = restore(&new.nodes[0], &url, "new", Some(Point::TimeUs(time_us))).await;
    let restored = restored.expect("a restore");
    assert_eq!((restored.position, restored.notices), (end, vec![]));
    assert!(reckon(&new.nodes[0], &["subscription", "list"]).contains("billing"));

    let (_, notices) = plan(node, &url, u64::MAX).await.expect("a plan");
    assert!(notices[0].contains("knows the store only up to"), "{notices:?}");
    fs::write(increments(&folder).pop().expect("an increment"), "damage").expect("a file");
    let refused = plan(node, &url, u64::MAX).await.expect_err("the point is damaged");
    assert_eq!(Reason::of(&refused), Some(Reason::BackupDamaged), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_increment_of_a_time_is_named() {
    let folder = BackupFolder::new();
    let (url, mut store) = (folder.url(), prepare(1, &folder.url()));
    start(&mut store).await;
    let node = &store.nodes[0];
    let kept = append_and_upload(node, "a").await;
    let earlier = increments(&folder);
    append_and_upload(node, "a").await;
    let time_us = now_us();
    let lost: Vec<_> = increments(&folder).into_iter().filter(|it| !earlier.contains(it)).collect();
    append_and_upload(node, "a").await;
    drop(store);
    lost.iter().try_for_each(fs::remove_file).expect("files");

    let (position, notices) =
        plan(&start_empty(None).await.nodes[0], &url, time_us).await.expect("a plan");
    assert_eq!(position, kept);
    assert!(notices[0].ends_with("an increment before that one is missing"), "{notices:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn time_in_an_outage_names_both_points() {
    let Some(server) = S3Server::start().await else { return };
    let (url, mut store) = (S3Server::url(), prepare(1, &S3Server::url()));
    server.configure(&mut store.nodes[0]);
    start(&mut store).await;
    let node = &store.nodes[0];
    let before = append_and_upload(node, "before").await;
    server.inject(|_| Some(RequestFault::Answer(StatusCode::FORBIDDEN)));
    let quiet_us = now_us();
    append(node, "during").await;
    wait_for_status(node, |status| !status.error.is_empty()).await;
    let time_us = now_us();
    // A merge joins these events with those before the outage.
    for _ in 0..9 {
        append(node, "during").await;
        node.write_checkpoint().await;
    }
    server.release();
    let after = uploaded(node).await;

    let mut new = start_empty(Some(&server)).await;
    let empty = &mut new.nodes[0];
    assert_eq!(plan(empty, &url, quiet_us).await.expect("a plan"), (before, vec![]));
    let (position, notices) = plan(empty, &url, time_us).await.expect("a plan");
    let names = |position| notices[0].contains(&format!("below position {position},"));
    assert!(position == before && names(before) && names(after), "{notices:?}");
    let point = format!("position:{}", before + 1);
    let command = ["restore", "--from", &url, "--cluster-id", "new", "--point", &point];
    assert!(reckon_fails(empty, &command).contains("BACKUP_INCOMPLETE"));
    let restored = restore(empty, &url, "new", Some(Point::TimeUs(time_us))).await;
    let restored = restored.expect("a restore");
    assert_eq!((restored.position, &restored.notices), (position, &notices));

    empty.kill();
    empty.start();
    let origin = eventually("a status", || async { empty.status().await.ok()?.origin }).await;
    assert_eq!(origin.notices, notices);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quiet_time_between_backups_has_no_notice() {
    let folder = BackupFolder::new();
    let (url, store) = (folder.url(), Store::start_with(1, &[]));
    let node = &store.nodes[store.at_newest_level().await];
    append(node, "a").await;
    let first = back_up(node, &url).await.expect("a backup").backup.expect("a backup").position;
    let quiet_us = now_us();
    append(node, "a").await;
    let busy_us = now_us();
    append(node, "a").await;
    back_up(node, &url).await.expect("a backup");
    assert_eq!(plan(node, &url, quiet_us).await.expect("a plan"), (first, vec![]));
    let (position, notices) = plan(node, &url, busy_us).await.expect("a plan");
    assert!(position == first && notices[0].contains("may lack events"), "{notices:?}");

    // Unlike a new subscription, this change adds no system event.
    reckon(node, &["backup", "take-over"]);
    let changed_us = now_us();
    append(node, "a").await;
    back_up(node, &url).await.expect("a backup");
    let (_, notices) = plan(node, &url, changed_us).await.expect("a plan");
    assert!(notices[0].contains("may lack other changes"), "{notices:?}");
    let shown = reckon(node, &["restore", "--from", &url, "--dry-run"]);
    assert!(shown.contains("would be restored"), "{shown}");
}
