//! Tests of the plan, with a simulated clock and simulated nodes that load their files at different times.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use reckon_api::v1;
use reckon_crds::{AccessMode, EventStore, EventStoreStatus, MemberTls, PlainText};
use reckon_security::authority::{Authority, Usage, Validity};
use reckon_security::policy::{Identity, Policy, ServiceAccounts};
use reckon_security::right::{Action, Resource, Rights};
use reckon_security::{certificate, files};
use serde_json::{Value, json};

use super::keyring::Keyring;
use super::limits::{DAY_S, ROLLOVER_DELAY_REQUESTED_S};
use super::plan::{Answer, Observed, TLS_CERTIFICATE, plan, plan_client};
use super::policy::{Callers, Recorded};
use super::public::{PublicAuthorities, find_authority};
use super::report::{Report, complete_status};
use super::settings::{Loading, Settings, Stage};
use super::{Files, read_text};

const ALL: &[usize] = &[0, 1, 2];

fn create_store(mut spec: Value) -> EventStore {
    spec["storage"] = json!({ "size": "1Gi" });
    serde_json::from_value(json!({
        "apiVersion": "reckon.dev/v1alpha1", "kind": "EventStore",
        "metadata": { "name": "orders", "namespace": "shop" }, "spec": spec,
    }))
    .unwrap()
}

fn strict_spec() -> Value {
    json!({ "tls": { "plainText": "Refused" }, "access": { "mode": "Required" } })
}

struct World {
    store: EventStore,
    observed: Observed,
    /// The files that each node has loaded.
    nodes: Vec<Files>,
}

impl World {
    fn start(spec: Value, stage: Stage) -> Self {
        let jwks = r#"{"keys":[]}"#.to_owned();
        let issuer = Some(ServiceAccounts { issuer: "https://cluster.invalid".to_owned(), jwks });
        let observed = Observed {
            now: 1_800_000_000,
            stage,
            feature_level: 1,
            secure_new_stores: true,
            keyring: None,
            files: Files::new(),
            on_claims: None,
            pods: Vec::new(),
            supplied: Vec::new(),
            supplied_authority: None,
            public_authorities: PublicAuthorities::default(),
            users: BTreeMap::new(),
            callers: Callers {
                issuer,
                has_admin: true,
                has_old_nodes: false,
                lacks_users: false,
                sinks: BTreeMap::new(),
            },
        };
        let mut world = Self { store: create_store(spec), observed, nodes: Vec::new() };
        world.reconcile(false);
        world.nodes = vec![world.observed.files.clone(); 3];
        world.observed.stage = Stage::Formed;
        world.reconcile(false);
        world
    }

    /// Runs one reconcile. An operator that `crashes` writes only the keyring.
    fn reconcile(&mut self, crashes: bool) {
        self.observed.pods.clear();
        for (ordinal, loaded) in self.nodes.iter().enumerate() {
            let digest = files::digest(loaded);
            let status = v1::SecurityStatus { digest, ..v1::SecurityStatus::default() };
            self.observed.pods.push((format!("orders-{ordinal}"), Answer::Loaded(status)));
        }
        let next = plan(&self.store, &self.observed).unwrap();
        self.observed.keyring = Some(Keyring::read(&next.keyring.to_files()).unwrap());
        self.observed.public_authorities =
            PublicAuthorities::read(&next.public_authorities.to_files());
        if crashes {
            return;
        }
        let report = Report::new(&self.store, &self.observed, &next);
        let old = self.store.status.take().unwrap_or_default();
        let mut status = EventStoreStatus::default();
        complete_status(&mut status, &old, Some(&report), Timestamp::UNIX_EPOCH);
        self.store.status = Some(status);
        (self.observed.files, self.observed.users) = (next.files, next.users);
    }

    /// Each round has three reconciles, `seconds` apart, of which two crash. Then the `loading` nodes load their files.
    fn run(&mut self, rounds: usize, seconds: u64, loading: &[usize]) {
        for _ in 0..rounds {
            for crashes in [true, true, false] {
                self.observed.now += seconds;
                self.reconcile(crashes);
            }
            for ordinal in loading {
                self.nodes[*ordinal].clone_from(&self.observed.files);
                self.check_connections();
            }
        }
    }

