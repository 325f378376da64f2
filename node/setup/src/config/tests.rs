use super::layers::{Layers, default_tree, leaves};
use super::*;

fn layers(file: &str, environment: &[(&str, &str)], set: &[&str]) -> Result<Config, ConfigError> {
    let args =
        ConfigArgs { set: set.iter().map(|&text| text.to_owned()).collect(), ..Default::default() };
    Layers {
        file: Some(("reckon.yaml".to_owned(), file.to_owned())),
        environment: environment
            .iter()
            .map(|&(name, value)| (name.to_owned(), value.to_owned()))
            .collect(),
        flags: args.overrides()?,
    }
    .merge()
}

fn file(text: &str) -> Result<Config, ConfigError> {
    layers(text, &[], &[])
}

#[track_caller]
fn assert_refused(result: Result<Config, ConfigError>, expect: &[&str]) {
    let error = result.expect_err("the configuration must be refused").to_string();
    for part in expect {
        assert!(error.contains(part), "no `{part}` in: {error}");
    }
}

#[test]
fn flags_override_environment_file_and_defaults() {
    let text = "raft: {heartbeat_ms: 101}";
    let variable = [("RECKON_RAFT_HEARTBEAT_MS", "102")];
    let flag = ["raft.heartbeat_ms=103"];
    assert_eq!(file("").unwrap().raft.heartbeat_ms, 150);
    assert_eq!(file(text).unwrap().raft.heartbeat_ms, 101);
    assert_eq!(layers(text, &variable, &[]).unwrap().raft.heartbeat_ms, 102);
    assert_eq!(layers(text, &variable, &flag).unwrap().raft.heartbeat_ms, 103);
    let twice = ["raft.heartbeat_ms=103", "raft.heartbeat_ms=104"];
    assert_eq!(layers("", &[], &twice).unwrap().raft.heartbeat_ms, 104);
}

#[test]
fn no_is_a_text_except_for_switches() {
    let config = file("{node: {name: no}, updates: {hold_feature_level: yes}}").unwrap();
    assert_eq!((config.node.name.as_str(), config.updates.hold_feature_level), ("no", true));
}

#[test]
fn short_flag_overrides_set_flag() {
    let args = ConfigArgs {
        set: vec!["listen.client=127.0.0.1:1".to_owned(), "node.name=a".to_owned()],
        listen_client: Some("127.0.0.1:2".parse().unwrap()),
        ..Default::default()
    };
    let config = Config::load(&args).unwrap();
    assert_eq!(config.listen.client.port(), 2);
    assert_eq!(config.node.name, "a");
}

#[test]
fn file_is_read_with_any_byte_order_mark() {
    let folder = tempfile::TempDir::new().unwrap();
    let path = folder.path().join("reckon.yaml");
    let text = "node: {name: \"zürich\"}\r\n";
    let utf16 = "\u{feff}".encode_utf16().chain(text.encode_utf16());
    for saved in
        [[b"\xef\xbb\xbf", text.as_bytes()].concat(), utf16.flat_map(u16::to_le_bytes).collect()]
    {
        std::fs::write(&path, saved).unwrap();
        let args = ConfigArgs { config: Some(path.clone()), ..Default::default() };
        assert_eq!(Config::load(&args).unwrap().node.name, "zürich");
    }
}

#[test]
fn node_name_defaults_to_host_name() {
    let config = Config::load(&ConfigArgs::default()).unwrap();
    assert!(!config.node.name.is_empty());
}

#[test]
fn absent_null_and_empty_sections_keep_defaults() {
    for text in [
        "",
        "# nothing\n",
        "null",
        "{}",
        "raft:\n",
        "raft: null\nlisten: {}\n",
        "raft: {heartbeat_ms: null}\ndiscovery: {dns: }",
        "---\n",
    ] {
        assert_eq!(file(text).unwrap(), Config::default(), "{text:?}");
    }
}

#[test]
fn null_is_refused_where_the_default_harms() {
    for (text, path) in [
        ("backup:\n  continuous_url:\n", "backup.continuous_url"),
        ("node: {data_dir: null}", "node.data_dir"),
        ("security: {dir: }", "security.dir"),
        ("updates: {hold_feature_level: ~}", "updates.hold_feature_level"),
    ] {
        assert_refused(file(text), &[path, "has no value"]);
    }
}

