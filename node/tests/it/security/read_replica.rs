//! A read replica in a store with TLS and tokens.

use reckon_api::v1::cluster_client::ClusterClient;
use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, eventually};

use super::store::{SecureStore, with_token};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lagging_replica_refuses_tokens_except_for_status() {
    let policy = r#"{"grants": [{"to": {"serviceAccount": "shop/all"}, "can": ["*"]}]}"#;
    let mut store =
        SecureStore::prepare(2, policy, &["formation.expect=1", "replica.lag_ms_max=2000"]);
    store.processes.nodes[1].set("formation.mode=replica");
    store.processes.nodes.iter_mut().for_each(NodeProcess::start);
    let (token, replica) = (store.token("shop/all"), ClusterClient::new(store.channel(1)));
    let call = async || {
        replica.clone().set_log_level(with_token(v1::SetLogLevelRequest::default(), &token)).await
    };
    eventually("the replica serves", || async {
        store.status(1).await.ok().filter(|status| status.ready)?;
        call().await.ok()
    })
    .await;

    store.node(0).pause();
    let refused = eventually("the replica refuses", || async { call().await.err() }).await;
    assert_eq!(Reason::of(&refused), Some(Reason::NotReady), "{refused}");
    replica.clone().status(with_token(v1::StatusRequest {}, &token)).await.unwrap();
}
