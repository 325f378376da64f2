//! Tests questions and status lines on a terminal, which `script` of util-linux provides.

use std::io::{Read as _, Write as _};
use std::process::{Child, Stdio};

use crate::program::{RECKON, closed_address, isolated};

pub const QUESTION: &str = "[y/N]";
const CTRL_C: &str = "\u{3}";

pub struct Terminal(Child);

impl Terminal {
    pub fn start(line: &str) -> Self {
        let mut script = isolated("script");
        // A background job of a shell inherits an ignored SIGINT, so Ctrl-C would not end the program.
        let command = format!("exec env --default-signal=INT {line}");
        script.args(["-qec", &command, "/dev/null"]).env("SHELL", "/bin/sh");
        Self(script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap())
    }

    /// Reads up to and including `end`.
    pub fn read_until(&mut self, end: &str) -> String {
        let (mut shown, mut byte) = (Vec::new(), [0]);
        while !shown.ends_with(end.as_bytes()) {
            let read = self.0.stdout.as_mut().unwrap().read_exact(&mut byte);
            assert!(read.is_ok(), "no `{end}` in: {}", String::from_utf8_lossy(&shown));
            shown.extend(byte);
        }
        String::from_utf8(shown).unwrap()
    }

    /// Types the keys, and returns the exit code.
    pub fn finish(mut self, keys: &str) -> i32 {
        let mut keyboard = self.0.stdin.take().unwrap();
        // The program may have ended.
        let _ = keyboard.write_all(keys.as_bytes());
        self.0.wait_with_output().unwrap().status.code().unwrap()
    }
}

fn start(address: &str, arguments: &str) -> Terminal {
    Terminal::start(&format!("'{RECKON}' -e {address} {arguments}"))
}

#[test]
fn irreversible_commands_ask_before_their_first_call() {
    let (_socket, address) = closed_address();
    let rules = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&rules, "rules: [{pattern: a, max_age: 1d}]").unwrap();
    for command in [
        "stream delete a",
        "stream tombstone a",
        "stream truncate a --before 1",
        "scavenge a --keep 1",
        &format!("retention set --file '{}'", rules.path().display()),
        "snapshot delete a --all",
        "archive delete a --all",
        "schema unregister a",
        "link delete a",
        "link skip a --position 1",
        "subscription delete a",
        "subscription reset a --to end",
        "subscription discard a --all",
        "erase --key a",
        "key forget-location file:///a",
        "backup delete a --to file:///a",
        "backup prune --to file:///a --keep-last 1",
        "backup take-over",
        "backup tidy --to file:///backups",
        "members remove a",
        "members replace a",
        "aside delete a",
        "raise-feature-level",
    ] {
        let mut terminal = start(&address, command);
        let question = terminal.read_until(QUESTION);
        assert!(question.contains(&address), "{question}");
        assert_eq!(terminal.finish("\n"), 1, "{command}");
    }
}

/// Exit code 3 shows that the command has called the store.
#[test]
fn only_unconfirmed_changes_on_terminals_stop() {
    let (_socket, address) = closed_address();
    for (command, keys, code) in [
        ("stream delete a", "y\n", 3),
        ("stream delete a", "yellow\n", 1),
        ("stream delete a --yes", "n\n", 3),
        ("stream delete a </dev/null", "n\n", 3),
        ("stream delete a >/dev/null", "n\n", 3),
        ("stream delete a 2>/dev/null", "n\n", 3),
        ("scavenge a --keep 1 --dry-run", "n\n", 3),
        ("erase --key a", "YES\n", 3),
        ("erase --key a </dev/null", "y\n", 2),
    ] {
        let terminal = start(&address, &format!("--timeout 50ms {command}"));
        assert_eq!(terminal.finish(keys), code, "{command} {keys}");
    }
}

#[test]
fn wait_for_a_store_is_shown() {
    let (_socket, address) = closed_address();
    let waiting = [("follow", "waiting for the store: "), ("status", "waiting for the store at ")]
        .map(|(command, line)| (start(&address, &format!("--timeout 1m {command}")), line));
    for (mut terminal, line) in waiting {
        terminal.read_until(line);
        let rest = terminal.read_until("\n");
        terminal.finish(CTRL_C);
        assert!(rest.contains(&address) && !rest.contains("attempts"), "{rest}");
    }
}

#[test]
fn console_ends_despite_an_open_connection() {
    let (_socket, address) = closed_address();
    let mut terminal = start(&address, "console --port 0");
    assert!(terminal.read_until("http://127.0.0.1:").contains("read-only"));
    let port = terminal.read_until("/").replace('/', "");
    assert_eq!(start(&address, &format!("console --port {port}")).finish(""), 2);

    let mut browser = std::net::TcpStream::connect(format!("127.0.0.1:{port}")).unwrap();
    let request = format!("GET /console.css HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\n");
    // The second request stays incomplete.
    write!(browser, "{request}\r\n{request}").unwrap();
    let mut status = [0; 12];
    browser.read_exact(&mut status).unwrap();
    assert_eq!((terminal.finish(CTRL_C), &status), (0, b"HTTP/1.1 200"));
}
