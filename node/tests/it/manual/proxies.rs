//! Runs the commands of the pages about the sidecar and the gateway.

use std::fs;

use reckon_security::files;
use reckon_testkit::Ports;

use super::page::{Page, assert_contains};
use crate::security::store::{SecureStore, days, member_pem};

const ENDPOINTS: &str = "store-1:7430,store-2:7430,store-3:7430";

/// Starts a store, and opens a page with its CA and a token in the files that the commands name.
async fn open(path: &str) -> (SecureStore, Page) {
    let store =
        SecureStore::start(1, "grants: [{to: {serviceAccount: shop/checkout}, can: ['*']}]").await;
    let page = Page::open(path, store.node(0));
    fs::write(page.folder().join("ca.crt"), &store.files[files::AUTHORITIES]).unwrap();
    for name in ["checkout.token", "support.token"] {
        fs::write(page.folder().join(name), store.token("shop/checkout")).unwrap();
    }
    (store, page)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sidecar_runs_as_documented() {
    let ((store, mut page), ports) = (open("operator/docs/sidecar.md").await, Ports::reserve());
    page.change("--port 7530", &format!("--port {}", ports.numbers[0]));
    page.change(ENDPOINTS, &store.node(0).endpoint());
    assert_contains(&page.run_until("reckon sidecar --port").await, &["reckon://shop/orders"]);
    page.start_next("the sidecar has started").await;
    page.run(&format!("reckon append a --type T -e localhost:{}", ports.numbers[0])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gateway_runs_as_documented() {
    let ((store, mut page), ports) = (open("operator/docs/gateway.md").await, Ports::reserve());
    let address = format!("127.0.0.1:{}", ports.numbers[0]);
    let stores = page.blocks("yaml")[0]
        .replace(&ENDPOINTS.replace(',', ", "), &store.node(0).endpoint())
        .replace("name: orders", "name: orders.shop")
        .replace("orders/ca.crt", "ca.crt");
    let pem = member_pem(&store.authority, days(-1, 1));
    for (name, content) in [("stores.yaml", &stores), ("gateway.crt", &pem), ("gateway.key", &pem)]
    {
        fs::write(page.folder().join(name), content).unwrap();
    }
    page.change("--stores", &format!("--listen {address} --stores"));
    page.change(
        "orders.shop.events.example.com:443",
        "events.example.com:443 --gateway-store orders.shop",
    );
    page.change("events.example.com:443", &address);
    page.start_next("the gateway has started").await;
    for (name, value) in [
        ("RECKON_ENDPOINTS", address.as_str()),
        ("RECKON_CA_FILE", "ca.crt"),
        ("RECKON_TOKEN_FILE", "support.token"),
    ] {
        page.set_variable(name, value);
    }
    page.run("reckon append orders-1 --type OrderPlaced --gateway-store orders.shop").await;
    let printed = page.run_until("reckon stores --node").await;
    assert_contains(&printed, &["OrderPlaced", "orders.shop  yes", r#""role":"leader""#]);
    page.start_next("STORE").await;
}
