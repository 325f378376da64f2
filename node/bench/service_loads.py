"""Installs the loads of `service`, each with Reckon's package and with the usual client of PostgreSQL."""

import shutil
import subprocess
import sys
from pathlib import Path

import stores

SOURCES = stores.HERE / "service_programs"
PACKAGES = stores.HERE.parent / "clients"
# Outside the folder of a run, for --reuse-clients.
INSTALLED = stores.TOOLS / "service-clients"

# node/docs/benchmarks.md names the versions of its figures.
PGX = "github.com/jackc/pgx/v5/pgxpool@v5.14.1"
PSYCOPG = ("psycopg[binary]==3.3.11", "psycopg-pool==3.3.4")
PG = "pg@8.23.1"

# The command of each language, without its task.
Loads = dict[str, list[str]]


def install(languages: set[str], reuse: bool, name: str, packages: Path) -> Loads:
    installers = {"go": install_go, "python": install_python, "node": install_node}
    return {it: installers[it](packages.resolve(), INSTALLED / name / it, reuse) for it in sorted(languages)}


def install_go(packages: Path, project: Path, reuse: bool) -> list[str]:
    stores.require_programs(go="golang")
    install_package(packages / "go", project, reuse, "go", "get", PGX)
    shutil.copy(SOURCES / "load.go", project)
    execute(project, "go", "build", "-trimpath", "load.go")
    return [str(project / "load")]


def install_python(packages: Path, project: Path, reuse: bool) -> list[str]:
    pip = (
        sys.executable,
        "-m",
        "pip",
        "--python",
        "venv",
        "install",
        "--quiet",
        "--disable-pip-version-check",
    )
    install_package(packages / "python", project, reuse, *pip, *PSYCOPG)
    return [str(project / "venv/bin/python"), str(SOURCES / "load.py")]


def install_node(packages: Path, project: Path, reuse: bool) -> list[str]:
    stores.require_programs(node="nodejs", npm="npm")
    # In the project itself, npm would look for the deleted archive of Reckon's package.
    npm = (
        "npm",
        "install",
        "--silent",
        "--no-audit",
        "--no-fund",
        "--no-save",
        "--prefix",
        "postgres",
    )
    install_package(packages / "typescript", project, reuse, *npm, PG)
    if not (project / "node_modules/pg").exists():
        (project / "node_modules/pg").symlink_to("../postgres/node_modules/pg")
    shutil.copy(SOURCES / "load.mjs", project)
    return ["node", str(project / "load.mjs")]


def install_package(package: Path, project: Path, reuse: bool, *add_peer: str) -> None:
    complete = project / "installed"
    if reuse and complete.exists():
        return
    if not (package / "make").exists():
        sys.exit(f"{package} is no package of Reckon: name the folder node/clients of a checkout")
    shutil.rmtree(project, ignore_errors=True)
    execute(package, package / "make", "install", project)
    execute(project, *add_peer)
    complete.touch()


def execute(folder: Path, *command: str | Path) -> None:
    subprocess.run(command, cwd=folder, check=True, stdout=sys.stderr)
