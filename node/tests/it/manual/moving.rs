//! The page about the move from PostgreSQL.

use std::fs;

use reckon_testkit::{PostgresServer, Store};

use super::page::{Page, assert_contains};

#[tokio::test]
async fn table_moves_as_documented() {
    let Some(database) = PostgresServer::start().await else { return };
    let store = Store::start(1);
    let node = &store.nodes[store.at_newest_level().await];
    let mut page = Page::open("node/docs/moving.md", node);
    database.query(page.blocks("sql")[0]).await;
    fs::write(page.folder().join("move.sql"), page.blocks("sql")[1]).unwrap();
    page.change("export RECKON_POSTGRES_URL=", "export EXAMPLE_URL=");
    page.set_variable("RECKON_POSTGRES_URL", &database.url());

    let printed = page.run_until("reckon-connect import --query-file move.sql --follow").await;
    assert_contains(&printed, &[page.blocks("text")[0], r#""tags":["customer:ada"]"#]);
    page.start_next("has caught up").await;
    let printed = page.run_rest().await;
    assert_contains(&printed, &[page.blocks("text")[1], "2024-03-02T09:30:00.000Z  OrderPaid"]);
}
