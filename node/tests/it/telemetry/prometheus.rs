//! Checks the alerts and the dashboard of the chart with the programs of Prometheus.

use std::path::Path;
use std::process::Stdio;

use reckon_testkit::{Ports, eventually, one_node, read_all, reckon};
use serde_json::{Value, json};
use tokio::process::Command;

use super::new_append;

/// The values of all fields `expr`.
fn queries(value: &Value) -> Vec<String> {
    match value {
        Value::Array(items) => items.iter().flat_map(queries).collect(),
        Value::Object(fields) => {
            let own = fields.get("expr").and_then(Value::as_str).map(str::to_owned);
            own.into_iter().chain(fields.values().flat_map(queries)).collect()
        }
        _ => Vec::new(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs prometheus and promtool; .ci/release runs it"]
async fn alerts_are_valid_and_dashboard_has_data() {
    let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("../charts/reckon/files");
    let mut promtool = Command::new("promtool");
    let checked =
        promtool.args(["check", "rules"]).arg(files.join("alerts.yaml")).output().await.unwrap();
    assert!(checked.status.success(), "{checked:?}");
    let cases = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/telemetry/alert_cases.yaml");
    let tested = Command::new("promtool").args(["test", "rules", cases]).output().await.unwrap();
    assert!(tested.status.success(), "{tested:?}");

    let (store, client) =
        one_node(&["node.store_name=orders", "subscriptions.health_interval_ms=1000"]).await;
    let node = &store.nodes[0];
    reckon(node, &["subscription", "create", "audit", "--all"]);
    client.append(new_append("orders")).await.unwrap();
    reckon(node, &["consume", "audit", "--until-caught-up"]);
    let (folder, ports) = (tempfile::TempDir::new().unwrap(), Ports::reserve());
    let targets = json!({"targets": [format!("127.0.0.1:{}", node.http)], "labels": {"namespace": "shop", "pod": "orders-0"}});
    let job = json!({"job_name": "nodes", "scrape_interval": "1s", "static_configs": [targets]});
    std::fs::write(
        folder.path().join("prometheus.yml"),
        json!({"scrape_configs": [job]}).to_string(),
    )
    .unwrap();
    let address = format!("127.0.0.1:{}", ports.numbers[0]);
    let mut prometheus = Command::new("prometheus");
    prometheus.args([
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=data",
        "--web.listen-address",
        &address,
    ]);
    let _running = prometheus
        .current_dir(folder.path())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();

    let dashboard = serde_json::from_slice(&std::fs::read(files.join("dashboard.json")).unwrap());
    let all = queries(&dashboard.unwrap());
    assert!(all.len() >= 17, "{all:?}");
    for query in all {
        let query = query.replace("$namespace", "shop").replace("$store", "orders");
        eventually(&query, || async {
            client.append(new_append("orders")).await.unwrap();
            read_all(node).await.unwrap();
            let mut asking = Command::new("promtool");
            asking.args(["query", "instant", &format!("http://{address}"), &query]);
            let answer = String::from_utf8(asking.output().await.unwrap().stdout).unwrap();
            (answer.contains("=>") && !answer.contains("NaN")).then_some(())
        })
        .await;
    }
}