    /// Checks that each member can call each other one.
    fn check_connections(&self) {
        let settings: Vec<_> =
            self.nodes.iter().map(|node| Recorded::read(node).settings.unwrap()).collect();
        if settings.iter().any(|it| it.members == MemberTls::Accept) {
            let is_open =
                |it: &Settings| it.members != MemberTls::Required && it.accepts_old_clients();
            assert!(settings.iter().all(is_open), "{settings:?}");
        }
        for (ordinal, caller) in self.nodes.iter().enumerate() {
            let pem = &caller[&format!("orders-{ordinal}.pem")];
            for receiver in &self.nodes {
                assert!(certificate::is_issued_by(pem, &receiver[files::AUTHORITIES]));
            }
        }
    }

    fn reason(&self) -> &str {
        &self.store.status.as_ref().unwrap().conditions[0].reason
    }

    fn settings(&self) -> Settings {
        Recorded::read(&self.observed.files).settings.unwrap()
    }

    fn read(&self, file: &str) -> String {
        read_text(&self.observed.files, file).unwrap().to_owned()
    }

    fn rights_of(&self, account: &str) -> Rights {
        let identity = Identity::ServiceAccount(format!("shop/{account}"));
        Policy::parse(&self.read(files::ACCESS)).unwrap().rights_of(&identity)
    }
}

#[test]
fn only_new_stores_begin_strict() {
    let members_only = Settings { members: MemberTls::Required, ..Settings::OPEN };
    let plain = json!({ "tls": { "plainText": "Allowed" } });
    let allowed = Settings { plain_text: PlainText::Allowed, ..Settings::STRICT };
    let disabled = Settings { mode: AccessMode::Disabled, ..Settings::OPEN };
    for (spec, stage, secure, expect) in [
        (json!({}), Stage::New, true, Settings::STRICT),
        (json!({}), Stage::New, false, members_only),
        (plain, Stage::New, true, allowed),
        (strict_spec(), Stage::New, false, Settings::STRICT),
        (json!({}), Stage::Volumes, true, Settings::OPEN),
        (strict_spec(), Stage::Volumes, true, Settings::STRICT),
        (json!({}), Stage::Forming, true, Settings::OPEN),
        (strict_spec(), Stage::Formed, true, Settings::OPEN),
        (json!({ "access": { "mode": "Disabled" } }), Stage::Formed, true, disabled),
    ] {
        let spec = create_store(spec).spec;
        let first = Settings::initial(&spec, stage, secure);
        assert_eq!(first.advance(&spec, stage, Loading::Incomplete, 4), expect, "{stage:?}");
    }
}

#[test]
fn old_node_opens_only_an_unformed_store() {
    let spec = create_store(json!({})).spec;
    for (stage, expect) in [(Stage::Forming, Settings::OPEN), (Stage::Formed, Settings::STRICT)] {
        assert_eq!(Settings::STRICT.advance(&spec, stage, Loading::Unsupported, 1), expect);
    }
}

#[test]
fn phases_wait_for_level_and_all_digests() {
    for (spec, reason) in [(strict_spec(), "Enforced"), (json!({}), "OpenToClients")] {
        let mut world = World::start(spec, Stage::Formed);
        assert_eq!((world.settings(), world.reason()), (Settings::OPEN, "MembersPlain"));
        world.observed.feature_level = 4;
        world.run(2, DAY_S, &[0, 1]);
        assert_eq!((world.settings().members, world.reason()), (MemberTls::Dial, "Loading"));
        world.run(3, 0, ALL);
        assert_eq!(world.reason(), reason);
    }
}

#[test]
fn removed_fields_restore_only_stricter_settings() {
    let open = json!({ "access": { "mode": "Disabled" }, "tls": { "plainText": "Allowed" } });
    let commit = |world: &mut World, spec: &Value| {
        world.store.spec.access =
            serde_json::from_value(spec["access"].clone()).unwrap_or_default();
        world.store.spec.tls = serde_json::from_value(spec["tls"].clone()).unwrap_or_default();
        world.run(1, 1, ALL);
        world.settings()
    };
    let mut world = World::start(json!({}), Stage::New);
    assert!(commit(&mut world, &open).accepts_old_clients());
    assert_eq!(commit(&mut world, &json!({})), Settings::STRICT);

    // An earlier operator has recorded nothing.
    commit(&mut world, &open);
    world.store.status.as_mut().unwrap().security.as_mut().unwrap().unspecified = None;
    assert!(commit(&mut world, &json!({})).accepts_old_clients());
    commit(&mut world, &strict_spec());
    assert_eq!(commit(&mut world, &json!({})), Settings::STRICT);
}