#[test]
fn unknown_key_is_refused_with_nearest_key() {
    assert_refused(
        file("raft: {hartbeat_ms: 100}"),
        &["raft.hartbeat_ms", "reckon.yaml", "did you mean `heartbeat_ms`?"],
    );
    assert_refused(file("limit: {}"), &["limit", "did you mean `limits`?"]);
    // A key without its section is suggested with the section.
    assert_refused(file("heartbeat_ms: 100"), &["did you mean `raft.heartbeat_ms`?"]);
    assert_refused(layers("", &[], &["raft.heartbeat=1"]), &["--set", "`raft.heartbeat_ms`"]);
    // There is no suggestion without a similar name.
    let error = file("colour: red").unwrap_err().to_string();
    assert!(error.contains("colour") && !error.contains("did you mean"), "{error}");
}

#[test]
fn unknown_variable_is_refused_with_nearest_variable() {
    assert_refused(
        layers("", &[("RECKON_RAFT_HEARTBEAT", "1")], &[]),
        &["RECKON_RAFT_HEARTBEAT:", "did you mean `RECKON_RAFT_HEARTBEAT_MS`?"],
    );
    layers("", &[("PATH", "/bin"), ("XRECKON_Y", "1")], &[]).unwrap();
}

#[test]
fn variables_of_other_programs_are_ignored() {
    for (name, value) in [
        ("RECKON_ENDPOINTS", "http://a:7430"),
        ("RECKON_CONTEXT", "prod"),
        ("RECKON_CONTEXTS_FILE", "contexts.yaml"),
        ("RECKON_GATEWAY_STORE", "orders"),
        ("RECKON_POSTGRES_URL", "postgresql://localhost/app"),
        ("RECKON_E2E", "require"),
        ("RECKON_E2E_CACHE", "/cache"),
        ("RECKON_CONFIG", "/etc/reckon.yaml"),
        ("RECKON_DEV_HOST", "::"),
        ("RECKON_DISCOVERY_SECRET", "the secret of this store"),
        ("RECKON_SERVICE_HOST", "10.96.0.7"),
        ("RECKON_SERVICE_PORT", "7430"),
        ("RECKON_PORT", "tcp://10.96.0.7:7430"),
        ("RECKON_ORDERS_CLIENT_SERVICE_HOST", "10.96.0.7"),
        ("RECKON_ORDERS_SERVICE_PORT_CLIENT", "7430"),
        ("RECKON_ORDERS_PORT", "tcp://10.96.0.7:7430"),
        ("RECKON_ORDERS_PORT_7430_TCP", "tcp://10.96.0.7:7430"),
        ("RECKON_ORDERS_PORT_7430_TCP_PROTO", "tcp"),
        ("RECKON_ORDERS_PORT_7430_TCP_PORT", "7430"),
        ("RECKON_ORDERS_PORT_7430_TCP_ADDR", "10.96.0.7"),
        ("RECKON_PORT_53_UDP_ADDR", "10.96.0.7"),
    ] {
        layers("", &[(name, value)], &[]).unwrap_or_else(|error| panic!("{name}: {error}"));
    }
    for (name, value) in [
        ("RECKON_PORT", "7430"),
        ("RECKON_PORT_7430_HTTP", "x"),
        ("RECKON_ENDPOINT", "http://a:7430"),
        ("RECKON_ORDERS_SERVICE_PORT_CLIENT", "many"),
    ] {
        assert_refused(layers("", &[(name, value)], &[]), &[name]);
    }
}

#[test]
fn every_value_has_a_distinct_variable() {
    let variables: Vec<String> =
        leaves(&default_tree()).iter().map(|path| environment::variable_of(path)).collect();
    for (index, variable) in variables.iter().enumerate() {
        assert!(!variables[..index].contains(variable), "{variable} sets two values");
        for value in ["x", "7430"] {
            assert!(!environment::is_foreign(variable, value), "{variable}");
        }
    }
    assert!(variables.contains(&"RECKON_LISTEN_CLIENT".to_owned()));
}

