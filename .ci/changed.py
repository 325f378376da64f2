"""Selects the checks for `.ci/run changed`, and prints one per line.

Usage: changed.py [BASE]

It compares the working tree, including untracked files, with the last common commit of BASE and HEAD. The default is the
upstream of the branch, or else `main`.
"""

import re
import subprocess
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

from changed_table import CLUSTER_PAGES, ROWS

ROOT = Path(__file__).resolve().parents[1]
PROCESS_TESTS = "node/tests/it/"
EVERYTHING = "everything"

# The kinds of checks, fastest first, each with what it is a part of.
KINDS = {
    "generated": "generated Rust code",
    "quick": "format, clippy and unit tests of crates",
    "unit": "",
    "doc": "",
    "own": "integration tests of crates",
    "client": "checks of client packages",
    "calls": "calls of the API on a shared store",
    "process": "process tests",
    "seeds": "seeds of the simulation",
    "cluster": "tests on Kubernetes",
}
# Links, paths and manifests in all pages, and the options of their commands.
CHECKS_OF_EVERY_PAGE = ["own:crds:manual::", "unit:commands:manual_commands_are_valid", "unit:setup:command::"]
# These find pages for other tests, which the table or the list above names.
INDIRECT_READERS = ["e2e", "node/testkit", "node/commands/src/manual.rs"]

Plan = dict[str, list[str]]


def select(paths: Iterable[str]) -> Plan:
    """Returns the arguments for each kind of check. Those of `everything` are the paths that the table lacks."""
    plan: Plan = {}
    for check in sorted({check for path in paths for check in checks_of(path)}):
        kind, _, argument = check.partition(":")
        plan.setdefault(kind, []).append(argument)
    if EVERYTHING in plan:
        return {EVERYTHING: plan[EVERYTHING]}
    return {kind: plan[kind] for kind in KINDS if kind in plan}


def checks_of(path: str) -> list[str]:
    if path.endswith(".md"):
        return [*CHECKS_OF_EVERY_PAGE, *checks_of_page(path)]
    row = longest_row(path)
    if row is not None:
        return expand(row)
    if path.startswith(PROCESS_TESTS):
        module = module_of(path.removeprefix(PROCESS_TESTS), depth=1)
        # A module without tests serves other modules.
        return ["quick:node", f"process:{module if module in process_modules() else '::'}"]
    return [f"{EVERYTHING}:{path}"]


def longest_row(path: str) -> str | None:
    return max((start for start in ROWS if path.startswith(start)), key=len, default=None)


def expand(row: str) -> list[str]:
    """The checks of a row. A word without a kind is a module of the process tests."""
    return [word if word.partition(":")[0] in KINDS else f"process:{word}::" for word in ROWS[row].split()]


def checks_of_page(page: str) -> Iterator[str]:
    """The tests that read a page."""
    row = longest_row(page)
    if row == page or (row is not None and page.startswith("node/clients/")):
        yield from expand(row)
    yield from (f"cluster:{test}" for test, pages in CLUSTER_PAGES.items() if page in pages.split())
    for source in readers_of(page):
        if source.startswith(PROCESS_TESTS):
            yield f"process:{module_of(source.removeprefix(PROCESS_TESTS), depth=2)}"
        elif source.startswith("node/tests/shared_store/"):
            yield "calls"
        elif source.startswith("crds/tests/it/"):
            yield f"own:crds:{module_of(Path(source).name, depth=1)}"
        elif source.endswith("/src/lib.rs"):
            yield f"doc:{Path(source).parents[1].name}"
        elif "/src/" in source:
            crate, _, file = source.partition("/src/")
            yield f"unit:{Path(crate).name}:{module_of(file, depth=1)}"


def readers_of(page: str) -> Iterator[str]:
    """The Rust files with a path of this page in a string."""
    pattern = rf'"[A-Za-z./_-]*{re.escape(Path(page).name)}["#]'
    options = ["--untracked", "--only-matching", "--extended-regexp"]
    excluded = [f":!{path}" for path in INDIRECT_READERS]
    for line in git("grep", *options, pattern, "--", "*.rs", *excluded).stdout.splitlines():
        source, _, quoted = line.partition(":")
        named = quoted.strip('"#').lstrip("./")
        if page in (named, f"{Path(source).parts[0]}/{named}"):
            yield source


def module_of(file: str, depth: int) -> str:
    """The start of the names of the tests in a file, such as `manual::events::`."""
    parts = Path(file).with_suffix("").parts[:depth]
    return "".join(f"{part}::" for part in parts if part != "mod")


def has_test_of_gate(source: str) -> bool:
    return len(re.findall(r"#\[(tokio::)?test", source)) > source.count("#[ignore")


def process_modules() -> set[str]:
    folder = ROOT / PROCESS_TESTS
    files = (file for file in folder.rglob("*.rs") if has_test_of_gate(file.read_text("utf-8")))
    return {module_of(str(file.relative_to(folder)), depth=1) for file in files}


def omissions(plan: Plan) -> Iterator[str]:
    yield "the other linters, and the checks of dependencies"
    for kind, whole in KINDS.items():
        if not whole:
            continue
        if kind not in plan:
            yield f"all {whole}"
        elif kind == "seeds":
            yield f"all but ten {whole}"
        elif kind not in ("calls", "generated") and "::" not in plan[kind]:
            yield f"{whole}, except: {', '.join(name.rstrip(':') for name in plan[kind])}"


def changed_paths(base: str | None) -> list[str]:
    bases = ["@{upstream}", "main"] if base is None else [base]
    commits = (git("merge-base", "--end-of-options", name, "HEAD").stdout.strip() for name in bases)
    commit = next(filter(None, commits), None)
    if commit is None:
        sys.exit(f"BASE is `{bases[-1]}`, must be a branch or commit that shares its history with HEAD")
    # A moved file changes both places.
    tracked = git("diff", "--name-only", "--no-renames", "-z", commit, "--", check=True).stdout
    untracked = git("ls-files", "--others", "--exclude-standard", "-z", check=True).stdout
    paths = (tracked + untracked).split("\0")[:-1]
    print(f"Changed files since {commit[:8]}: {len(paths)}", file=sys.stderr)
    return paths


def git(*arguments: str, check: bool = False) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["git", *arguments], cwd=ROOT, capture_output=True, encoding="utf-8", errors="replace", check=check
    )


def main() -> None:
    plan = select(changed_paths(sys.argv[1] if len(sys.argv) > 1 else None))
    for kind, arguments in plan.items():
        print(kind, *arguments)
    if plan and EVERYTHING not in plan:
        for omission in omissions(plan):
            print("omitted", omission)


if __name__ == "__main__":
    main()
