//! Checks that links, paths and manifests in the manual are valid, and that its commands are tested.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::resources;

/// The starts of the commands that no test runs, each with the reason.
const NOT_RUN: &str = "node/tests/it/manual/not_run.txt";

/// The files whose first lines show how to use them with docker.
const DOCKER_FILES: [&str; 4] =
    ["e2e/docker-bake.hcl", "node/Dockerfile", "node/compose.yaml", "operator/Dockerfile"];

/// The flags of docker that are used in the manual, by subcommand. Docker may not be installed where the tests run.
const DOCKER_FLAGS: [(&str, &[&str]); 4] = [
    ("buildx bake ", &["--file", "--push", "--set"]),
    ("buildx build ", &["--file", "--platform", "--push", "--tag", "--target"]),
    ("compose ", &["--file", "--wait"]),
    ("run ", &["--publish"]),
];

/// The folders whose paths the manual names, relative to the root of the repository.
const FOLDERS: [&str; 5] = ["charts/", "crds/", "e2e/", "node/", "operator/"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read(page: &Path) -> String {
    fs::read_to_string(root().join(page))
        .unwrap_or_else(|error| panic!("{}: {error}", page.display()))
}

/// All pages, relative to the root of the repository.
fn pages() -> Vec<PathBuf> {
    let mut pages = ["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "charts/README.md"]
        .map(PathBuf::from)
        .to_vec();
    for folder in ["node/docs", "operator/docs"] {
        let entries = fs::read_dir(root().join(folder)).expect("the folder of pages");
        pages.extend(
            entries.map(|entry| Path::new(folder).join(entry.expect("a page").file_name())),
        );
    }
    pages.retain(|page| page.extension().is_some_and(|it| it == "md"));
    pages
}

/// The commands in the code blocks of a page.
fn commands(text: &str) -> Vec<String> {
    let blocks = text.split("\n```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'));
    let shell = blocks.filter(|(language, _)| ["sh", "console"].contains(language));
    let code: String = shell.flat_map(|(_, code)| [code, "\n"]).collect();
    let lines = code.replace("\\\n", " ");
    lines.lines().map(|line| line.trim_start_matches("$ ").to_owned()).collect()
}

/// The starts of the commands that no test runs.
fn exceptions() -> Vec<String> {
    let list = read(Path::new(NOT_RUN));
    list.lines().filter_map(|line| Some(line.split_once(" # ")?.0.trim().to_owned())).collect()
}

/// The code in the sentences and tables of a page.
fn inline_code(text: &str) -> impl Iterator<Item = &str> {
    text.split("```").step_by(2).flat_map(|prose| prose.split('`').skip(1).step_by(2))
}

/// The targets of all links, except in code.
fn links(text: &str) -> Vec<&str> {
    let outside = |mark| move |part| str::split(part, mark).step_by(2);
    let prose = outside("```")(text).flat_map(outside("``")).flat_map(outside("`"));
    let links = prose.flat_map(|part| part.split("](").skip(1));
    links.filter_map(|rest| Some(rest.split_once(')')?.0)).collect()
}

/// The anchor that GitHub gives to a heading.
fn anchor(heading: &str) -> String {
    let text = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = text.chars().filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
    kept.map(|letter| if letter == ' ' { '-' } else { letter }).collect()
}

#[test]
fn relative_links_have_existing_targets() {
    let mut checked = 0;
    let clients = ["go", "python", "typescript"].map(|it| format!("node/clients/{it}/README.md"));
    for page in pages().into_iter().chain(clients.map(PathBuf::from)) {
        let text = read(&page);
        for link in links(&text).into_iter().filter(|link| !link.contains("://")) {
            let (target, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if target.is_empty() { page.clone() } else { page.with_file_name(target) };
            assert!(root().join(&target).exists(), "{}: {link} does not exist", page.display());
            if !heading.is_empty() {
                let text = read(&target);
                let mut headings = text.lines().filter(|line| line.starts_with('#'));
                let exists = headings.any(|line| anchor(line) == heading);
                assert!(exists, "{}: {link} has no such heading", page.display());
            }
            checked += 1;
        }
    }
    assert!(checked > 50, "only {checked} links were found");
}

#[test]
fn documented_paths_exist() {
    let mut checked = 0;
    for page in pages() {
        let text = read(&page);
        let blocks = text.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
        let words = inline_code(&text).filter_map(|code| code.split_whitespace().next());
        let words = words.chain(blocks.flat_map(str::split_whitespace));
        for path in words.filter(|word| FOLDERS.iter().any(|folder| word.starts_with(folder))) {
            assert!(root().join(path).exists(), "{}: {path} does not exist", page.display());
            checked += 1;
        }
    }
    assert!(checked > 100, "only {checked} paths were found");
}

#[test]
fn index_lists_every_page() {
    let index = Path::new("node/docs/index.md");
    let resolve = |path: &Path| root().join(path).canonicalize().ok();
    let text = read(index);
    let listed: Vec<_> = links(&text).iter().map(|it| resolve(&index.with_file_name(it))).collect();
    for page in pages().iter().skip(1).filter(|page| *page != index) {
        assert!(listed.contains(&resolve(page)), "the index does not list {}", page.display());
    }
}

#[test]
fn documented_manifests_are_valid_resources() {
    let mut kinds = Vec::new();
    for page in pages() {
        for block in read(&page).split("```yaml\n").skip(1) {
            let (manifest, _) = block.split_once("```").expect("a block has an end");
            if manifest.starts_with("apiVersion: reckon.dev/") {
                let resource = serde_saphyr::from_str(manifest).unwrap();
                kinds.push(resources::check(&page.display().to_string(), resource));
            }
        }
    }
    for kind in ["EventStore", "Subscription"] {
        assert!(kinds.iter().any(|other| other == kind), "no page has an example of {kind}");
    }
}

#[test]
fn install_commands_have_the_workspace_version() {
    let version = concat!("VERSION=", env!("CARGO_PKG_VERSION"), "\n");
    let page = "operator/docs/install.md";
    assert!(read(Path::new(page)).contains(version), "{page} does not contain {version}");
    for command in commands(&read(Path::new("node/docs/release.md"))) {
        let names_archive = command.contains(".tgz") || command.contains(".tar.gz");
        assert!(!names_archive || command.contains(env!("CARGO_PKG_VERSION")), "`{command}`");
    }
}

#[test]
fn every_page_with_commands_is_run() {
    let mut tests = read(Path::new("e2e/src/manual.rs"));
    for entry in fs::read_dir(root().join("node/tests/it/manual")).unwrap() {
        let path = entry.unwrap().path();
        if path.is_file() {
            tests.push_str(&read(&path));
        }
    }
    let exceptions = exceptions();
    for page in pages() {
        let name = page.display().to_string();
        let is_page_run = tests.contains(&format!("\"{name}\""));
        for section in read(&page).split("\n## ") {
            let title = section.lines().next().unwrap_or_default();
            // The tests without a cluster omit the section "On Kubernetes" of a page.
            let is_run = (is_page_run && title != "On Kubernetes")
                || tests.contains(&format!("\"{name}#{title}\""));
            for command in commands(section) {
                let listed = exceptions.iter().any(|start| command.starts_with(start));
                assert!(is_run || listed, "{name}: no test runs `{command}`");
            }
        }
    }
}

#[test]
fn exceptions_are_documented_commands() {
    let manual: String = pages().iter().map(|page| read(page)).collect();
    for start in exceptions() {
        assert!(manual.contains(&start), "{NOT_RUN}: no page has `{start}`");
    }
}

#[test]
fn documented_cargo_commands_exist() {
    let cargo = |arguments: &[&str]| {
        let output = Command::new(env!("CARGO")).args(arguments).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let subcommands = cargo(&["--list"]);
    let metadata = cargo(&["metadata", "--no-deps", "--offline", "--format-version=1"]);
    let metadata: Value = serde_json::from_str(&metadata).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    let targets = || packages.iter().flat_map(|package| package["targets"].as_array().unwrap());
    let mut checked = 0;
    for page in pages() {
        let text = read(&page);
        let shown = commands(&text).into_iter().chain(inline_code(&text).map(str::to_owned));
        for command in shown.filter(|command| command.starts_with("cargo ")) {
            let words: Vec<&str> = command.split_whitespace().collect();
            let mut listed = subcommands.lines().filter_map(|line| line.split_whitespace().next());
            assert!(listed.any(|name| name == words[1]), "{}: `{command}`", page.display());
            for pair in words.windows(2) {
                let exists = match pair[0] {
                    "-p" => packages.iter().any(|package| package["name"] == pair[1]),
                    "--path" => root().join(pair[1]).join("Cargo.toml").exists(),
                    "--test" => {
                        targets().any(|it| it["kind"][0] == "test" && it["name"] == pair[1])
                    }
                    _ => true,
                };
                assert!(exists, "{}: `{command}`: no {}", page.display(), pair[1]);
            }
            checked += 1;
        }
    }
    assert!(checked > 15, "only {checked} commands were found");
}

#[test]
fn documented_docker_commands_are_valid() {
    let image = |name: &str| format!("reckon.dev/{name}:{}", env!("CARGO_PKG_VERSION"));
    let images = ["node", "operator", "connect"].map(image);
    let pages: Vec<String> = pages().iter().flat_map(|page| commands(&read(page))).collect();
    let files = DOCKER_FILES.map(|file| read(Path::new(file))).concat();
    let commented = files.lines().filter_map(|line| line.strip_prefix("#   "));
    let mut checked = 0;
    for line in pages.iter().map(String::as_str).chain(commented) {
        let Some(command) = line.strip_prefix("docker ") else { continue };
        let command = command.replace("$REGISTRY", "reckon.dev");
        let command = command.replace("$VERSION", env!("CARGO_PKG_VERSION"));
        let (_, flags) = DOCKER_FLAGS.iter().find(|(start, _)| command.starts_with(start)).unwrap();
        for word in command.split_whitespace() {
            let valid = !word.starts_with("--") || flags.contains(&word);
            assert!(valid, "`{line}`: unknown flag {word}");
            let valid = !word.starts_with("reckon.dev/") || images.iter().any(|it| it == word);
            assert!(valid, "`{line}`: unknown image {word}");
        }
        if let Some((_, file)) = command.split_once("--file ") {
            let file = file.split(' ').next().unwrap();
            assert!(root().join(file).exists(), "`{line}`: {file} does not exist");
            let (folder, _) = file.split_once('/').unwrap();
            let target = command.split(' ').skip_while(|word| *word != "--target").nth(1);
            let builds = command.starts_with("buildx build ");
            assert!(
                !builds || command.contains(&image(target.unwrap_or(folder))),
                "`{line}`: another image"
            );
        }
        checked += 1;
    }
    assert!(checked >= 8, "only {checked} commands were found");
}

/// Cargo's lock of the registry is outside the cached folder, so it does not cover parallel builds.
#[test]
fn parallel_docker_builds_lock_their_caches() {
    for file in DOCKER_FILES {
        for line in read(Path::new(file)).lines().filter(|line| line.contains("type=cache")) {
            assert!(line.contains("sharing=locked"), "{file}: {line}");
        }
    }
}
