"""Knows each package manager's commands and lock files. To support a tool, add it to `TOOLCHAINS`."""

import os
import re
import shlex
from collections.abc import Callable, Collection
from typing import Any, NamedTuple
lazy import configparser
lazy import json
lazy import tomllib

lazy import yaml

from sot_tui.base.records import Record
from sot_tui.base.text_encoding import decode_text
from sot_tui.git import runner

_MAX_MANIFEST_BYTES = 1 << 20
_TEST_GROUPS = ("dev", "test", "tests", "testing")
_REQUIREMENTS = re.compile(r"(?:(?:dev|test)[-_])?requirements(?:[-_./](?:dev|tests?))?\.txt")
"""A file of Python requirements, such as `requirements.txt` or `requirements-dev.txt`."""
_PYTHON_TEST = re.compile(r"(?:^|/)(?:test_[^/]*|[^/]*_test|tests)\.py$")
"""A Python test file, such as `test_app.py` or `shop/tests.py`."""


class ProjectFolder(Record):
    """A project's top folder, or a part such as `frontend`."""

    path: str
    files: frozenset[str]
    """The tracked files, relative to `path`."""
    checkout: str | None = None
    """Set if the files are those of a git tree. `path` is then in git's notation, such as `main:./frontend`."""

    def enter(self, part: str) -> ProjectFolder:
        if not part:
            return self
        files = frozenset(name.removeprefix(f"{part}/") for name in self.files if name.startswith(f"{part}/"))
        return self.replace(path=f"{self.path}/{part}", files=files)

    def read(self, name: str) -> str:
        """Return a tracked file's text. Return "" if it is not tracked or cannot be read."""
        if self.checkout and name in self.files:
            blob = runner.run_git(self.checkout, "cat-file", "blob", f"{self.path}/{name}").out
            return decode_text(blob[:_MAX_MANIFEST_BYTES])
        try:
            if name in self.files and os.path.isfile(f"{self.path}/{name}"):
                with open(f"{self.path}/{name}", "rb") as file:
                    return decode_text(file.read(_MAX_MANIFEST_BYTES))
        except OSError, ValueError:
            pass
        return ""

    def read_table(self, name: str, *keys: str) -> dict[str, Any]:
        """Return a table of a JSON, TOML, INI or YAML file; an empty one if it is missing or malformed."""
        parsers: dict[str, Callable[[str], Any]]
        parsers = {".json": json.loads, ".toml": tomllib.loads, ".ini": _parse_ini, ".cfg": _parse_ini}
        try:
            table = parsers.get(os.path.splitext(name)[1], _parse_yaml)(self.read(name))
            for key in keys:
                table = table[key]
        except ValueError, LookupError, TypeError, RecursionError:
            return {}
        return table if isinstance(table, dict) else {}

    def list_test_groups(self, *keys: str) -> list[str]:
        table = self.read_table("pyproject.toml", *keys)
        return [name for name in _TEST_GROUPS if name in table]

    @property
    def test_extras(self) -> list[str]:
        """The Python extras for tests, whether setup.py, setup.cfg or pyproject.toml declares them."""
        in_script = re.findall(r"""["'](\w+)["']\s*:""", self.read("setup.py").partition("extras_require")[2])
        declared = {*in_script, *self.read_table("setup.cfg", "options.extras_require")}
        declared.update(self.read_table("pyproject.toml", "project", "optional-dependencies"))
        return [name for name in _TEST_GROUPS if name in declared]


def read_project_folder(top: str) -> ProjectFolder:
    """List a checkout's tracked files. Raises RefusedError if git fails."""
    return ProjectFolder(top, frozenset(runner.read_git_entries(top, "ls-files", "-z")))


def read_project_tree(top: str, tree: str) -> ProjectFolder:
    """List the files of a tree or a commit. Raises RefusedError if git fails."""
    files = runner.read_git_entries(top, "ls-tree", "-r", "-z", "--name-only", tree)
    return ProjectFolder(f"{tree}:.", frozenset(files), checkout=top)