#[test]
fn rollover_waits_for_applications_and_slow_nodes() {
    let mut world = World::start(json!({}), Stage::New);
    let old = world.read(files::AUTHORITIES);
    let has_old_issuer = |it: &World| certificate::is_issued_by(it.read("orders-0.pem"), &old);
    world.store.spec.tls.rotate_ca = Some("today".to_owned());
    world.run(2, 1, ALL);
    assert_eq!(world.reason(), "RotatingCA");
    assert!(has_old_issuer(&world), "applications have not had their time");
    world.run(3, DAY_S, &[0, 1]);
    assert!(!has_old_issuer(&world));
    assert!(world.read(files::AUTHORITIES).contains(&old), "a node has an old certificate");
    world.run(3, 1, ALL);
    assert!(!world.read(files::AUTHORITIES).contains(&old));
    let status = world.store.status.unwrap().security.unwrap();
    assert_eq!(status.rotated_ca.as_deref(), Some("today"));
}

#[test]
fn lost_old_or_expired_authority_is_replaced() {
    for (is_lost, days) in [(true, 0), (false, 2_500), (false, 4_000)] {
        let mut world = World::start(json!({}), Stage::New);
        let old = world.read(files::AUTHORITIES);
        world.observed.now += days * DAY_S;
        world.observed.keyring.take_if(|_| is_lost);
        if days == 4_000 {
            // No node can report a digest while its certificate has an expired issuer.
            world.run(1, 0, &[]);
            assert!(!certificate::is_issued_by(world.read("orders-0.pem"), &old));
            continue;
        }
        let seconds = if is_lost { ROLLOVER_DELAY_REQUESTED_S } else { 10 * DAY_S };
        world.run(2, seconds, &[0, 1]);
        assert!(certificate::is_issued_by(world.read("orders-0.pem"), &old));
        world.run(6, seconds, ALL);
        assert!(!world.read(files::AUTHORITIES).contains(&old), "{days}");
        assert_eq!(world.settings(), Settings::STRICT);
    }
}

#[test]
fn certificates_survive_absent_operator_and_slow_clocks() {
    let mut world = World::start(json!({}), Stage::New);
    let (mut client, mut renewals) = (Files::new(), 0);
    for _ in 0..26 {
        let before = world.read("orders-6.pem");
        world.observed.now += 5 * DAY_S;
        world.reconcile(false);
        renewals += usize::from(before != world.read("orders-6.pem"));
        let (keyring, now) = (world.observed.keyring.as_ref().unwrap(), world.observed.now);
        client = plan_client(keyring, &keyring.trusted(), "billing", &client, now).unwrap();
        for pem in [&world.observed.files["orders-6.pem"], &client[TLS_CERTIFICATE]] {
            let validity = certificate::describe(pem).unwrap().validity;
            assert!(validity.not_before < now - 1_800 && now + 29 * DAY_S < validity.not_after);
        }
    }
    assert_eq!(renewals, 2);
}

#[test]
fn each_record_alone_keeps_a_store_strict() {
    for kept in ["files", "status", "claims"] {
        let mut world = World::start(json!({}), Stage::New);
        world.observed.keyring = None;
        world.observed.files.retain(|_, _| kept == "files");
        world.store.status.take_if(|_| kept != "status");
        world.observed.on_claims = (kept == "claims").then_some(Settings::STRICT);
        assert!(!world.observed.is_plain(&world.store), "{kept}");
        world.reconcile(false);
        assert_eq!(world.settings(), Settings::STRICT, "{kept}");
    }
}

#[test]
fn invalid_entries_do_not_block_valid_ones() {
    let grant = |can: &str| json!({ "to": { "serviceAccount": "web" }, "can": [can], "scopes": ["stream/a*"] });
    let spec = json!({
        "tls": { "names": ["a..b", "0:0::2", "*.example.com"] },
        "access": { "grants": [grant("stream/fly"), grant("stream/read")], "oidc": [{ "issuer": "x" }] },
    });
    let mut world = World::start(spec, Stage::New);
    let message = &world.store.status.as_ref().unwrap().conditions[0].message;
    for part in ["`a..b`", "grants[0]", "oidc[0]"] {
        assert!(message.contains(part), "{message}");
    }
    assert!(world.rights_of("web").allows(Action::StreamRead, Resource::Stream("ab")));
    assert!(!world.rights_of("web").allows(Action::StreamRead, Resource::Stream("b")));

    world.observed.supplied = vec![(files::PUBLIC, Ok(b"usable".to_vec()))];
    world.reconcile(false);
    let before = files::digest(&world.observed.files);
    world.observed.supplied = vec![(files::PUBLIC, Err("missing".to_owned()))];
    world.observed.callers.issuer = None;
    world.reconcile(false);
    assert_eq!(files::digest(&world.observed.files), before, "the last usable contents stay");
}

