//! Health probes and consistency checks between three real processes on loopback, with and without failed members.

use std::net::TcpListener;

use futures::StreamExt as _;
use reckon_api::Reason;
use reckon_api::client::{Client, Options};
use reckon_api::v1::watch_health_response::Message;
use reckon_api::v1::{self, CheckKind, ConsistencyResult, HealthState, ProbeType, check::Data};
use reckon_testkit::{NodeProcess, Ports, Store, append, envelope, eventually};
use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tonic::{Status, Streaming};
use uuid::Uuid;

/// The shortest intervals that are allowed, so that tests do not wait for probes.
const SHORT_INTERVALS: [&str; 4] = [
    "health.probe_interval_ms=200",
    "health.probe_timeout_ms=500",
    "health.probe_failures=2",
    "health.consistency_interval_ms=1000",
];

async fn start_store() -> (Store, usize) {
    let store = Store::start_with(3, &SHORT_INTERVALS);
    let leader = store.ready().await;
    (store, leader)
}

async fn check(node: &NodeProcess, checks: &[CheckKind]) -> Result<v1::ConsistencyReport, Status> {
    let checks = checks.iter().map(|kind| i32::from(*kind)).collect();
    let answer = node.health().check_now(v1::CheckNowRequest { checks }).await?.into_inner();
    answer.report.ok_or_else(|| Status::internal("no report"))
}

/// Waits until a node reports this result.
async fn wait_for_result(node: &NodeProcess, result: ConsistencyResult) -> v1::ConsistencyReport {
    eventually(result.as_str_name(), || async {
        let report = check(node, &[]).await.ok()?;
        (report.result() == result).then_some(report)
    })
    .await
}