#[test]
fn text_is_converted_to_the_field_type() {
    let config = layers(
        "",
        &[
            ("RECKON_NODE_NAME", "0042"),
            ("RECKON_DISCOVERY_MODE", "static"),
            ("RECKON_DISCOVERY_STATIC", "a:1, b:2"),
            ("RECKON_FORMATION_CLUSTER_ID", "00000000-0000-0000-0000-000000000001"),
        ],
        &["limits.group_bytes_max=65536"],
    )
    .unwrap();
    assert_eq!(config.node.name, "0042");
    assert_eq!(config.discovery.fixed, ["a:1", "b:2"]);
    assert_eq!(config.limits.group_bytes_max, 65_536);
    assert!(config.formation.cluster_id.is_some());
    let config = layers("", &[], &["discovery.mode=static", "discovery.static=[\"a:1\"]"]).unwrap();
    assert_eq!(config.discovery.fixed, ["a:1"]);
}

#[test]
fn store_probe_is_also_called_deep() {
    for name in ["store", "deep"] {
        let config = layers("", &[("RECKON_HEALTH_PROBE_TYPE", name)], &[]).unwrap();
        assert_eq!(config.health.probe_type, ProbeType::Store);
    }
    assert_refused(
        file("health: {probe_type: quick}"),
        &["health.probe_type", "quick", "ping", "rpc"],
    );
}

#[test]
fn invalid_value_is_refused_with_field_and_source() {
    assert_refused(
        file("raft: {heartbeat_ms: fast}"),
        &["raft.heartbeat_ms", "reckon.yaml", "fast"],
    );
    assert_refused(file("raft: {heartbeat_ms: -1}"), &["raft.heartbeat_ms", "-1"]);
    assert_refused(file("raft: 7"), &["raft", "section", "heartbeat_ms", "7"]);
    assert_refused(file("- a"), &["section"]);
    assert_refused(
        layers("", &[("RECKON_LISTEN_CLIENT", "7430")], &[]),
        &["listen.client", "RECKON_LISTEN_CLIENT", "7430"],
    );
    assert_refused(
        layers("", &[], &["logging.format=xml"]),
        &["--set logging.format", "xml", "json"],
    );
    assert_refused(layers("", &[], &["raft=1"]), &["raft", "is a section"]);
    assert_refused(layers("", &[], &["raft.heartbeat_ms"]), &["PATH=VALUE"]);
    assert_refused(file("a: [1"), &["reckon.yaml", "not valid YAML"]);
}

#[test]
fn value_beyond_limit_is_refused_with_limit() {
    assert_refused(
        file("limits: {request_timeout_ms: 5}"),
        &["limits.request_timeout_ms", "reckon.yaml", "is 5", "at least 100"],
    );
    assert_refused(file("log: {file_bytes: 1}"), &["log.file_bytes", "16777216"]);
    assert_refused(file("shutdown: {drain_ms: 600001}"), &["600001", "at most 600000"]);
    assert_refused(file("node: {store_name: \"\"}"), &["node.store_name", "at least 1"]);
    for (field, value, limit) in [
        ("probe_interval_ms", "199", "at least 200"),
        ("probe_timeout_ms", "60001", "at most 60000"),
        ("probe_failures", "0", "at least 1"),
        ("consistency_interval_ms", "999", "at least 1000"),
    ] {
        let (text, path) = (format!("health: {{{field}: {value}}}"), format!("health.{field}"));
        assert_refused(file(&text), &[&path, "reckon.yaml", value, limit]);
    }
}

#[test]
fn contradicting_values_are_refused() {
    for (text, expect) in [
        ("raft: {heartbeat_ms: 200}", vec!["raft.heartbeat_ms", "200", "at most 166"]),
        ("raft: {election_timeout_ms_max: 500}", vec!["raft.election_timeout_ms_max", "500"]),
        ("listen: {peer: \"127.0.0.1:7430\"}", vec!["listen.peer", "listen.client"]),
        ("formation: {mode: expect}", vec!["formation.expect", "1, 3, 5 or 7", "discovery.mode"]),
        (
            "formation: {mode: expect, expect: 4}\ndiscovery: {mode: static, static: [\"a:1\"]}",
            vec!["formation.expect", "is 4"],
        ),
        ("formation: {cluster_id: mine}", vec!["formation.cluster_id", "mine", "UUID"]),
        ("discovery: {mode: dns}", vec!["discovery.dns.service", "empty"]),
        ("discovery: {mode: static}", vec!["discovery.static", "empty"]),
        ("discovery: {static: [a]}", vec!["discovery.static", "`a`", "port is missing"]),
        ("advertise: {client: nowhere}", vec!["advertise.client", "nowhere"]),
        ("logging: {level: loud!}", vec!["logging.level", "loud!"]),
        (
            "limits: {unsealed_bytes_max: 16777216}\nstorage: {seal_bytes: 67108864}",
            vec!["limits.unsealed_bytes_max", "16777216", "storage.seal_bytes", "67108864"],
        ),
        (
            "health: {memory_elevated_percent: 80, memory_critical_percent: 80}",
            vec!["health.memory_critical_percent", "80", "health.memory_elevated_percent"],
        ),
    ] {
        assert_refused(file(text), &expect);
    }
}

