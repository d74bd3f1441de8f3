"""Proposes a project's set-up and check commands from its tracked files. To support a tool, add it to `TOOLCHAINS`."""

from __future__ import annotations

import os
import re
import shlex

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text_encoding import decode_text
from sot_tui.work import git

if TYPE_CHECKING:
    from collections.abc import Callable, Collection
    from typing import Any

_MAX_MANIFEST_BYTES = 1 << 20
_MAX_PARTS = 4
_NOT_PARTS = frozenset({"doc", "docs", "example", "examples", "test", "tests", "vendor", "third_party"})
_TEST_GROUPS = ("dev", "test", "tests", "testing")
_REQUIREMENTS = re.compile(r"(?:(?:dev|test)[-_])?requirements(?:[-_./](?:dev|tests?))?\.txt")
_PYTHON_TEST = re.compile(r"(?:^|/)(?:test_[^/]*|[^/]*_test|tests)\.py$")


class ProjectFolder(NamedTuple):
    """A project's top folder, or a part such as `frontend`."""

    path: str
    files: frozenset[str]
    """The tracked files, relative to `path`."""

    def read(self, name: str) -> str:
        """Return a tracked file's text. One that cannot be read proposes nothing."""
        try:
            if name in self.files and os.path.isfile(f"{self.path}/{name}"):
                with open(f"{self.path}/{name}", "rb") as file:
                    return decode_text(file.read(_MAX_MANIFEST_BYTES))
        except (OSError, ValueError):
            pass
        return ""

    def read_table(self, name: str, *keys: str) -> dict[str, Any]:
        """Return a table of a JSON or TOML manifest; an empty one if it is missing or malformed."""
        import json  # noqa: PLC0415  (slow to import)
        import tomllib  # noqa: PLC0415  (slow to import)

        try:
            table = json.loads(self.read(name)) if name.endswith(".json") else tomllib.loads(self.read(name))
            for key in keys:
                table = table[key]
        except (ValueError, LookupError, TypeError, RecursionError):
            return {}
        return table if isinstance(table, dict) else {}

    def list_test_groups(self, *keys: str) -> list[str]:
        table = self.read_table("pyproject.toml", *keys)
        return [name for name in _TEST_GROUPS if name in table]

    @property
    def test_extras(self) -> list[str]:
        return self.list_test_groups("project", "optional-dependencies")


class ProposedCommands(NamedTuple):
    setup: str = ""
    check: str = ""


class Toolchain(NamedTuple):
    language: str
    """Of each language, the first toolchain that matches is used."""
    markers: tuple[str, ...]
    """It matches a folder that tracks one of these files."""
    propose: Callable[[ProjectFolder], ProposedCommands]
    lock_files: tuple[str, ...] = ()
    relock: str = ""
    """Brings a lock file in line with its manifests, without upgrading anything."""


def _choose_python_tests(folder: ProjectFolder) -> str:
    """Return the arguments with which Python runs the project's tests, or "" if it has none."""
    tests = sorted(filter(_PYTHON_TEST.search, folder.files))
    if not tests:
        return ""
    manifests = ("pyproject.toml", "setup.cfg", "pytest.ini", *filter(_REQUIREMENTS.fullmatch, folder.files))
    if any("pytest" in folder.read(name) for name in manifests):
        return "-m pytest"
    if "manage.py" in folder.files:
        return "manage.py test"
    # Elsewhere unittest could find only some of the tests, or none, and pass.
    folders = {os.path.dirname(name) for name in tests}
    if folders in ({""}, {"tests"}) and all(
        "/test" in f"/{os.path.basename(name)}" and "TestCase" in folder.read(name) for name in tests
    ):
        return "-m unittest" + " discover -s tests" * ("tests" in folders and "tests/__init__.py" not in folder.files)
    return "-m pytest"