#[test]
fn sink_gets_only_its_own_subscription() {
    let mut world = World::start(json!({}), Stage::New);
    let granted = |it: &World| it.store.status.clone().unwrap().security.unwrap().sinks;
    world.observed.callers.sinks.insert("billing".to_owned(), "a*".to_owned());
    world.run(1, 0, ALL);
    assert_eq!(granted(&world), Vec::<String>::new());
    world.reconcile(false);
    assert_eq!(granted(&world), ["billing"]);
    let rights = world.rights_of("billing-sink");
    assert!(rights.allows(Action::SubscriptionConsume, Resource::Subscription("a*")));
    assert!(!rights.allows(Action::SubscriptionConsume, Resource::Subscription("ab")));
    assert!(!rights.allows_somewhere(Action::StreamRead));
    assert!(!rights.allows_somewhere(Action::ClusterRead));
}

#[test]
fn growing_counters_change_the_status_rarely() {
    let mut world = World::start(json!({}), Stage::Formed);
    let next = plan(&world.store, &world.observed).unwrap();
    let mut writes = 0;
    for anonymous_calls in 1..=25 {
        world.observed.now += 1;
        let digest = next.digest.clone();
        let answer =
            v1::SecurityStatus { digest, anonymous_calls, ..v1::SecurityStatus::default() };
        world.observed.pods[0].1 = Answer::Loaded(answer);
        let report = Report::new(&world.store, &world.observed, &next);
        let (old, mut status) = (world.store.status.take().unwrap(), EventStoreStatus::default());
        complete_status(&mut status, &old, Some(&report), Timestamp::UNIX_EPOCH);
        writes += usize::from(status != old);
        world.store.status = Some(status);
    }
    assert_eq!(writes, 2);
}

#[test]
fn old_nodes_get_no_newer_actions() {
    let can = ["stream/read", "key/erase"];
    let grant = json!({ "to": { "serviceAccount": "web" }, "can": can, "scopes": ["*"] });
    let mut world = World::start(json!({ "access": { "grants": [grant] } }), Stage::New);
    assert!(world.read(files::ACCESS).contains("key/erase"));
    world.observed.callers.has_old_nodes = true;
    world.reconcile(false);
    assert!(!world.read(files::ACCESS).contains("key/erase"));
    assert!(world.rights_of("web").allows(Action::StreamRead, Resource::Stream("a")));
}

#[test]
fn spare_of_seven_voters_gets_a_certificate() {
    let mut world = World::start(strict_spec(), Stage::New);
    assert!(!world.observed.files.contains_key("orders-7.pem"));
    let storage = world.store.status.get_or_insert_default().storage.get_or_insert_default();
    storage.spare_claim = Some("data-orders-7".to_owned());
    world.reconcile(false);
    let pem = str::from_utf8(&world.observed.files["orders-7.pem"]).unwrap();
    let host = certificate::describe(pem).unwrap().names.remove(0);
    assert!(host.starts_with("orders-7."), "{host}");
    assert!(str::from_utf8(&world.observed.files[files::ACCESS]).unwrap().contains(&host));
}

#[test]
fn read_replicas_get_certificates_for_their_service() {
    let mut world = World::start(strict_spec(), Stage::New);
    assert!(!world.observed.files.contains_key("orders-read-0.pem"));
    world.store.spec.read_replicas = serde_json::from_value(json!({"count": 1})).unwrap();
    world.reconcile(false);
    let pem = str::from_utf8(&world.observed.files["orders-read-7.pem"]).unwrap();
    assert!(certificate::describe(pem).unwrap().names.contains(&"orders-read".to_owned()));
}

