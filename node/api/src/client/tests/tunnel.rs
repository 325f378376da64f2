//! Tests of a client whose connections go through a tunnel, with names that are not in DNS.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::net::TcpStream;

use super::*;
use crate::connect::{Stream, Tunnel};

#[derive(Debug, Default)]
struct Names {
    known: HashMap<String, SocketAddr>,
    opened: Mutex<Vec<String>>,
}

impl Tunnel for Names {
    fn open(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let name = format!("{host}:{port}");
        let known = self.known.get(&name).copied();
        self.opened.lock().unwrap().push(name);
        async move {
            let address = known.ok_or(io::ErrorKind::NotFound)?;
            Ok(Box::new(TcpStream::connect(address).await?) as Box<dyn Stream>)
        }
        .boxed()
    }
}

#[tokio::test]
async fn named_leader_is_reached_through_the_tunnel() {
    let (follower, leader) = replicas(vec![], vec![]).await;
    let named = |name: &str| format!("orders-{name}.orders-peers.shop.svc:7430");
    follower.script([Act::Refuse(Reason::NotLeader, vec![("leader", named("1"))])]);
    let known = HashMap::from([(named("0"), follower.address), (named("1"), leader.address)]);
    let tunnel = Arc::new(Names { known, ..Names::default() });
    let client = Client::through(options([named("0")]), tunnel.clone()).unwrap();
    fill(&client, &["a", "b"], 1).await;
    assert_eq!((follower.calls().len(), leader.calls().len()), (1, 2));
    assert_eq!(*tunnel.opened.lock().unwrap(), [named("0"), named("1")]);
}

#[tokio::test]
async fn stalled_node_behind_one_address_gets_new_connection() {
    for reason in [Reason::NoQuorum, Reason::DeadlineExceeded, Reason::OutcomeUnknown] {
        let server = one([refuse(reason)]).await;
        let known = HashMap::from([("orders:7430".to_owned(), server.address)]);
        let tunnel = Arc::new(Names { known, ..Names::default() });
        fill(&Client::through(options(["orders:7430"]), tunnel.clone()).unwrap(), &["a"], 1).await;
        assert_eq!(tunnel.opened.lock().unwrap().len(), 2, "{reason:?}");
    }
}

#[tokio::test]
async fn endpoint_unknown_to_the_tunnel_is_unreachable() {
    let server = one([]).await;
    let known = HashMap::from([("orders-1:7430".to_owned(), server.address)]);
    let tunnel = Arc::new(Names { known, ..Names::default() });
    let client = Client::through(options(["orders-0:7430", "orders-1:7430"]), tunnel).unwrap();
    fill(&client, &["a"], 1).await;
    assert_eq!(server.calls().len(), 1);
}

#[tokio::test]
async fn opening_a_tunnel_has_a_timeout() {
    #[derive(Debug)]
    struct Endless;
    impl Tunnel for Endless {
        fn open(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
            futures::future::pending().boxed()
        }
    }
    let options =
        Options { connect_timeout: Duration::from_millis(10), ..options(["orders-0:7430"]) };
    let client = Client::through(options, Arc::new(Endless)).unwrap();
    let error = client.status("orders-0:7430").await.unwrap_err();
    assert!(matches!(error, Error::Unreachable { .. }), "{error:?}");
}