def _propose_uv(folder: ProjectFolder) -> ProposedCommands:
    options = [f"--extra {name}" for name in folder.test_extras]
    options += [f"--group {name}" for name in folder.list_test_groups("dependency-groups") if name != "dev"]
    options += ["--all-packages"] * bool(folder.read_table("pyproject.toml", "tool", "uv", "workspace"))
    options += ["--locked"] * ("uv.lock" in folder.files)
    tests = _choose_python_tests(folder)
    runner = "uv run --with pytest" if "pytest" in tests and '"pytest"' not in folder.read("uv.lock") else "uv run"
    return ProposedCommands(" ".join(("uv sync", *options)), tests and f"{runner} python {tests}")


def _propose_poetry(folder: ProjectFolder) -> ProposedCommands:
    extras, tests = "".join(f" -E {name}" for name in folder.test_extras), _choose_python_tests(folder)
    # An environment in Poetry's own folder would outlive the worktree.
    setup = f"POETRY_VIRTUALENVS_IN_PROJECT=1 poetry install{extras}"
    return ProposedCommands(setup, tests and f"poetry run python {tests}")


def _propose_pip(folder: ProjectFolder) -> ProposedCommands:
    if folder.read_table("pyproject.toml", "tool", "poetry"):
        return _propose_poetry(folder)
    if os.path.exists(f"{folder.path}/uv.lock"):  # libraries often do not track it
        return _propose_uv(folder)
    wanted = [word for name in sorted(filter(_REQUIREMENTS.fullmatch, folder.files)) for word in ("-r", name)]
    manifest, tests = folder.read_table("pyproject.toml"), _choose_python_tests(folder)
    has_src = any(name.startswith("src/") for name in folder.files)
    if "setup.py" in folder.files or "build-system" in manifest or ("project" in manifest and has_src):
        wanted += ["-e", f".[{','.join(folder.test_extras)}]" if folder.test_extras else "."]
    else:  # setuptools refuses to install loose modules
        wanted += _list_requirements(folder.read_table("pyproject.toml", "project"), ("dependencies",))
        wanted += _list_requirements(folder.read_table("pyproject.toml", "project", "optional-dependencies"))
    wanted += _list_requirements(folder.read_table("pyproject.toml", "dependency-groups"))
    wanted += ["pytest"] * ("pytest" in tests and "pytest" not in wanted)
    venv = "venv" if os.path.isdir(f"{folder.path}/venv") else ".venv"
    install = f" && {venv}/bin/pip install -q {shlex.join(wanted)}" if wanted else ""
    return ProposedCommands(f"python3 -m venv {venv}{install}", tests and f"{venv}/bin/python {tests}")


def _list_requirements(table: dict[str, Any], groups: tuple[str, ...] = _TEST_GROUPS) -> list[str]:
    lists = (table[name] for name in groups if isinstance(table.get(name), list))
    return [item for items in lists for item in items if isinstance(item, str) and item[:1].isalnum()]


def _propose_node(folder: ProjectFolder, install: str, test: str, test_workspaces: str) -> ProposedCommands:
    def has_tests(manifest: str) -> bool:
        script = folder.read_table(manifest, "scripts").get("test")
        return isinstance(script, str) and "no test specified" not in script

    if has_tests("package.json"):
        return ProposedCommands(install, test)
    is_workspace = "workspaces" in folder.read_table("package.json") or "pnpm-workspace.yaml" in folder.files
    members = (name for name in folder.files if name.endswith("/package.json"))
    return ProposedCommands(install, test_workspaces if is_workspace and any(map(has_tests, members)) else "")


def _node(install: str, test: str, test_workspaces: str) -> Callable[[ProjectFolder], ProposedCommands]:
    return lambda folder: _propose_node(folder, install, test, test_workspaces)


def _propose_make(folder: ProjectFolder) -> ProposedCommands:
    text = folder.read("GNUmakefile") or folder.read("Makefile") or folder.read("makefile")
    targets = " ".join(re.findall(r"(?m)^([\w -]+):(?!=)", text)).split()
    # Never `make install`, which usually writes outside the project.
    setup = next((f"make {name}" for name in ("setup", "deps", "bootstrap") if name in targets), "")
    return ProposedCommands(setup, next((f"make {name}" for name in ("test", "check") if name in targets), ""))