def _parse_ini(text: str) -> Any:
    parser = configparser.ConfigParser(interpolation=None, strict=False, inline_comment_prefixes=("#",))
    try:
        parser.read_string(text)
    except configparser.Error as error:
        raise ValueError from error
    return {name: dict(section) for name, section in parser.items()}


def _parse_yaml(text: str) -> Any:
    """Parse YAML with every value as a string, so that the key `on` is not True and no tag builds an object."""
    try:
        return yaml.load(text, yaml.BaseLoader)  # noqa: S506
    except yaml.YAMLError as error:
        raise ValueError from error


class Language(Record):
    """How to recognize a language's code. `suffixes` are its file extensions, separated by spaces."""

    suffixes: str
    test_words: str = ""
    """A regular expression for the words in a command or script that runs the language's tests."""


LANGUAGES = {
    "Python": Language("py", r"pytest|unittest|tox|nox|py"),
    "JavaScript": Language("js mjs cjs ts tsx jsx vue svelte", "npm|pnpm|yarn|bun|node|jest|vitest|mocha|ava"),
    "Rust": Language("rs", "cargo"),
    "Go": Language("go", r"go\)? test|gotestsum"),
    "Java": Language("java kt scala", "mvnw?|gradlew?"),
    "C": Language("c cc cpp"),
    "C#": Language("cs"),
    "Dart": Language("dart"),
    "Elixir": Language("ex"),
    "PHP": Language("php"),
    "Ruby": Language("rb"),
    "Swift": Language("swift"),
}


class SuggestedCommands(NamedTuple):
    """The shell commands that a toolchain suggests for one folder. An empty command means that there is none."""

    setup: str = ""
    check: str = ""
    covers_members: bool = False
    """The commands also cover the manifests of the same language in the folders below, as in a workspace."""
    install: str = ""
    """The command that adds packages to the folder's Python environment."""


class Toolchain(Record):
    """One package manager: how to recognize it, what to suggest for it, and how to regenerate its lock files."""

    language: str
    """Of each language, the first toolchain that matches is used."""
    markers: tuple[str, ...]
    """The toolchain matches a folder that tracks one of these files."""
    suggest: Callable[[ProjectFolder], SuggestedCommands]
    lock_files: tuple[str, ...] = ()
    relock: str = ""
    """The command that brings a lock file in line with its manifests, without upgrading anything."""


def _choose_python_tests(folder: ProjectFolder) -> str:
    """Return the arguments with which Python runs the project's tests, or "" if it has none."""
    tests = sorted(filter(_PYTHON_TEST.search, folder.files))
    if not tests:
        return ""
    manifests = ("pyproject.toml", "setup.cfg", "pytest.ini", "tox.ini")
    if any("pytest" in folder.read(name) for name in (*manifests, *filter(_REQUIREMENTS.fullmatch, folder.files))):
        return "-m pytest"
    if "manage.py" in folder.files:
        return "manage.py test"
    # Elsewhere unittest could find only some of the tests, or none, and pass.
    folders = {os.path.dirname(name) for name in tests}
    if folders in ({""}, {"tests"}) and all(
        "/test" in f"/{os.path.basename(name)}" and "TestCase" in folder.read(name) for name in tests
    ):
        needs_discovery = "tests" in folders and "tests/__init__.py" not in folder.files
        return "-m unittest discover -s tests" if needs_discovery else "-m unittest"
    return "-m pytest"


def _suggest_uv(folder: ProjectFolder) -> SuggestedCommands:
    """Suggest `uv sync` with the test extras and groups. It adds pytest if the lock file lacks that."""
    options = [f"--extra {name}" for name in folder.test_extras]
    options += [f"--group {name}" for name in folder.list_test_groups("dependency-groups") if name != "dev"]
    is_workspace = bool(folder.read_table("pyproject.toml", "tool", "uv", "workspace"))
    if is_workspace:
        options.append("--all-packages")
    if "uv.lock" in folder.files:
        options.append("--locked")
    tests = _choose_python_tests(folder)
    setup = " ".join(("uv sync", *options))
    if "pytest" in tests and '"pytest"' not in folder.read("uv.lock"):
        setup += " && uv pip install pytest"  # not `uv run --with`, since a confined check cannot download
    check = f"uv run python {tests}" if tests else ""
    return SuggestedCommands(setup, check, is_workspace, "uv pip install")


