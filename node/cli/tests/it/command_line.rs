//! Tests the program from outside: exit codes, standard error and pipes.

use std::io::Write as _;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};

use crate::program::{ended, reckon};

/// An address without a listener. The port was free a moment ago.
fn unused_address() -> String {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string()
}

#[test]
fn secrets_in_wrong_places_are_not_printed() {
    let token = "eyJhbGciOiJFZERTQSJ9.e30.planted";
    let key = "-----BEGIN PRIVATE KEY-----\nplanted\n-----END PRIVATE KEY-----";
    for arguments in [
        &[token] as &[&str],
        &["read", "s", "--token-file", token],
        &["read", "s", "--ca-file", token],
        &["read", "s", "--timeout", token],
        &["read", "s", "--endpoint", "https://ann:planted@"],
        &["read", "s", "--endpoint", "https://ann:planted,planted@localhost"],
        &["import", "esdb://ann:planted#\"planted@localhost", "-o", "json"],
        &["import", "-", "esdb://ann:planted' planted@localhost"],
        &["sink", "s", "--header", "x-key: planted=="],
        &["token", "key", "--show", key],
        &["token", "key", "--show", "--", key],
        &["sink", "s", "--header", "x-key: planted"],
        &["read", "--help"],
    ] {
        let (_, stdout, stderr) = ended(reckon().args(arguments).env("RECKON_TOKEN_FILE", token));
        let printed = stdout + &stderr;
        assert!(!printed.is_empty() && !printed.contains("planted"), "{printed}");
    }
}

#[test]
fn wrong_large_file_is_refused_by_its_size() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("wrong");
    std::fs::File::create(&path).unwrap().set_len(200_000_000).unwrap();
    let file = path.to_str().unwrap();
    let content = format!("@{file}");
    for arguments in [
        &["append", "s", "--type", "T", "--data", &content] as &[&str],
        &["append", "s", "--type", "T", "--data", "-"],
        &["append", "s", "--type", "T", "--data", "1", "--metadata", &content],
        &["read", "s", "--ca-file", file],
        &["read", "s", "--token-file", file],
        &["subscription", "create", "--file", file],
        &["token", "inspect", file],
    ] {
        let mut command = reckon();
        command.args(arguments).env("RECKON_ENDPOINTS", unused_address());
        let (code, _, stderr) = ended(command.stdin(std::fs::File::open(&path).unwrap()));
        assert_eq!(code, 2, "{arguments:?}: {stderr}");
        assert!(stderr.contains("larger than 17 MiB"), "{arguments:?}: {stderr}");
        assert!(stderr.contains("wrong") || stderr.contains("standard input"), "{stderr}");
    }
}

#[test]
fn usage_errors_exit_with_2() {
    for arguments in [
        &["fly"] as &[&str],
        &["append", "s"],
        &["read"],
        &["read", "s", "--endpoint", "host:no-port"],
        &["append", "s", "--type", "T", "--data", "{oops"],
        &["append", "--file", "/does/not/exist"],
        &["read", "s", "--ca-file", "/does/not/exist"],
        &["read", "s", "--token-file", "/does/not/exist"],
        &["read", "s", "--key-file", "without-certificate"],
        &["consume", "s", "--park-on", "0", "--exec", "true"],
        &["security", "renew", "/does/not/exist"],
        &["fence", "-e", "127.0.0.1:1", "-e", "127.0.0.1:2"],
    ] {
        let (code, stdout, stderr) = ended(reckon().args(arguments));
        assert_eq!(code, 2, "{arguments:?}: {stderr}");
        assert!(stdout.is_empty() && !stderr.is_empty(), "{arguments:?}");
    }
}

#[test]
fn unreachable_store_exits_with_3() {
    for arguments in [
        &["read", "s"] as &[&str],
        &["members"],
        &["status"],
        &["follow", "--until-caught-up"],
        &["watch", "--until-caught-up"],
    ] {
        let (code, _, stderr) =
            ended(reckon().args(arguments).args(["--timeout", "200ms", "-e", &unused_address()]));
        assert_eq!(code, 3, "{arguments:?}: {stderr}");
        assert!(stderr.starts_with("error: ") && stderr.contains("hint: "), "{stderr}");
        assert!(
            !stderr.contains('\u{1b}'),
            "there must be no colours without a terminal: {stderr}"
        );
    }
}

