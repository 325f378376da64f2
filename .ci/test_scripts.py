"""Tests the selection of `.ci/run changed`, the record of `.ci/release`, and the profile of a release."""

import os
import re
import shutil
import subprocess
import tempfile
import tomllib
import unittest
from pathlib import Path

from changed import PROCESS_TESTS, ROOT, expand, git, omissions, process_modules, select
from changed_table import CLUSTER_PAGES, ROWS


def arguments_in_table(kind):
    checks = (check.partition(":") for row in ROWS for check in expand(row))
    return {argument for its_kind, _, argument in checks if its_kind == kind}


class Selection(unittest.TestCase):
    def test_each_kind_of_path_selects_its_checks(self):
        for path, kinds in [
            ("node/docs/glossary.md", "unit own"),
            ("node/docs/streams.md", "unit own process"),
            ("operator/docs/data.md", "unit own cluster"),
            ("node/console/src/lib.rs", "quick process"),
            ("node/engine/src/lib.rs", "quick own calls process seeds"),
            ("node/replication/raft/src/lib.rs", "quick process seeds"),
            ("node/proto/reckon/v1/streams.proto", "generated client process"),
            ("operator/src/lib.rs", "quick own cluster"),
            ("Cargo.lock", "everything"),
            ("node/engine-2/src/lib.rs", "everything"),
        ]:
            self.assertEqual(list(select([path])), kinds.split(), path)

    def test_page_selects_the_tests_that_read_it(self):
        self.assertEqual(select(["node/docs/streams.md"])["process"], ["manual::events::"])
        self.assertIn("engine:filter::", select(["node/docs/filters.md"])["unit"])
        self.assertEqual(select(["node/docs/clients.md"])["doc"], ["api"])
        self.assertNotIn("process", select(["operator/docs/install.md"]))

    def test_unit_filters_of_pages_match_a_test(self):
        folders = {Path(file).parent.name: Path(file).parent for file in git("ls-files", "*/Cargo.toml").stdout.split()}
        for check in select(git("ls-files", "*.md").stdout.split())["unit"]:
            crate, _, name = check.partition(":")
            wanted, files = ("test]", f"{name[:-2]}*") if name.endswith("::") else (f"fn {name}(", "*")
            self.assertTrue(git("grep", "-lF", wanted, "--", f"{folders[crate]}/src/{files}").stdout, check)

    def test_changed_process_test_selects_its_module(self):
        self.assertEqual(select([f"{PROCESS_TESTS}backup/support.rs"])["process"], ["backup::"])
        self.assertEqual(select([f"{PROCESS_TESTS}command_table.rs"])["process"], ["::"])

    def test_one_unlisted_path_selects_everything(self):
        self.assertEqual(select(["README.md", "new"]), {"everything": ["new"]})

    def test_omissions_name_whole_and_partial_checks(self):
        omitted = list(omissions(select(["node/console/src/lib.rs"])))
        self.assertIn("all tests on Kubernetes", omitted)
        self.assertIn("process tests, except: console", omitted)


class Table(unittest.TestCase):
    def test_each_crate_of_the_product_has_a_row(self):
        tools = [":!e2e", ":!node/test*", ":!node/bench", ":!node/codegen"]
        manifests = git("ls-files", "*/Cargo.toml", *tools).stdout.split()
        self.assertGreater(len(manifests), 20)
        for crate in (Path(manifest).parent for manifest in manifests):
            self.assertEqual(select([f"{crate}/src/lib.rs"]).get("quick"), [crate.name])

    def test_named_paths_and_modules_exist(self):
        for row in ROWS:
            self.assertTrue((ROOT / row).exists(), row)
        generated = {f"clients::{language}::" for language in arguments_in_table("client")}
        for module in arguments_in_table("process") - generated - {"package_passes_the_shared_cases"}:
            path = module.rstrip(":").replace("::", "/")
            folder = ROOT / PROCESS_TESTS
            self.assertTrue([*folder.rglob(f"{path}.rs"), *folder.rglob(f"{path}/mod.rs")], module)

    def test_each_process_module_is_in_a_row(self):
        named = {module.split("::")[0] + "::" for module in arguments_in_table("process")}
        self.assertEqual(process_modules() - named, set())

    def test_cluster_tests_and_their_pages_are_current(self):
        tests = (ROOT / "e2e/tests/kubernetes/main.rs").read_text().partition("const RELEASE_TESTS")[0]
        for test in {*arguments_in_table("cluster"), *CLUSTER_PAGES}:
            self.assertIn(f"::{test},", tests)
        pages = set(re.findall(r'"([\w/-]+\.md)', (ROOT / "e2e/src/manual.rs").read_text()))
        # Only `.ci/release` runs that page.
        self.assertEqual(set(" ".join(CLUSTER_PAGES.values()).split()), pages - {"node/docs/release.md"})