/// The next notice that a member has changed to this state.
async fn notice(
    watching: &mut Streaming<v1::WatchHealthResponse>,
    node_id: u64,
    to: HealthState,
) -> v1::HealthNotice {
    let until = async {
        loop {
            let message = watching
                .message()
                .await
                .expect("a watch")
                .expect("the server does not end a watch");
            if let Some(Message::Notice(notice)) = message.message
                && notice.node_id == node_id
                && notice.to() == to
            {
                return notice;
            }
        }
    };
    tokio::time::timeout(reckon_testkit::DEADLINE, until).await.expect("a notice")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_member_fails_and_recovers_after_restart() {
    let (mut store, leader) = start_store().await;
    let victim = (leader + 1) % 3;
    let victim_id = store.nodes[victim].status().await.expect("a status").node_id;
    wait_for_result(&store.nodes[leader], ConsistencyResult::Healthy).await;

    let mut watching = store.nodes[leader]
        .health()
        .watch_health(v1::WatchHealthRequest::default())
        .await
        .expect("a watch")
        .into_inner();
    let first = watching.message().await.expect("a watch").expect("the current state");
    let Some(Message::Current(current)) = first.message else { panic!("{first:?}") };
    assert_eq!(current.members.len(), 2, "the state of all other members");

    store.nodes[victim].kill();
    let suspect = notice(&mut watching, victim_id, HealthState::Suspect).await;
    let failed = notice(&mut watching, victim_id, HealthState::Failed).await;
    assert!(failed.number > suspect.number);
    assert_eq!(failed.from(), HealthState::Suspect);
    assert!(!failed.error.is_empty());
    let address = store.nodes[victim].endpoint();
    assert_eq!(failed.client_address, address, "the notice has the address for clients");
    let report = wait_for_result(&store.nodes[leader], ConsistencyResult::Degraded).await;
    let Some(Data::Quorum(quorum)) = &report.checks[3].data else { panic!("{report:#?}") };
    assert_eq!((quorum.total, quorum.available, quorum.can_lose), (3, 2, 0));
    let Some(Data::Membership(members)) = &report.checks[0].data else { panic!("{report:#?}") };
    assert_eq!(members.failed[0].node_id, victim_id);

    store.nodes[victim].start();
    let recovered = notice(&mut watching, victim_id, HealthState::Healthy).await;
    assert_eq!((recovered.from(), recovered.error.as_str()), (HealthState::Failed, ""));
    wait_for_result(&store.nodes[leader], ConsistencyResult::Healthy).await;

    let view = eventually("all members are healthy", || async {
        let answer = store.nodes[leader].health().health(v1::HealthRequest {}).await;
        let view = answer.ok()?.into_inner();
        let well = view.members.iter().all(|member| member.state() == HealthState::Healthy);
        well.then_some(view)
    })
    .await;
    assert!(view.notices.contains(&recovered), "the node keeps recent notices");
}

#[tokio::test]
async fn client_watch_limit_does_not_affect_other_watches() {
    let store = Store::start(1);
    store.ready().await;
    let node = &store.nodes[0];
    // The number of calls per connection is limited, so the watches use four connections.
    let connections = [(); 4].map(|()| node.health());
    let mut listening = Vec::new();
    let refused = loop {
        let mut connection = connections[listening.len() % connections.len()].clone();
        match connection.watch_health(v1::WatchHealthRequest { client: true }).await {
            Ok(watching) => listening.push(watching),
            Err(refused) => break refused,
        }
    };
    assert_eq!(Reason::of(&refused), Some(Reason::TooManyRequests));
    assert_eq!(listening.len(), 1_024);
    let watching = node.health().watch_health(v1::WatchHealthRequest::default()).await;
    let first = watching.expect("a watch").into_inner().message().await.expect("a watch");
    assert!(matches!(first.and_then(|it| it.message), Some(Message::Current(_))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_remaining_member_reports_no_quorum() {
    let (mut store, leader) = start_store().await;
    let left = (leader + 1) % 3;
    // The client starts with another node, which is killed.
    let endpoints = [leader, left].map(|index| store.nodes[index].endpoint());
    let client = Client::new(Options::new(endpoints)).expect("a client");
    wait_for_result(&store.nodes[left], ConsistencyResult::Healthy).await;
    let mut watching = client.watch_status();
    let mut seen_results = Vec::new();
    let mut until = async |result: ConsistencyResult| {
        let reports = async {
            while seen_results.last() != Some(&result) {
                match watching.next().await.expect("the client does not end a watch") {
                    Ok(report) => seen_results.push(report.result()),
                    Err(error) => assert!(error.retryable(), "{error}"),
                }
            }
        };
        tokio::time::timeout(reckon_testkit::DEADLINE, reports).await.expect("a report");
    };
    until(ConsistencyResult::Healthy).await;

    for index in (0..3).filter(|index| *index != left) {
        store.nodes[index].kill();
    }
    until(ConsistencyResult::NoQuorum).await;
    let report = wait_for_result(&store.nodes[left], ConsistencyResult::NoQuorum).await;
    let Some(Data::Quorum(quorum)) = &report.checks[3].data else { panic!("{report:#?}") };
    assert_eq!((quorum.available, quorum.required, quorum.margin), (1, 2, -1));

    for index in (0..3).filter(|index| *index != left) {
        store.nodes[index].start();
    }
    until(ConsistencyResult::Healthy).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probe_settings_can_change_at_runtime() {
    let (mut store, leader) = start_store().await;
    let node = &store.nodes[leader];
    let endpoint = node.endpoint();
    let client = Client::new(Options::new([endpoint.clone()])).expect("a client");
    let ask = || client.configure_health(&endpoint, v1::ConfigureHealthRequest::default());
    let before = ask().await.expect("settings");
    assert_eq!((before.probe_interval_ms, before.probe_failures), (200, 2));

    let bad = v1::ConfigureHealthRequest {
        probe_failures: Some(1),
        probe_interval_ms: Some(1),
        ..Default::default()
    };
    let refused = client.configure_health(&endpoint, bad).await.expect_err("a bad value");
    assert_eq!(refused.reason(), Some(Reason::LimitExceeded));
    assert_eq!(refused.value("limit"), Some("probe_interval_ms"));
    assert_eq!(refused.value("minimum"), Some("200"));
    assert_eq!(ask().await.expect("settings"), before);

    // With `probe_failures` 1, a member changes to failed at once and is never suspect.
    let mut change = v1::ConfigureHealthRequest { probe_failures: Some(1), ..Default::default() };
    change.set_probe_type(ProbeType::Ping);
    let changed = client.configure_health(&endpoint, change).await.expect("settings");
    assert_eq!((changed.probe_failures, changed.probe_type()), (1, ProbeType::Ping));
    let victim = (leader + 1) % 3;
    let victim_id = store.nodes[victim].status().await.expect("a status").node_id;
    eventually("the first probes are answered", || async {
        let view = client.health(v1::HealthRequest {}).await.ok()?;
        view.members.iter().all(|it| it.state() == HealthState::Healthy).then_some(())
    })
    .await;
    let mut watching = store.nodes[leader]
        .health()
        .watch_health(v1::WatchHealthRequest::default())
        .await
        .expect("a watch")
        .into_inner();
    store.nodes[victim].kill();
    let failed = notice(&mut watching, victim_id, HealthState::Failed).await;
    assert_eq!(failed.from(), HealthState::Healthy);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_probe_and_check_runs_on_request() {
    let (store, leader) = start_store().await;
    let node = &store.nodes[leader];
    // The `store` probe reads an event.
    let request = append("orders", &Uuid::now_v7().to_string(), "{}");
    node.streams().append(request).await.expect("an append");
    let other = store.nodes[(leader + 1) % 3].status().await.expect("a status").node_id;
    for kind in [ProbeType::Ping, ProbeType::Rpc, ProbeType::Store] {
        // A busy machine may exceed the short timeout.
        eventually("the probe is answered", || async {
            let request = v1::ProbeNowRequest { r#type: kind.into(), node_id: other };
            let answer = node.health().probe_now(request).await.expect("probes").into_inner();
            let [probed] = answer.results.as_slice() else { panic!("{answer:?}") };
            assert_eq!((probed.node_id, probed.r#type()), (other, kind));
            probed.answered.then_some(())
        })
        .await;
    }
    let all = v1::ProbeNowRequest::default();
    let results = node.health().probe_now(all).await.expect("probes").into_inner().results;
    assert_eq!(results.iter().filter(|probed| probed.r#type() == ProbeType::Rpc).count(), 2);

    let own = node.status().await.expect("a status").node_id;
    for invalid_id in [own, 77] {
        let request = v1::ProbeNowRequest { r#type: 0, node_id: invalid_id };
        let refused = node.health().probe_now(request).await.expect_err("no other member");
        assert_eq!(Reason::of(&refused), Some(Reason::UnknownMember));
    }

    for kind in [
        CheckKind::MembershipConsensus,
        CheckKind::LeaderConsensus,
        CheckKind::LogConsistency,
        CheckKind::Quorum,
    ] {
        let report = check(node, &[kind]).await.expect("a report");
        assert_eq!(report.checks.len(), 1);
        assert_eq!(report.checks[0].kind(), kind);
    }
    let request = v1::CheckNowRequest { checks: vec![99] };
    let refused = node.health().check_now(request).await.expect_err("no such check");
    assert_eq!(Reason::of(&refused), Some(Reason::InvalidArgument));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_node_answers_only_ping_probes() {
    let (store, leader) = start_store().await;
    let victim = (leader + 1) % 3;
    let victim_id = store.nodes[victim].status().await.expect("a status").node_id;
    let node = &store.nodes[leader];
    store.nodes[victim].pause();
    let probed = async |kind: ProbeType| {
        let request = v1::ProbeNowRequest { r#type: kind.into(), node_id: victim_id };
        let answer = node.health().probe_now(request).await.expect("probes").into_inner();
        answer.results[0].answered
    };
    eventually("the kernel accepts the connection", || async {
        probed(ProbeType::Ping).await.then_some(())
    })
    .await;
    assert!(!probed(ProbeType::Rpc).await);
    assert!(!probed(ProbeType::Store).await);
    store.nodes[victim].resume();
    eventually("the resumed node answers", || async {
        probed(ProbeType::Store).await.then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_are_compared_at_common_seals() {
    let (store, leader) = start_store().await;
    let node = &store.nodes[leader];
    for _ in 0..3 {
        let request = append("orders", &Uuid::now_v7().to_string(), "{}");
        node.streams().append(request).await.expect("an append");
        let sealed = node.cluster().checkpoint(v1::CheckpointRequest { wait: true }).await;
        sealed.expect("a checkpoint");
    }
    let last = node.status().await.expect("a status");
    assert_eq!(last.seals.len(), 3, "{:?}", last.seals);
    assert_eq!(last.seals.last().map(|it| (it.seal, &it.digest)), Some((last.seal, &last.digest)));
    let compared = eventually("all members have the last seal", || async {
        let report = check(node, &[CheckKind::LogConsistency]).await.ok()?;
        let Some(Data::Log(log)) = report.checks[0].data.clone() else { return None };
        (log.seal_compared == last.seal).then_some(log)
    })
    .await;
    assert_eq!(compared.divergences, []);
    assert_eq!(compared.reports.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uninitialised_node_accepts_health_settings() {
    let store = Store::start_with(1, &["formation.mode=operator", "formation.expect=0"]);
    let node = &store.nodes[0];
    eventually("the node answers", || async { node.status().await.ok() }).await;
    let refused = check(node, &[]).await.expect_err("no store");
    assert_eq!(Reason::of(&refused), Some(Reason::NotInitialised));
    let refused = node.health().health(v1::HealthRequest {}).await.expect_err("no store");
    assert_eq!(Reason::of(&refused), Some(Reason::NotInitialised));
    let request = v1::ConfigureHealthRequest { probe_failures: Some(7), ..Default::default() };
    let settings = node.health().configure_health(request).await.expect("settings").into_inner();
    assert_eq!(
        settings.settings.map(|it| (it.probe_failures, it.probe_interval_ms)),
        Some((7, 2000))
    );
}

/// A member must not get requests of clients during a snapshot installation. The sender of the checkpoint accepts a
/// connection but never answers. So the installation lasts until the test cancels the request.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_is_not_ready_during_snapshot_installation() {
    let elsewhere = Store::start(1);
    elsewhere.ready().await;
    let event = append("s", &Uuid::now_v7().to_string(), "{}");
    elsewhere.nodes[0].streams().append(event).await.expect("an acknowledgement");
    let request = v1::CheckpointRequest { wait: true };
    elsewhere.nodes[0].cluster().checkpoint(request).await.expect("a checkpoint");
    let other = elsewhere.nodes[0].status().await.expect("a status");
    let request = v1::GetCheckpointRequest { envelope: Some(envelope(other.node_id + 1, &other)) };
    let offered = elsewhere.nodes[0].peers().get_checkpoint(request).await.expect("a checkpoint");

    let store = Store::start(3);
    let leader = store.ready().await;
    let node = &store.nodes[(leader + 1) % 3];
    let ready = async |wanted: bool| {
        eventually(if wanted { "the node is ready" } else { "the node is not ready" }, || async {
            (node.status().await.ok()?.ready == wanted).then_some(())
        })
        .await;
    };
    ready(true).await;
    let own = node.status().await.expect("a status");
    let leader_id = store.nodes[leader].status().await.expect("a status").node_id;
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let request = v1::InstallSnapshotRequest {
        envelope: Some(envelope(leader_id, &own)),
        vote: Some(v1::Vote { term: own.term, node_id: leader_id, committed: true }),
        checkpoint: offered.into_inner().checkpoint,
        checkpoint_file: None,
        history: Vec::new(),
        sender_address: silent.local_addr().expect("an address").to_string(),
    };
    let progress = node.peers().install_snapshot(request).await.expect("the installation starts");
    ready(false).await;
    drop(progress);
    ready(true).await;
}

/// Returns the services that a node lists in one version of the reflection protocol. Fails if one is not described. The
/// versions have equal messages of different types.
macro_rules! described_services {
    ($version:ident, $node:expr) => {{
        use tonic_reflection::pb::$version::server_reflection_client::ServerReflectionClient;
        use tonic_reflection::pb::$version::server_reflection_request::MessageRequest;
        use tonic_reflection::pb::$version::server_reflection_response::MessageResponse;
        use tonic_reflection::pb::$version::{ServerReflectionRequest, ServiceResponse};

        let mut client = ServerReflectionClient::new($node.channel());
        let mut ask = async |request: MessageRequest| {
            let request =
                ServerReflectionRequest { message_request: Some(request), ..Default::default() };
            let asked = client.server_reflection_info(futures::stream::iter([request])).await;
            let answer = asked.expect("an answer").into_inner().message().await;
            answer.expect("a message").expect("a message").message_response.expect("a response")
        };
        let MessageResponse::ListServicesResponse(listed) =
            ask(MessageRequest::ListServices(String::new())).await
        else {
            panic!("a list of services");
        };
        let names: Vec<String> =
            listed.service.into_iter().map(|ServiceResponse { name }| name).collect();
        for name in &names {
            let described = ask(MessageRequest::FileContainingSymbol(name.clone())).await;
            assert!(matches!(described, MessageResponse::FileDescriptorResponse(_)), "{name}");
        }
        names
    }};
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reflection_describes_every_service() {
    let store = Store::start(1);
    store.ready().await;
    for names in
        [described_services!(v1, &store.nodes[0]), described_services!(v1alpha, &store.nodes[0])]
    {
        assert!(names.iter().any(|name| name == "reckon.v1.Streams"), "{names:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_shows_crash_and_return_at_once() {
    let mut store = Store::start_with(3, &["health.consistency_interval_ms=3600000"]);
    let leader = store.at_newest_level().await;
    store.nodes.swap(0, leader);
    let endpoint = store.nodes[0].endpoint();
    let result = |words: &[&str]| {
        let ended = std::process::Command::new(reckon_testkit::command_line())
            .args(["status", "-e", &endpoint, "-o", "json"])
            .args(words)
            .output()
            .unwrap();
        serde_json::from_slice::<serde_json::Value>(&ended.stdout).unwrap()["consistency"]["result"]
            .clone()
    };
    assert_eq!(result(&["--wait", "healthy", "--timeout", "60s"]), "healthy");
    store.nodes[1].kill();
    assert_eq!(result(&[]), "degraded");
    store.nodes[1].start();
    eventually("the status is healthy", || async { (result(&[]) == "healthy").then_some(()) })
        .await;
}

/// Passes each connection on to an endpoint.
async fn pass_connections(listener: tokio::net::TcpListener, endpoint: String) {
    loop {
        let (mut near, _address) = listener.accept().await.unwrap();
        let Ok(mut far) = TcpStream::connect(&endpoint).await else { continue };
        tokio::spawn(async move { copy_bidirectional(&mut near, &mut far).await });
    }
}

async fn start_proxies(store: &Store, advertised: &Ports) -> Vec<JoinSet<()>> {
    let mut proxies = Vec::new();
    for (node, port) in store.nodes.iter().zip(advertised.numbers) {
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", port)).await.unwrap();
        let mut proxy = JoinSet::new();
        proxy.spawn(pass_connections(listener, node.endpoint()));
        proxies.push(proxy);
    }
    proxies
}

/// Starts a healthy store whose members advertise the ports of proxies to clients. The end of a proxy leaves its
/// connections open, like a firewall that refuses only new ones.
async fn start_behind_proxies(advertised: &Ports) -> (Store, Vec<JoinSet<()>>) {
    let mut store = Store::prepare(3, 3, &SHORT_INTERVALS);
    let proxies = start_proxies(&store, advertised).await;
    for (node, port) in store.nodes.iter_mut().zip(advertised.numbers) {
        node.set(&format!("advertise.client=127.0.0.1:{port}"));
        node.start();
    }
    for node in &store.nodes {
        wait_for_result(node, ConsistencyResult::Healthy).await;
    }
    (store, proxies)
}

fn has_handed_over(node: &NodeProcess) -> bool {
    let log = std::fs::read_to_string(node.data.with_extension("log")).unwrap();
    log.contains("no follower reaches the client port")
}

/// Waits until the node has completed so many further periodic checks.
async fn wait_for_checks(node: &NodeProcess, count: usize) {
    let mut last_us = 0;
    for _ in 0..=count {
        last_us = eventually("a newer report", || async {
            let answer = node.health().consistency(v1::ConsistencyRequest {}).await.ok()?;
            Some(answer.into_inner().report?.at_us).filter(|at_us| *at_us > last_us)
        })
        .await;
    }
}

#[tokio::test]
async fn leader_with_blocked_client_port_hands_over() {
    let advertised = Ports::reserve();
    let (store, mut proxies) = start_behind_proxies(&advertised).await;
    let blocked = store.ready().await;
    proxies[blocked].shutdown().await;
    let leader = eventually("another voter leads", || async {
        Some(store.ready().await).filter(|leader| *leader != blocked)
    })
    .await;
    assert!(has_handed_over(&store.nodes[blocked]));
    wait_for_result(&store.nodes[leader], ConsistencyResult::Healthy).await;
    for node in &store.nodes {
        node.connect().append(append("s", &Uuid::now_v7().to_string(), "{}")).await.unwrap();
    }
}

#[tokio::test]
async fn leader_stays_if_all_ports_are_blocked() {
    let advertised = Ports::reserve();
    let (store, proxies) = start_behind_proxies(&advertised).await;
    for mut proxy in proxies {
        proxy.shutdown().await;
    }
    // The operator asks only the leader.
    for node in &store.nodes {
        eventually("the check names the client address of the leader", || async {
            let leader = store.ready().await;
            let report = check(node, &[CheckKind::LeaderConsensus]).await;
            let report = report.ok().filter(|it| it.result() == ConsistencyResult::Degraded)?;
            let expected = format!("cannot connect to 127.0.0.1:{}", advertised.numbers[leader]);
            report.checks[0].message.contains(&expected).then_some(())
        })
        .await;
    }
    // A hand-over would follow the fourth check.
    wait_for_checks(&store.nodes[store.ready().await], 6).await;

    let _proxies = start_proxies(&store, &advertised).await;
    wait_for_result(&store.nodes[store.ready().await], ConsistencyResult::Healthy).await;
    assert!(!store.nodes.iter().any(has_handed_over));
}
