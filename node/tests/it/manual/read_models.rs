//! The page about read models.

use std::fs;

use reckon_testkit::{PostgresServer, Store, install_server, reckon};

use super::page::{Page, assert_contains};

#[tokio::test]
async fn read_models_work_as_documented() {
    let (Some(database), Some(python)) = (PostgresServer::start().await, install_server("duckdb"))
    else {
        return;
    };
    let store = Store::start_with_master_key(1, &[]);
    let node = &store.nodes[store.at_newest_level().await];
    let mut page = Page::open("node/docs/read-models.md", node);
    let code = page.blocks("sql").into_iter().chain(page.blocks("python"));
    for (name, code) in ["setup.sql", "orders.py", "totals.py"].into_iter().zip(code) {
        fs::write(page.folder().join(name), code.replace("127.0.0.1", &node.endpoint())).unwrap();
    }
    page.set_variable("RECKON_POSTGRES_URL", &database.url());
    page.set_variable("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/clients/python/src"));
    page.change("python3", &format!("'{}/python3' -B", python.display()));
    page.run_until("reckon-connect").await;
    page.start_next("starting").await;
    let printed = page.run_until("reckon subscription create orders-by-hand").await;
    assert_contains(&printed, &[page.blocks("text")[0]]);
    assert_contains(&printed, &[page.blocks("text")[1]]);

    let printed = page.run_rest().await;
    assert_contains(&printed, &page.blocks("text")[2].lines().collect::<Vec<_>>());
    assert!(printed.ends_with("\n120.00\n"), "{printed}");
    assert_contains(&reckon(node, &["aggregate", "orders-1", "--sum", "total"]), &["120"]);
    reckon(node, &["stream", "delete", "orders-1", "--yes"]);
    database.wait_for("TABLE orders_v1.orders", "orders-2|||f").await;
}