class Checkout(unittest.TestCase):
    """Runs the scripts in a new repository, with a script in place of cargo."""

    def setUp(self):
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        shutil.copytree(ROOT / ".ci", self.folder / "checkout/.ci")
        cargo = self.folder / "cargo"
        cargo.write_text('#!/bin/sh -e\neval "$DURING"\necho "cargo runs"\necho "test result: ok. 1 passed"\n')
        cargo.chmod(0o755)
        self.shell("git init --initial-branch main && git config user.name a && git config user.email a@example.com")
        self.shell("mkdir -p node/console && echo 1 > node/console/a && git add . && git commit --message 1")

    def shell(self, command, succeeds=True):
        variables = {"PATH": f"{self.folder}:{os.environ['PATH']}", "HOME": str(self.folder)}
        ran = subprocess.run(
            command,
            shell=True,
            cwd=self.folder / "checkout",
            env=variables,
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(ran.returncode == 0, succeeds, ran)
        return ran.stdout + ran.stderr

    def count_runs(self, command):
        return self.shell(command).count("cargo runs")

    def test_moved_and_untracked_files_count_as_changed(self):
        self.shell("git switch --create work && git mv node/console node/gateway && git commit --message 2")
        self.shell("mkdir node/connect && touch 'node/connect/größe 1'")
        self.assertIn("quick connect console gateway\n", self.shell("python3 -B .ci/changed.py"))
        self.assertIn("quick connect\n", self.shell("python3 -B .ci/changed.py HEAD"))
        self.assertIn("BASE is `mian`", self.shell("python3 -B .ci/changed.py mian", succeeds=False))

    def test_release_continues_after_a_failed_part(self):
        self.shell("DURING='test -z $RECKON_E2E_OLDEST' .ci/release files oldest", succeeds=False)
        self.assertEqual(self.count_runs(".ci/release files oldest"), 1)
        self.assertEqual(self.count_runs(".ci/release files oldest"), 0)
        self.assertIn("still to pass: api long upgrades bugs", self.shell(".ci/release files"))

    def test_record_holds_only_for_its_commit(self):
        self.shell(".ci/release files && touch new")
        self.assertEqual(self.count_runs(".ci/release files oldest"), 2)
        self.assertEqual(self.count_runs("rm new && .ci/release files oldest"), 1)
        self.assertEqual(self.count_runs("git commit --allow-empty --message 2 && .ci/release files"), 1)

    def test_change_during_a_part_is_not_recorded(self):
        self.shell("DURING='touch new' .ci/release files && rm new")
        self.assertEqual(self.count_runs(".ci/release files"), 1)

    def test_failed_repetition_removes_the_record(self):
        self.shell(".ci/release files")
        self.shell("DURING=false .ci/release --again files", succeeds=False)
        self.assertEqual(self.count_runs(".ci/release files"), 1)

    def test_wrapper_changes_only_builds_with_assertions(self):
        for level in ["1", "2", "z"]:
            self.assertEqual(self.shell(f".ci/rustc echo -C opt-level={level}"), f"-C opt-level={level}\n")
        self.assertIn("opt-level=0", self.shell(".ci/rustc echo -C opt-level=1 -C debug-assertions=on"))

    def test_complete_run_removes_what_quick_has_compiled(self):
        compile_log = "CARGO_PKG_NAME=reckon-log .ci/rustc echo -C opt-level=1 -C debug-assertions=on"
        self.assertIn("-C incremental=", self.shell(f"DURING='{compile_log}' .ci/run quick raft"))
        # All of Debian's packages count as installed.
        self.shell("printf '#!/bin/sh\\necho installed' > ../dpkg-query && chmod +x ../dpkg-query")
        step = "DURING='echo $*' .ci/run simulation"
        self.assertIn("clean --quiet --package=reckon-log\n", self.shell(step))
        self.assertNotIn("clean", self.shell(step))


class ReleaseProfile(unittest.TestCase):
    def test_programs_with_own_settings_are_stripped(self):
        # Cargo does not apply the profile's `strip` to them.
        settings = tomllib.loads((ROOT / "Cargo.toml").read_text())["profile"]["release"]["package"]
        manifests = [ROOT / file for file in git("ls-files", "*/Cargo.toml").stdout.split()]
        programs = [it for it in manifests if (it.parent / "src/main.rs").exists()]
        names = {tomllib.loads(it.read_text())["package"]["name"] for it in programs}
        self.assertIn("reckon-cli", names)
        for name in names & settings.keys():
            self.assertTrue(settings[name].get("strip"), name)


if __name__ == "__main__":
    unittest.main()
