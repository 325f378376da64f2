//! Reads the commands in the manual, so that tests can check them.

use std::path::Path;

/// The lines in the `sh` blocks of all pages that start with `program`.
pub fn commands(program: &str) -> Vec<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut pages = vec![root.join("README.md")];
    for folder in ["node/docs", "operator/docs"] {
        let entries = std::fs::read_dir(root.join(folder)).unwrap();
        pages.extend(entries.map(|entry| entry.unwrap().path()));
    }
    pages.retain(|page| page.extension().is_some_and(|it| it == "md"));
    let mut commands = Vec::new();
    for page in pages {
        let text = std::fs::read_to_string(page).unwrap();
        let text = text.replace("\\\n", " ").replace("target/quick/reckon ", "reckon ");
        let blocks = text.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
        let lines = blocks.flat_map(str::lines).filter(|line| line.starts_with(program));
        commands.extend(lines.map(str::to_owned));
    }
    commands
}

/// Splits a line into words as a shell does, up to a comment, a pipe or another command. Supports only single quotes.
pub fn words(line: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut quoted = false;
    for character in line.trim().chars() {
        match character {
            '\'' => quoted = !quoted,
            ' ' if !quoted => words.push(String::new()),
            other => words.last_mut().unwrap().push(other),
        }
    }
    let end = words.iter().position(|word| ["#", "|", "||", ">"].contains(&word.as_str()));
    words.truncate(end.unwrap_or(words.len()));
    words.retain(|word| !word.is_empty());
    words
}
