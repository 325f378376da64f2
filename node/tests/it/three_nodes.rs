//! Three real processes on loopback. Their kills test whether elections, retries and replays keep acknowledged events.
//! They do not test the loss of unsynced writes, since the page cache survives.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use reckon_api::v1::append_batch_response::Outcome;
use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, Store, append, eventually, read_all};
use tonic::Code;
use uuid::Uuid;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_events_survive_leader_failures() {
    let mut store = Store::start(3);
    let stop = Arc::new(AtomicBool::new(false));
    let acknowledged_so_far = Arc::new(AtomicUsize::new(0));
    store.ready().await;

    let writers: Vec<_> = (0..4)
        .map(|writer| {
            let endpoints: Vec<_> = store.nodes.iter().map(NodeProcess::streams).collect();
            let (stop, count) = (Arc::clone(&stop), Arc::clone(&acknowledged_so_far));
            tokio::spawn(async move {
                let stream = format!("writer-{writer}");
                let mut acknowledged = Vec::new();
                let mut turn = writer;
                while !stop.load(Ordering::Relaxed) {
                    let event_id = Uuid::now_v7().to_string();
                    // Sends the same event with the same id until a node acknowledges it.
                    loop {
                        let mut client = endpoints[turn % endpoints.len()].clone();
                        let mut request = tonic::Request::new(append(&stream, &event_id, "{}"));
                        request.set_timeout(std::time::Duration::from_secs(2));
                        if let Ok(answer) = client.append(request).await {
                            acknowledged.push((event_id, answer.into_inner().first_position));
                            count.fetch_add(1, Ordering::Relaxed);
                            break;
                        }
                        turn += 1;
                        tokio::task::yield_now().await;
                    }
                }
                (stream, acknowledged)
            })
        })
        .collect();

    for _ in 0..3 {
        let before = acknowledged_so_far.load(Ordering::Relaxed);
        eventually("appends are acknowledged", || async {
            (acknowledged_so_far.load(Ordering::Relaxed) > before + 50).then_some(())
        })
        .await;
        let leader = store.ready().await;
        store.nodes[leader].kill();
        let at_the_kill = acknowledged_so_far.load(Ordering::Relaxed);
        eventually("the other nodes acknowledge appends", || async {
            (acknowledged_so_far.load(Ordering::Relaxed) > at_the_kill + 50).then_some(())
        })
        .await;
        store.nodes[leader].start();
        store.ready().await;
    }
    stop.store(true, Ordering::Relaxed);

    let mut expected = HashMap::new();
    for writer in writers {
        let (stream, acknowledged) = writer.await.expect("a writer does not panic");
        expected.insert(stream, acknowledged);
    }
    store.ready().await;
    for node in &store.nodes {
        let events = read_all(node).await.expect("every node serves reads");
        for (index, event) in events.iter().enumerate() {
            assert_eq!(event.position, index as u64, "positions have no gap");
        }
        for (stream, acknowledged) in &expected {
            let own: Vec<_> = events.iter().filter(|event| event.stream_id == *stream).collect();
            for (index, event) in own.iter().enumerate() {
                assert_eq!(event.version, index as u64, "versions have no gap");
            }
            let stored: Vec<_> =
                own.iter().map(|event| (event.event_id.clone(), event.position)).collect();
            assert_eq!(&stored, acknowledged, "each acknowledged event exists once and in order");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_accepts_every_request() {
    let store = Store::start(3);
    store.ready().await;
    for (index, node) in store.nodes.iter().enumerate() {
        let stream = format!("order-{index}");
        let mut request = append(&stream, &Uuid::now_v7().to_string(), "{\"n\":1}");
        request.appends[0].expectation =
            Some(v1::Expectation { kind: Some(v1::expectation::Kind::Version(-1)) });
        let answer = node.streams().append(request.clone()).await.expect("an answer").into_inner();
        assert_eq!(answer.streams[0].last_version, 0);

        let again = node.streams().append(request.clone()).await.expect("a retry").into_inner();
        assert_eq!(again, answer, "a retried append returns the first result");

        request.appends[0].events[0].event_id = Some(Uuid::now_v7().to_string());
        let refused = node.streams().append(request).await.expect_err("the stream exists");
        assert_eq!(refused.code(), Code::FailedPrecondition);
        assert_eq!(Reason::of(&refused), Some(Reason::WrongExpectedVersion));

        // Reads are linearizable by default, so every node returns the event.
        for other in &store.nodes {
            let events = read_all(other).await.expect("a read");
            assert!(events.iter().any(|event| event.stream_id == stream), "{}", other.name);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_names_the_leader_in_batch_answers() {
    let store = Store::start(3);
    let leader = store.ready().await;
    let address = store.nodes[leader].endpoint();
    for (index, node) in store.nodes.iter().enumerate() {
        let append = append("orders", &Uuid::now_v7().to_string(), "{}");
        let request =
            v1::AppendBatchRequest { append: Some(append), timeout_ms: 0, ..Default::default() };
        let answers = node.streams().append_batch(futures::stream::iter([request])).await;
        let answer = answers.expect("answers").into_inner().message().await.expect("an answer");
        let answer = answer.expect("an append is answered");
        assert!(matches!(answer.outcome, Some(Outcome::Appended(_))), "{answer:?}");
        let named = if index == leader { "" } else { address.as_str() };
        assert_eq!(answer.leader, named, "{}", node.name);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarded_appends_get_their_own_answers() {
    let store = Store::start(3);
    let leader = store.at_newest_level().await;
    let (follower, address) =
        (store.nodes[(leader + 1) % 3].streams(), store.nodes[leader].endpoint());
    let check = async |number: usize| {
        let stream = format!("order-{number}");
        let (conflicts, is_proxied) = (number.is_multiple_of(3), number.is_multiple_of(2));
        let mut request = tonic::Request::new(append(&stream, &Uuid::new_v4().to_string(), "{}"));
        let kind = Some(v1::expectation::Kind::Version(if conflicts { 7 } else { -1 }));
        request.get_mut().appends[0].expectation = Some(v1::Expectation { kind });
        if is_proxied {
            request.metadata_mut().insert(reckon_api::proxy::PROXY_HEADER, 1.into());
        }
        let answer = follower.clone().append(request).await;
        if conflicts {
            let refused = answer.unwrap_err();
            assert_eq!(Reason::of(&refused), Some(Reason::WrongExpectedVersion));
            return assert!(refused.message().contains(&stream), "{refused:?}");
        }
        let (headers, appended, _) = answer.unwrap().into_parts();
        assert_eq!(appended.streams[0].stream_id, stream);
        let named = headers.get("reckon-leader").map(|it| it.to_str().unwrap());
        assert_eq!(named, (!is_proxied).then_some(address.as_str()));
    };
    futures::future::join_all((100..400).map(check)).await;
    assert_eq!(read_all(&store.nodes[leader]).await.unwrap().len(), 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn linearizable_reads_need_exactly_a_quorum() {
    for size in [3, 5] {
        let store = Store::start(size);
        let leader = store.ready().await;
        let (quorum, node) = (size / 2 + 1, |number: usize| &store.nodes[(leader + number) % size]);
        for running in (quorum..=size).rev() {
            for reader in (0..running).map(node) {
                eventually("a quorum serves reads", || async { read_all(reader).await.ok() }).await;
            }
            node(running - 1).pause();
        }
        let reads = futures::future::join_all((0..quorum - 1).map(node).map(read_all)).await;
        assert!(reads.iter().all(Result::is_err), "{size} voters");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn terminated_leader_transfers_leadership_and_exits_cleanly() {
    let mut store = Store::start(3);
    let leader = store.ready().await;
    let old = store.nodes[leader].status().await.expect("a status");
    assert!(store.nodes[leader].terminate(), "SIGTERM ends the process cleanly");
    let next = store.ready().await;
    let new = store.nodes[next].status().await.expect("a status");
    assert_ne!(new.leader_id, old.node_id);
    assert!(new.term > old.term);

    store.nodes[leader].start();
    store.ready().await;
    let back = store.nodes[leader].status().await.expect("a status");
    assert_eq!(back.node_id, old.node_id, "a node keeps its id after a restart");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clean_stop_logs_no_error() {
    let mut store = Store::start(3);
    let follower = (store.ready().await + 1) % 3;
    let node = &mut store.nodes[follower];
    // An unfinished request keeps the process running for a second after Raft has stopped.
    let mut probe = std::net::TcpStream::connect(("127.0.0.1", node.http)).unwrap();
    std::io::Write::write_all(&mut probe, b"GET /readyz HTTP/1.1\r\n").unwrap();
    node.status().await.unwrap();
    assert!(node.terminate());
    let log = std::fs::read_to_string(node.data.with_extension("log")).unwrap();
    assert!(log.contains("the node is shutting down") && !log.contains("ERROR"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_emptied_volume_becomes_new_member() {
    let mut store = Store::start(3);
    let leader = store.ready().await;
    let victim = (leader + 1) % 3;
    let old = store.nodes[victim].status().await.expect("a status");
    store.nodes[leader]
        .streams()
        .append(append("kept", &Uuid::now_v7().to_string(), "{}"))
        .await
        .expect("an append");

    store.nodes[victim].kill();
    std::fs::remove_dir_all(&store.nodes[victim].data).expect("the volume is emptied");
    store.nodes[victim].start();
    let new = eventually("the node joins", || async {
        let status = store.nodes[victim].status().await.ok()?;
        (status.node_id != 0).then_some(status)
    })
    .await;
    assert_eq!(new.cluster_id, old.cluster_id);
    assert_ne!(new.node_id, old.node_id, "an id is never used twice");
    assert_ne!(new.volume_id, old.volume_id);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_without_its_log_refuses_to_start() {
    let mut store = Store::start(1);
    store.ready().await;
    store.nodes[0].kill();
    let log = store.nodes[0].data.join("log");
    std::fs::remove_dir_all(&log).expect("the log is lost");
    std::fs::create_dir(&log).expect("an empty folder in its place");

    store.nodes[0].start();
    assert!(!store.nodes[0].wait_for_exit().await, "a member without its log exits with an error");
    assert_eq!(
        std::fs::read_dir(&log).expect("the folder").count(),
        0,
        "the node does not create a new log"
    );
}
