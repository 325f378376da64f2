use std::fs;

use clap::Parser as _;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::format::Format;

const CREATE: &str = "create --signing-key @root --for reckon://shop/orders";

#[derive(clap::Parser)]
struct Line {
    #[command(flatten)]
    token: TokenArgs,
}

/// Runs a command without a store. `@` stands for the folder.
fn run(folder: &TempDir, line: &str) -> Result<String, String> {
    let prefix = format!("{}/", folder.path().display());
    let words = ["token"].into_iter().chain(line.split(' ')).map(|word| word.replace('@', &prefix));
    let parsed = Line::try_parse_from(words).map_err(|error| error.to_string())?;
    let (mut output, written) = Output::to_memory(Format::Text);
    let running = Box::pin(parsed.token.run(|| Err(Failure::NoAnswer), &mut output));
    futures::executor::block_on(running).map_err(|failure| failure.to_string())?;
    Ok(written.text().trim().to_owned())
}

#[cfg(unix)]
#[test]
fn key_file_is_private_and_never_replaced() {
    use std::os::unix::fs::PermissionsExt as _;

    let folder = TempDir::new().unwrap();
    let did = run(&folder, "key @root").unwrap();
    assert!(run(&folder, "key @root").is_err());
    assert_eq!(run(&folder, "key @root --show").unwrap(), did);
    let mode = fs::metadata(folder.path().join("root")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
}

#[test]
fn delegation_inherits_rights_and_cannot_widen() {
    let folder = TempDir::new().unwrap();
    let root = run(&folder, "key @root").unwrap();
    let team = run(&folder, "key @team").unwrap();
    let proof = run(&folder, &format!("{CREATE} --can stream/read --on stream/a* --to {team}"));
    fs::write(folder.path().join("proof"), capability::to_binary(&proof.unwrap()).unwrap())
        .unwrap();

    let facts: Value = json!({"job": 7});
    let token = run(&folder, &format!("delegate @proof --signing-key @team --facts {facts}"));
    fs::write(folder.path().join("job"), format!("{}\n", token.unwrap())).unwrap();
    let shown = run(&folder, "inspect @job").unwrap();
    assert_eq!(
        shown.matches("stream/read on reckon://shop/orders/stream/a*").count(),
        2,
        "{shown}"
    );
    assert!(shown.contains(&root) && shown.ends_with(&facts.to_string()), "{shown}");

    let wider = run(&folder, "delegate @proof --signing-key @team --can stream/read --on *");
    assert!(wider.unwrap_err().contains("does not allow stream/read on *"));
}

#[test]
fn invalid_arguments_are_explained() {
    let folder = TempDir::new().unwrap();
    run(&folder, "key @root").unwrap();
    for (line, expected) in [
        (CREATE.to_owned(), "needs --can and --on"),
        (format!("{CREATE} --can cluster/read --on stream/a"), "applies to no resource"),
        (format!("{CREATE} --can * --on * --lifetime 25h"), "the limit is 86400 s"),
        (format!("{CREATE} --can * --on * --to team"), "did:key"),
        (format!("{CREATE} --can * --on * --facts 7"), "a JSON object"),
        ("inspect @root".to_owned(), "PARSE_ERROR"),
        ("inspect eyJhbGciOi".to_owned(), "name the file"),
        ("revoke".to_owned(), "required"),
        ("revoke --id -a --issuer b".to_owned(), "cannot be used with"),
    ] {
        let error = run(&folder, &line).unwrap_err();
        assert!(error.contains(expected), "{line}: {error}");
    }
}