def _suggest_poetry(folder: ProjectFolder) -> SuggestedCommands:
    extras = "".join(f" -E {name}" for name in folder.test_extras)
    tests = _choose_python_tests(folder)
    # An environment in Poetry's own folder would outlive the worktree.
    setup = f"POETRY_VIRTUALENVS_IN_PROJECT=1 poetry install{extras}"
    check = f"poetry run python {tests}" if tests else ""
    return SuggestedCommands(setup, check, install="poetry run pip install")


def _suggest_pip(folder: ProjectFolder) -> SuggestedCommands:
    """Suggest a venv with all that the tests may need, unless the folder turns out to use Poetry or uv.

    That is the requirements files, the project itself if it can be installed, its test groups, and pytest. What tox
    installs is added only if the project names no test dependencies elsewhere.
    """
    if folder.read_table("pyproject.toml", "tool", "poetry"):
        return _suggest_poetry(folder)
    if os.path.exists(f"{folder.path}/uv.lock"):  # libraries often do not track it
        return _suggest_uv(folder)
    lists = sorted(filter(_REQUIREMENTS.fullmatch, folder.files))
    wanted = [word for name in lists for word in ("-r", name)]
    manifest = folder.read_table("pyproject.toml")
    tests = _choose_python_tests(folder)
    has_src = any(name.startswith("src/") for name in folder.files)
    if "setup.py" in folder.files or "build-system" in manifest or ("project" in manifest and has_src):
        wanted += ["-e", f".[{','.join(folder.test_extras)}]" if folder.test_extras else "."]
    else:  # setuptools refuses to install loose modules
        wanted += _list_requirements(folder.read_table("pyproject.toml", "project"), ("dependencies",))
        wanted += _list_requirements(folder.read_table("pyproject.toml", "project", "optional-dependencies"))
    wanted += _list_requirements(folder.read_table("pyproject.toml", "dependency-groups"))
    if not folder.test_extras and lists in ([], ["requirements.txt"]):
        wanted += _list_tox_requirements(folder)
    if "pytest" in tests and "pytest" not in wanted:
        wanted.append("pytest")
    venv = "venv" if os.path.isdir(f"{folder.path}/venv") else ".venv"
    install = f"{venv}/bin/pip install -q"
    setup = f"python3 -m venv {venv}"
    if wanted:
        setup += f" && {install} {shlex.join(wanted)}"
    check = f"{venv}/bin/python {tests}" if tests else ""
    return SuggestedCommands(setup, check, install=install)


def _list_tox_requirements(folder: ProjectFolder) -> list[str]:
    """List what tox installs for the tests, except lines with a substitution or for only some environments."""
    lines = folder.read_table("tox.ini", "testenv").get("deps", "").split("\n")
    return [line for line in lines if re.fullmatch(r"(?:-r ?|\w)[^:{]*", line)]


def _list_requirements(table: dict[str, Any], groups: tuple[str, ...] = _TEST_GROUPS) -> list[str]:
    lists = (table[name] for name in groups if isinstance(table.get(name), list))
    return [item for items in lists for item in items if isinstance(item, str) and item[:1].isalnum()]


def _suggest_node(folder: ProjectFolder, install: str, test: str, test_workspaces: str) -> SuggestedCommands:
    """Suggest the install, and the top's test script. Without one, suggest the tests of a workspace's members."""

    def has_tests(manifest: str) -> bool:
        script = folder.read_table(manifest, "scripts").get("test")
        # `npm init` writes a test script that only prints this and fails.
        return isinstance(script, str) and "no test specified" not in script

    is_workspace = "workspaces" in folder.read_table("package.json") or "pnpm-workspace.yaml" in folder.files
    members = (name for name in folder.files if is_workspace and name.endswith("/package.json"))
    check = ""
    if has_tests("package.json"):
        check = test
    elif any(map(has_tests, members)):
        check = test_workspaces
    return SuggestedCommands(install, check, is_workspace)


def _node(install: str, test: str, test_workspaces: str) -> Callable[[ProjectFolder], SuggestedCommands]:
    return lambda folder: _suggest_node(folder, install, test, test_workspaces)