#[test]
fn rotated_password_stays_valid_for_a_day() {
    let grant = json!({ "to": { "user": "checkout" }, "can": ["stream/read"], "scopes": ["*"] });
    let mut world = World::start(json!({ "access": { "grants": [grant] } }), Stage::New);
    world
        .observed
        .users
        .insert("checkout".to_owned(), Files::from([("password".into(), "chosen".into())]));
    let step = |world: &mut World, seconds| {
        world.observed.now += seconds;
        world.reconcile(false);
        let secret = &world.observed.users["checkout"];
        let password = read_text(secret, "password").unwrap();
        let url = format!(
            "kurrentdb://checkout:{password}@orders.shop.svc:2113?tlsCaFile=/etc/reckon/orders/ca.crt"
        );
        assert_eq!(read_text(secret, "connectionString").unwrap(), url);
        assert!(!world.read(files::ACCESS).contains(password));
        Policy::parse(&world.read(files::ACCESS))
            .unwrap()
            .passwords
            .remove("checkout")
            .unwrap_or_default()
    };
    let first = step(&mut world, 0);
    assert_eq!((first.len(), step(&mut world, DAY_S)), (1, first.clone()));
    world.store.spec.access.rotate_passwords = Some("now".to_owned());
    let both = step(&mut world, 0);
    assert!(both[0] != first[0] && both[1..] == first);
    assert_eq!(step(&mut world, DAY_S - 1), both);
    assert_eq!(step(&mut world, 1), both[..1]);

    world.observed.callers.lacks_users = true;
    assert_eq!(step(&mut world, 0), []);
    assert!(!world.read(files::ACCESS).contains("checkout"));
}

impl World {
    /// Supplies a certificate of a new authority, and returns it.
    fn supply_certificate(&mut self, name: &str, lifetime_s: u64) -> String {
        let validity = Validity { not_before: 0, not_after: self.observed.now + lifetime_s };
        let authority = Authority::generate("company", validity).unwrap();
        let pem =
            authority.issue("orders", &[name.to_owned()], Usage::Member, validity).unwrap().pem();
        self.observed.supplied = vec![(files::PUBLIC, Ok(pem.clone().into()))];
        self.observed.supplied_authority = Some(authority.certificate_pem().to_owned());
        self.run(1, 0, ALL);
        pem
    }

    /// Whether clients trust a certificate, and whether it is in the files of the nodes.
    fn trusts_and_shows(&self, pem: &str) -> (bool, bool) {
        let is_shown = read_text(&self.observed.files, files::PUBLIC) == Some(pem);
        (certificate::is_issued_by(pem, self.observed.public_authorities.pem()), is_shown)
    }
}

#[test]
fn clients_get_new_issuer_before_its_certificate() {
    let mut world = World::start(json!({}), Stage::New);
    let first = world.supply_certificate("orders.shop.svc", ROLLOVER_DELAY_REQUESTED_S + 60);
    assert_eq!((world.trusts_and_shows(&first), world.reason()), ((true, false), "RotatingCA"));
    world.run(1, ROLLOVER_DELAY_REQUESTED_S / 3, ALL);
    let second = world.supply_certificate("*.shop.svc", DAY_S);
    let both = |world: &World| [&first, &second].map(|pem| world.trusts_and_shows(pem));
    assert_eq!(both(&world), [(true, true), (true, false)]);
    // The first certificate expires soon, which shortens the delay.
    world.run(3, 5, &[0, 1]);
    assert_eq!(both(&world), [(true, false), (true, true)], "a node still has the first");
    world.run(2, 0, ALL);
    world.observed.supplied = vec![(files::PUBLIC, Err("missing".to_owned()))];
    world.observed.supplied_authority = None;
    world.run(2, 0, ALL);
    assert_eq!(both(&world), [(false, false), (true, true)]);
    let outside = world.supply_certificate("orders.example.com", DAY_S);
    assert_eq!(world.trusts_and_shows(&outside), (false, true));
}

#[test]
fn only_certificates_of_issuers_are_published() {
    let validity = Validity { not_before: 0, not_after: DAY_S };
    let authority = Authority::generate("company", validity).unwrap();
    let leaf = authority.issue("a", &["a".to_owned()], Usage::Member, validity).unwrap();
    let root = authority.certificate_pem();
    for (key, text, expected) in [
        (files::AUTHORITIES, format!("{root}{}", leaf.key_pem), Some(root)),
        (TLS_CERTIFICATE, leaf.pem() + root, Some(root)),
        (TLS_CERTIFICATE, leaf.pem(), None),
    ] {
        assert_eq!(find_authority(&[(key.to_owned(), text.into())].into()).as_deref(), expected);
    }
}
