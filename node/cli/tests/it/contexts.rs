//! Tests saved contexts.

use std::fs;
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use crate::program::{closed_address, ended, reckon};

const FILE: &str = "reckon/contexts.yaml";
const TOKEN: &str = "eyJhbGciOiJFZERTQSJ9.e30.planted";

/// Words with `=` set variables.
fn prepare(home: &TempDir, line: &str) -> Command {
    let mut command = reckon();
    command.env_remove("RECKON_CONTEXTS_FILE").env("XDG_CONFIG_HOME", home.path());
    command.current_dir(home).envs(line.split(' ').filter_map(|word| word.split_once('=')));
    command.args(line.split(' ').filter(|word| !word.contains('=')));
    command
}

#[track_caller]
fn check(home: &TempDir, line: &str, code: i32, expected: &str) {
    let (actual, stdout, stderr) = ended(&mut prepare(home, line));
    let printed = stdout + &stderr;
    assert!(actual == code && printed.contains(expected), "{line}: {actual}: {printed}");
}

#[test]
fn missing_named_file_is_refused() {
    let home = TempDir::new().unwrap();
    check(&home, "RECKON_CONTEXTS_FILE=mine read s", 2, "`mine`, but this file does not exist");
    check(&home, "RECKON_CONTEXTS_FILE=mine context create a -e localhost", 0, "localhost");
}

#[test]
fn options_beat_variables_beat_the_context() {
    let home = TempDir::new().unwrap();
    let [(_a, a), (_b, b), (_c, c)] = [(); 3].map(|()| closed_address());
    check(&home, &format!("context create a -e {a} --timeout 51ms --use"), 0, &a);
    check(&home, &format!("context create b -e {b} --timeout 51ms"), 0, &b);
    for (line, expected) in [
        ("read s", a.as_str()),
        ("RECKON_CONTEXT=b read s", &b),
        ("RECKON_CONTEXT=b read s --context a", &a),
        (&format!("RECKON_ENDPOINTS={c} read s --timeout 50ms"), &c),
        (&format!("RECKON_ENDPOINTS={c} read s --timeout 50ms -e {b}"), &b),
        ("read s", "51 ms"),
        ("RECKON_TIMEOUT=52ms read s", "52 ms"),
        ("RECKON_TIMEOUT=52ms read s --timeout 53ms", "53 ms"),
    ] {
        check(&home, line, 3, expected);
    }
}

#[test]
fn credentials_are_only_for_own_endpoints() {
    let home = TempDir::new().unwrap();
    let [(_own, own), (_other, other)] = [(); 2].map(|()| closed_address());
    let token = home.path().join("ann.token");
    fs::write(&token, TOKEN).unwrap();
    check(
        &home,
        &format!("context create a -e {own} --token-file ann.token --use"),
        0,
        "/ann.token",
    );
    // Each use of the token now fails with the name of its file.
    fs::remove_file(token).unwrap();
    for (options, code, expected) in [
        ("--tls".to_owned(), 2, "ann.token"),
        (format!("--context a -e {own}"), 2, "ann.token"),
        (format!("RECKON_TOKEN={TOKEN}"), 3, &own),
        (format!("-e {other}"), 3, &other),
        (format!("RECKON_CONTEXT=a -e {own},{other}"), 3, "127.0.0.1"),
        (format!("--context a RECKON_ENDPOINTS={other}"), 2, "not an endpoint of the context"),
    ] {
        check(&home, &format!("read s --timeout 50ms {options}"), code, expected);
    }
}

#[test]
fn refused_changes_and_tokens_are_not_saved() {
    let home = TempDir::new().unwrap();
    check(&home, &format!("RECKON_TOKEN={TOKEN} context create a -e h --use"), 0, "is not saved");
    let saved = fs::read_to_string(home.path().join(FILE)).unwrap();
    assert!(saved.contains("h:7430") && !saved.contains("planted"), "{saved}");
    for (line, expected) in [
        ("context create a -e other", "--replace"),
        ("context create a/b", "1 to 64"),
        ("context create b -e h:port", "h:port"),
        (&format!("context create b --token-file {TOKEN}"), "<hidden>"),
        ("context use b", "no context `b`"),
        ("context delete b", "no context `b`"),
    ] {
        check(&home, line, 2, expected);
        assert_eq!(fs::read_to_string(home.path().join(FILE)).unwrap(), saved);
    }
    check(&home, "context create a -e other --replace", 0, "other:7430");
    check(&home, "context delete a", 0, "a is deleted");
    check(&home, "context get", 2, "no context is current");
}

#[test]
fn invalid_file_stops_only_its_readers() {
    let home = TempDir::new().unwrap();
    let (_socket, address) = closed_address();
    fs::create_dir(home.path().join("reckon")).unwrap();
    for (context, expected) in [
        ("endpoints: []".to_owned(), "endpoints is empty"),
        (format!("endpoints: ['{address}'], tsl: true"), "tsl"),
        (format!("endpoints: ['{address}'], tls: 'true', timeout: soon"), "timeout `soon`"),
        (format!("endpoints: ['{address}'], ca_file: ca.crt"), "reckon/ca.crt"),
    ] {
        let text = format!("\u{feff}current: a\r\ncontexts: {{a: {{{context}}}}}\r\n");
        fs::write(home.path().join(FILE), text).unwrap();
        check(&home, "read s", 2, expected);
        check(&home, &format!("read s --timeout 50ms -e {address}"), 3, &address);
    }
}

#[test]
fn concurrent_changes_keep_all_names() {
    let home = TempDir::new().unwrap();
    let names = ["007", "1.10", "no", "null", "prod", "zürich"];
    let start =
        |name| prepare(&home, &format!("context create {name}")).stdout(Stdio::null()).spawn();
    for child in names.map(start) {
        assert!(child.unwrap().wait().unwrap().success());
    }
    for name in names {
        check(&home, &format!("context use {name}"), 0, "is current");
        let (_, printed, _) = ended(&mut prepare(&home, "context get -o json"));
        assert_eq!(serde_json::from_str::<Value>(&printed).unwrap()["name"], name);
    }
}