def _suggest_bun(folder: ProjectFolder) -> SuggestedCommands:
    commands = _suggest_node(folder, "bun install --frozen-lockfile", "bun run test", "bun run --filter '*' test")
    has_tests = any(re.search(r"[._](?:test|spec)\.[jt]sx?$", name) for name in folder.files)
    return commands._replace(check="bun test") if has_tests and not commands.check else commands


def _suggest_cargo(folder: ProjectFolder) -> SuggestedCommands:
    setup = "cargo fetch --locked" if "Cargo.lock" in folder.files else "cargo fetch"
    return SuggestedCommands(setup, "cargo test --workspace", "workspace" in folder.read_table("Cargo.toml"))


def _java(program: str, arguments: str) -> Callable[[ProjectFolder], SuggestedCommands]:
    def suggest(folder: ProjectFolder) -> SuggestedCommands:
        launcher = f"./{program}w" if f"{program}w" in folder.files else program
        return SuggestedCommands("", f"{launcher} {arguments}", covers_members=True)

    return suggest


_NPM_TESTS = ("npm test", "npm test --workspaces --if-present")
_NPM_LOCKS = ("package-lock.json", "npm-shrinkwrap.json")
_GRADLE_FILES = ("settings.gradle", "settings.gradle.kts", "build.gradle", "build.gradle.kts")
TOOLCHAINS = (
    Toolchain("Python", ("uv.lock",), _suggest_uv, ("uv.lock",), "uv lock"),
    Toolchain(
        "Python", ("poetry.lock",), _suggest_poetry,
        ("poetry.lock",), "poetry lock $(poetry lock --help | grep -o -m1 -e --no-update)",  # Poetry 1 needs it
    ),
    Toolchain("Python", ("pyproject.toml", "setup.py", "requirements.txt", "requirements-dev.txt"), _suggest_pip),
    Toolchain("JavaScript", ("bun.lock", "bun.lockb"), _suggest_bun),
    Toolchain(
        "JavaScript", ("pnpm-lock.yaml",), _node("pnpm install --frozen-lockfile", "pnpm test", "pnpm -r test"),
        ("pnpm-lock.yaml",), "pnpm install --lockfile-only --no-frozen-lockfile --ignore-scripts",
    ),
    Toolchain(
        "JavaScript", (".yarnrc.yml",),
        _node("yarn install --immutable", "yarn test", "yarn workspaces foreach -A run test"),
        ("yarn.lock",), "yarn install --no-immutable --mode update-lockfile",
    ),
    Toolchain(
        "JavaScript", ("yarn.lock",), _node("yarn install --frozen-lockfile", "yarn test", "yarn workspaces run test"),
        ("yarn.lock",), "yarn install --ignore-scripts",
    ),
    Toolchain(
        "JavaScript", _NPM_LOCKS, _node("npm ci", *_NPM_TESTS),
        _NPM_LOCKS, "npm install --package-lock-only --ignore-scripts"
    ),
    Toolchain("JavaScript", ("package.json",), _node("npm install --no-package-lock", *_NPM_TESTS)),
    Toolchain("Rust", ("Cargo.toml",), _suggest_cargo, ("Cargo.lock",), "cargo update --workspace"),
    Toolchain(
        "Go", ("go.mod",), lambda _: SuggestedCommands("go mod download", "go test ./..."), ("go.sum",), "go mod tidy"
    ),
    Toolchain("Java", ("pom.xml",), _java("mvn", "-B verify")),
    Toolchain("Java", _GRADLE_FILES, _java("gradle", "--no-daemon check")),
)  # fmt: skip


def is_lock_file(path: str) -> bool:
    return any(os.path.basename(path) in tool.lock_files for tool in TOOLCHAINS)


def find_lock_command(path: str, siblings: Collection[str]) -> str:
    """Return the command that regenerates a lock file, given the names of the files beside it, or ""."""
    tools = (tool for tool in TOOLCHAINS if os.path.basename(path) in tool.lock_files)
    return next((tool.relock for tool in tools if any(name in siblings for name in tool.markers)), "")