#[test]
fn errors_are_json_with_json_output() {
    let (code, stdout, stderr) = ended(
        reckon()
            .args(["streams", "--output", "json", "--timeout", "200ms"])
            .env("RECKON_ENDPOINTS", format!("{},{}", unused_address(), unused_address())),
    );
    assert_eq!((code, stdout.as_str()), (3, ""));
    let object: serde_json::Value = serde_json::from_str(&stderr).unwrap();
    assert_eq!(object["error"]["retryable"], true);
    assert_eq!(object["error"]["exit_code"], 3);
}

#[test]
fn closed_output_pipe_is_not_an_error() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output = reckon()
        .args(["completions", "bash"])
        .stdout(writer)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
        .wait_with_output()
        .unwrap();
    assert_eq!(output.status.code(), Some(0));
    assert_eq!(String::from_utf8(output.stderr).unwrap(), "");
}

#[test]
fn every_shell_has_completions() {
    for shell in ["bash", "elvish", "fish", "powershell", "zsh"] {
        let (code, stdout, stderr) = ended(reckon().args(["completions", shell]));
        assert_eq!(code, 0, "{stderr}");
        assert!(stdout.contains("read-all"), "{shell}");
    }
}

#[test]
fn invalid_import_line_is_reported_before_sending() {
    let mut child = reckon()
        .args(["append", "--file", "-", "-e", &unused_address()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(b"{\"stream\": \"s\"}\n").unwrap();
    let output = child.wait_with_output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    assert!(stderr.contains("line 1") && stderr.contains("`type`"), "{stderr}");
}

#[test]
fn empty_input_for_data_appends_nothing() {
    let append = ["append", "s", "--type", "T", "--data", "-", "-e", &unused_address()];
    let (_, _, stderr) = ended(reckon().args(append).stdin(Stdio::null()));
    assert!(stderr.contains("error: `--data -` is empty"), "{stderr}");
}

#[test]
fn piped_data_without_the_option_appends_nothing() {
    let (reader, mut writer) = std::io::pipe().unwrap();
    writer.write_all(b"{}").unwrap();
    let append = ["append", "s", "--type", "T", "-e", &unused_address()];
    let (code, _, stderr) = ended(reckon().args(append).stdin(reader));
    assert_eq!(code, 2, "{stderr}");
    assert!(stderr.contains("standard input has data"), "{stderr}");
}

#[test]
fn append_without_data_needs_a_closed_pipe() {
    let append = ["append", "s", "--type", "T", "--timeout", "100ms", "-e", &unused_address()];
    let (reader, writer) = std::io::pipe().unwrap();
    let (code, _, stderr) = ended(reckon().args(append).stdin(reader.try_clone().unwrap()));
    assert!(code == 2 && stderr.contains("open pipe"), "{stderr}");
    drop(writer);
    for empty in [reader.into(), Stdio::null()] {
        let (_, _, stderr) = ended(reckon().args(append).stdin(empty));
        assert!(stderr.contains("`--id ") && !stderr.contains("standard input"), "{stderr}");
    }
}

#[test]
fn plugin_help_shows_kubectl_reckon() {
    let folder = std::env::temp_dir().join(format!("reckon-plugin-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let plugin = folder.join("kubectl-reckon");
    symlink(env!("CARGO_BIN_EXE_reckon"), &plugin).unwrap();
    let (code, stdout, _) = ended(Command::new(&plugin).arg("--help"));
    std::fs::remove_dir_all(&folder).unwrap();
    assert_eq!(code, 0);
    assert!(stdout.contains("Usage: kubectl reckon "), "{stdout}");
}

#[test]
fn version_is_the_workspace_version() {
    let (code, stdout, _) = ended(reckon().arg("--version"));
    assert_eq!((code, stdout), (0, format!("reckon {}\n", env!("CARGO_PKG_VERSION"))));
}
