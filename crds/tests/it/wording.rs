//! Checks the parts of the project's language that a program can check. The texts name components as subjects, names of
//! tests are short, and the fields of log lines have names of their own.

use std::fs;
use std::path::{Path, PathBuf};

/// Words that hide which component acts.
const VAGUE_SUBJECTS: [&str; 8] = [
    concat!("who", "ever"),
    concat!("no", "body"),
    concat!("some", "body"),
    concat!("any", "body"),
    concat!("every", "body"),
    concat!("some", "one"),
    concat!("any", "one"),
    concat!("every", "one"),
];

/// Most words in the name of a test.
const TEST_WORDS_MAX: usize = 8;

/// The keys that each line of a JSON log has beside its fields.
const KEYS_OF_LOG_LINES: [&str; 3] = ["level", "target", "timestamp"];

const EXTENSIONS: [&str; 9] = ["go", "hcl", "md", "proto", "rs", "sh", "toml", "tpl", "yaml"];

/// All text files of the repository below a folder, except build output and hidden folders.
fn collect_text_files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if path.is_dir() {
            if name != "target" && name != "node_modules" && !name.starts_with('.') {
                collect_text_files(&path, found);
            }
        } else if path.extension().is_some_and(|end| EXTENSIONS.iter().any(|one| end == *one)) {
            found.push(path);
        }
    }
}

fn read_texts() -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    collect_text_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), &mut found);
    assert!(found.len() > 100, "only {} files were found", found.len());
    found
        .into_iter()
        .filter_map(|path| fs::read_to_string(&path).ok().map(|text| (path, text)))
        .collect()
}

fn find_vague_subject(line: &str) -> Option<&str> {
    line.split(|letter: char| !letter.is_ascii_alphabetic())
        .find(|word| VAGUE_SUBJECTS.iter().any(|vague| word.eq_ignore_ascii_case(vague)))
}

/// The names of all tests in a Rust file.
fn test_names(text: &str) -> impl Iterator<Item = &str> {
    let mut marked = false;
    text.lines().filter_map(move |line| {
        let line = line.trim();
        marked |= line.starts_with("#[test]") || line.starts_with("#[tokio::test");
        let name = line.strip_prefix("async fn ").or_else(|| line.strip_prefix("fn "))?;
        std::mem::take(&mut marked).then(|| name.split('(').next().unwrap_or(name))
    })
}

/// The names of the fields in all log lines of a Rust file. Fields stand before the message.
fn log_fields(text: &str) -> impl Iterator<Item = &str> {
    let calls = ["debug!(", "info!(", "warn!(", "error!("].into_iter();
    calls
        .flat_map(|call| text.split(call).skip(1))
        .flat_map(|rest| rest.split(['"', ';']).next().unwrap_or_default().split(','))
        .map(|field| {
            field.split('=').next().unwrap_or_default().trim().trim_start_matches(['%', '?'])
        })
}

#[test]
fn log_fields_repeat_no_key_of_json() {
    let example = concat!("info", "!(target: PLACE, %level, used = ?bytes, \"raised\");");
    assert_eq!(log_fields(example).collect::<Vec<_>>(), ["target: PLACE", "level", "used", ""]);
    for (path, text) in read_texts() {
        let repeated = log_fields(&text).find(|field| KEYS_OF_LOG_LINES.contains(field));
        assert_eq!(repeated, None, "rename this field of a log line in {}", path.display());
    }
}

#[test]
fn texts_name_the_component_that_acts() {
    let mut wrong = Vec::new();
    for (path, text) in read_texts() {
        for (number, line) in text.lines().enumerate() {
            if let Some(word) = find_vague_subject(line) {
                wrong.push(format!("{}:{}: {word}", path.display(), number + 1));
            }
        }
    }
    assert!(wrong.is_empty(), "name the component instead:\n{}", wrong.join("\n"));
}

#[test]
fn names_of_tests_are_short() {
    let mut long = Vec::new();
    let mut count = 0;
    for (path, text) in read_texts() {
        for name in test_names(&text) {
            count += 1;
            if name.split('_').count() > TEST_WORDS_MAX {
                long.push(format!("{}: {name}", path.display()));
            }
        }
    }
    assert!(count > 500, "only {count} tests were found");
    assert!(long.is_empty(), "more than {TEST_WORDS_MAX} words:\n{}", long.join("\n"));
}