_NPM_TESTS = ("npm test", "npm test --workspaces --if-present")
_NPM_LOCKS = ("package-lock.json", "npm-shrinkwrap.json")
TOOLCHAINS = (
    Toolchain("python", ("uv.lock",), _propose_uv, ("uv.lock",), "uv lock"),
    Toolchain(
        "python", ("poetry.lock",), _propose_poetry,
        ("poetry.lock",), "poetry lock $(poetry lock --help | grep -o -m1 -e --no-update)",  # Poetry 1 needs it
    ),
    Toolchain("python", ("pyproject.toml", "setup.py", "requirements.txt", "requirements-dev.txt"), _propose_pip),
    Toolchain(
        "node", ("pnpm-lock.yaml",), _node("pnpm install --frozen-lockfile", "pnpm test", "pnpm -r test"),
        ("pnpm-lock.yaml",), "pnpm install --lockfile-only --no-frozen-lockfile --ignore-scripts",
    ),
    Toolchain(
        "node", (".yarnrc.yml",), _node("yarn install --immutable", "yarn test", "yarn workspaces foreach -A run test"),
        ("yarn.lock",), "yarn install --no-immutable --mode update-lockfile",
    ),
    Toolchain(
        "node", ("yarn.lock",), _node("yarn install --frozen-lockfile", "yarn test", "yarn workspaces run test"),
        ("yarn.lock",), "yarn install --ignore-scripts",
    ),
    Toolchain(
        "node", _NPM_LOCKS, _node("npm ci", *_NPM_TESTS), _NPM_LOCKS, "npm install --package-lock-only --ignore-scripts"
    ),
    Toolchain("node", ("package.json",), _node("npm install --no-package-lock", *_NPM_TESTS)),
    Toolchain(
        "rust", ("Cargo.toml",), lambda _: ProposedCommands("cargo fetch", "cargo test --workspace"),
        ("Cargo.lock",), "cargo update --workspace",
    ),
    Toolchain(
        "go", ("go.mod",), lambda _: ProposedCommands("go mod download", "go test ./..."), ("go.sum",), "go mod tidy"
    ),
)  # fmt: skip


def is_lock_file(path: str) -> bool:
    return any(os.path.basename(path) in tool.lock_files for tool in TOOLCHAINS)


def find_lock_command(path: str, siblings: Collection[str]) -> str:
    """Return the command that regenerates a lock file, given the names of the files beside it, or ""."""
    tools = (tool for tool in TOOLCHAINS if os.path.basename(path) in tool.lock_files)
    return next((tool.relock for tool in tools if any(name in siblings for name in tool.markers)), "")


def propose_commands(top: str) -> ProposedCommands:
    """Propose commands for a checkout. A language that its top folder lacks is looked for one folder down.

    Nothing of the project's is run. Raises RefusedError if git fails.
    """
    root = ProjectFolder(top, frozenset(git.read_nul_separated_output(top, "ls-files", "-z")))
    parts = sorted({name.partition("/")[0] for name in root.files if "/" in name and name[0].isalnum()} - _NOT_PARTS)
    found: dict[tuple[str, str], Toolchain] = {}
    for part in ("", *parts):
        for tool in TOOLCHAINS:
            if ("", tool.language) not in found and any(
                os.path.join(part, name) in root.files for name in tool.markers
            ):
                found.setdefault((part, tool.language), tool)
    proposals = [_propose_for_part(root, part, tool) for (part, _), tool in found.items()]
    if len(proposals) > _MAX_PARTS:  # a collection of projects, for which any guess would be wrong
        proposals = []
    make = _propose_make(root)
    return ProposedCommands(
        " && ".join(item.setup for item in proposals) or make.setup,
        make.check or " && ".join(item.check for item in proposals if item.check),
    )


def _propose_for_part(root: ProjectFolder, part: str, tool: Toolchain) -> ProposedCommands:
    if not part:
        return tool.propose(root)
    files = frozenset(name.removeprefix(f"{part}/") for name in root.files if name.startswith(f"{part}/"))
    commands = tool.propose(ProjectFolder(f"{root.path}/{part}", files))
    return ProposedCommands(*(command and f"(cd {shlex.quote(part)} && {command})" for command in commands))
