//! Runs tables of commands, and checks what each says on standard error.

use reckon_testkit::{NodeProcess, reckon_fails, reckon_notices};

/// The start of the expected text of a command that must fail.
const FAILS: &str = "error: ";

/// Each row has a command, whose words contain no spaces, and a part of its notices. Empty: it has none.
pub fn check_commands(node: &NodeProcess, rows: &[(&str, &str)]) {
    for (command, expected) in rows {
        let words: Vec<_> = command.split(' ').collect();
        let (said, expected) = match expected.strip_prefix(FAILS) {
            Some(expected) => (reckon_fails(node, &words), expected),
            None => (reckon_notices(node, &words), *expected),
        };
        let is_expected = said.contains(expected) && said.is_empty() == expected.is_empty();
        assert!(is_expected, "{command}: {said}");
    }
}
