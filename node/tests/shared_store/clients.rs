//! Runs the program of `docs/clients.md` that uses generated code, as the page describes it. The test is ignored if its
//! packages cannot be installed; with `RECKON_E2E=require` it fails then. `tests/it/clients` tests the client packages.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use libtest_mimic::{Completion, Failed, Trial};
use reckon_testkit::{Store, copy_folder, report_skip};
use tempfile::TempDir;
use tokio::runtime::Runtime;

/// The address in the program.
const DOCUMENTED_ADDRESS: &str = "127.0.0.1:7430";

/// What the program prints.
const EXPECTED: [&str; 4] = [
    "appended at position 0\n",
    "read OrderPlaced {\"total\": 12}\n",
    "consumed OrderPlaced\n",
    "refused: WRONG_EXPECTED_VERSION",
];

pub fn trials() -> Vec<Trial> {
    vec![Trial::ignorable_test("clients::grpc_program_runs_as_documented", run_documented_program)]
}

fn run_documented_program() -> Result<Completion, Failed> {
    let store = Store::start(1);
    Runtime::new()?.block_on(store.ready());
    let folder = TempDir::new()?;
    copy_folder(&node_folder().join("proto"), &folder.path().join("proto"));
    let address = store.nodes[0].endpoint();
    for (name, text) in documented_files() {
        fs::write(folder.path().join(name), text.replace(DOCUMENTED_ADDRESS, &address))?;
    }

    let installed = run_script(folder.path(), "install.sh");
    if !installed.status.success() {
        let errors = String::from_utf8_lossy(&installed.stderr);
        report_skip(&format!("the packages for Python cannot be installed:\n{errors}"));
        let error = errors.trim().lines().next().unwrap_or_default();
        return Ok(Completion::ignored_with(format!("skipped: cannot install packages: {error}")));
    }
    let ran = run_script(folder.path(), "run.sh");
    let (printed, errors) =
        (String::from_utf8_lossy(&ran.stdout), String::from_utf8_lossy(&ran.stderr));
    assert!(ran.status.success(), "{printed}{errors}");
    for expected in EXPECTED {
        assert!(printed.contains(expected), "no `{expected}` in:\n{printed}{errors}");
    }
    Ok(Completion::Completed)
}

fn run_script(folder: &Path, script: &str) -> Output {
    Command::new("sh").args(["-e", script]).current_dir(folder).output().unwrap()
}

fn node_folder() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The code blocks of the page that have a file name, as name and text.
fn documented_files() -> Vec<(String, String)> {
    let page = fs::read_to_string(node_folder().join("docs/clients.md")).unwrap();
    let blocks = page.split("\n```").skip(1).step_by(2);
    blocks
        .filter_map(|block| {
            let (header, text) = block.split_once('\n').unwrap();
            let (_language, name) = header.split_once(' ')?;
            Some((name.to_owned(), format!("{text}\n")))
        })
        .collect()
}
