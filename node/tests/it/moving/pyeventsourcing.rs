//! A system of pyeventsourcing runs on PostgreSQL, is moved, and continues with another environment.

use std::path::Path;

use reckon_testkit::install_server;
use tokio::process::Command;

use super::Fixture;

/// Runs the system once, and returns what it prints.
async fn run_system(programs: &Path, variables: &[(&str, &str)]) -> String {
    let node = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut python = Command::new(programs.join("python3"));
    python.arg("-B").arg(node.join("tests/it/moving/bank.py")).envs(variables.iter().copied());
    let ran = python.env("PYTHONPATH", node.join("clients/python/src")).output().await.unwrap();
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    String::from_utf8(ran.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn system_continues_with_another_environment() {
    let Some(programs) = install_server("eventsourcing") else { return };
    let Some(fixture) = Fixture::start("SELECT 1").await else { return };
    let port = fixture.database.address.port().to_string();
    let on_postgres = [
        ("PERSISTENCE_MODULE", "eventsourcing.postgres"),
        ("COURSES_PERSISTENCE_MODULE", "eventsourcing.dcb.postgres_tt"),
        ("POSTGRES_HOST", "127.0.0.1"),
        ("POSTGRES_PORT", &port),
        ("POSTGRES_DBNAME", "app"),
        ("POSTGRES_USER", "app"),
        ("POSTGRES_PASSWORD", "secret"),
    ];
    assert_eq!(
        run_system(&programs, &on_postgres).await,
        "balance=30 counted=3 first=1 enrolled=1\n"
    );
    // Failed transactions leave such gaps in the notification ids.
    fixture.database.query("SELECT setval('bank_events_notification_id_seq', 1000)").await;
    assert_eq!(
        run_system(&programs, &on_postgres).await,
        "balance=60 counted=6 first=1 enrolled=2\n"
    );

    for table in ["bank_events", "audit_events", "courses_events_tt_main"] {
        let ran = fixture.run(&["--preset", "pyeventsourcing", "--table", table, "--finish"]).await;
        ran.check(0, &["every stream equals"]);
        assert!(!ran.printed.contains("the time is missing"), "{}", ran.printed);
    }
    let endpoint = fixture.store.nodes[0].endpoint();
    let on_reckon =
        [("PERSISTENCE_MODULE", "reckon.eventsourcing"), ("RECKON_ENDPOINTS", &endpoint)];
    assert_eq!(
        run_system(&programs, &on_reckon).await,
        "balance=90 counted=9 first=1 enrolled=3\n"
    );
    assert_eq!(
        run_system(&programs, &on_reckon).await,
        "balance=120 counted=12 first=1 enrolled=4\n"
    );

    let again =
        fixture.run(&["--preset", "pyeventsourcing", "--table", "bank_events", "--finish"]).await;
    again.check(1, &["is in the store, but not in the table"]);
}