#[test]
fn small_unsealed_limit_reduces_default_seal_bytes() {
    let config = file("limits: {unsealed_bytes_max: 16777216}").unwrap();
    assert_eq!(config.storage.seal_bytes, 8 << 20);
    assert_eq!(file(&config.dump().unwrap()).unwrap(), config, "the dump is valid");
    let both = "limits: {unsealed_bytes_max: 16777216}\nstorage: {seal_bytes: 16777216}";
    assert_eq!(file(both).unwrap().storage.seal_bytes, 16 << 20, "equal values are valid");
}

#[test]
fn all_errors_are_reported_at_once() {
    assert_refused(
        layers("raft: {a: 1}\nlog: {b: 2}", &[("RECKON_C", "3")], &["d=4"]),
        &["raft.a", "log.b", "RECKON_C", "--set d"],
    );
    assert_refused(
        file("raft: {heartbeat_ms: 5}\nlog: {cache_bytes: 1}"),
        &["raft.heartbeat_ms", "log.cache_bytes"],
    );
}

#[test]
fn dumped_configuration_loads_unchanged() {
    for config in [
        Config::default(),
        layers(
            "node: {name: \"null\", pod_uid: \"12\"}\nadvertise: {client: \"a:1\"}",
            &[],
            &[
                "discovery.mode=static",
                "discovery.static=a:1,[::1]:2",
                "discovery.multicast.group=239.1.2.3:4",
                "discovery.multicast.interface=127.0.0.1",
                "formation.expect=3",
            ],
        )
        .unwrap(),
    ] {
        let dumped = config.dump().unwrap();
        assert_eq!(file(&dumped).unwrap(), config, "{dumped}");
    }
}

#[test]
fn multicast_secret_is_never_dumped() {
    let secret = "the secret of this store";
    let config = layers("", &[("RECKON_DISCOVERY_SECRET", secret)], &["discovery.mode=multicast"]);
    let config = config.unwrap();
    assert!(!config.dump().unwrap().contains(secret));
    assert!(!format!("{config:?}").contains(secret));
}

#[test]
fn advertised_address_defaults_to_a_reachable_one() {
    let config = file("node: {name: store-0}\nlisten: {peer: \"127.0.0.1:7431\"}").unwrap();
    assert_eq!(config.advertised_client(), "store-0:7430");
    assert_eq!(config.advertised_peer(), "127.0.0.1:7431");
    let config = file("advertise: {client: \"store.example:1\"}").unwrap();
    assert_eq!(config.advertised_client(), "store.example:1");
}

#[test]
fn advertised_ipv6_name_is_in_brackets() {
    let config = file("node: {name: \"fd00::1\"}").unwrap();
    assert_eq!(config.advertised_client(), "[fd00::1]:7430");
}

#[test]
fn schema_describes_every_value() {
    let schema: serde_json::Value = serde_json::from_str(&Config::json_schema()).unwrap();
    assert_eq!(schema["additionalProperties"], false);
    assert_eq!(schema["properties"]["raft"]["type"], serde_json::json!(["object", "null"]));
    for path in leaves(&default_tree()) {
        let leaf = reference::property(&schema, &path).unwrap_or_else(|| panic!("{path}"));
        assert!(leaf["description"].is_string(), "{path} is not described");
    }
    assert_eq!(schema["properties"]["raft"]["properties"]["heartbeat_ms"]["minimum"], 10);
}

#[test]
fn documented_files_are_valid() {
    let page = include_str!("../../../docs/install.md");
    assert!(page.contains("```yaml\n"), "the page shows no file");
    for block in page.split("```yaml\n").skip(1) {
        let (text, _) = block.split_once("```").expect("a block has an end");
        file(text).unwrap();
    }
}

#[test]
fn the_reference_is_up_to_date() {
    reckon_testkit::generated::check("docs/configuration.md", &Config::reference());
}
