"""Detects work that passes its check only because it changed the tests or the test runner's settings.

If a branch has changed such files, the check is run again with the base branch's versions of them. Tests are
recognized by their file names, or by `inline_tests.py`. An edit is never read to guess whether it weakens a test.
"""

import os
import re

from sot_tui.git import runner, tree_edits
from sot_tui.git.checks import hunks, inline_tests, output
from sot_tui.git.checks.results import BaseTestResult
from sot_tui.git.merges.inspection import ABSENT_MODE, SUBMODULE_MODE, ChangedPath, list_changed_paths
from sot_tui.git.merges.workbench import Workbench
from sot_tui.git.runner import GitReader
lazy from sot_tui.git.merges.context import MergeContext
lazy from sot_tui.git.merges.plan import MergePlan

MAX_NAMES = 20
_DELETE_FILE = ""
"""The tree entry that makes `replace_files_in_tree` delete a file."""
_TEST = re.compile(
    r"(?:^|/)(?:[Tt]ests?|specs?|e2e|testdata|__tests__|__snapshots__)/"
    r"|(?:^|/)(?:test[_-][^/]*|tests?\.\w+)$|(?:[._-](?:test|spec)s?|[a-z]Tests?)\.\w+$"
)
"""A path in a test folder or with a test's name, such as `tests/data.json`, `app.spec.ts` or `AppTest.java`."""
_RUNNER_SETTINGS = re.compile(
    r"(?:conftest|sitecustomize)\.py|\.?(?:pytest|tox|mypy)\.(?:ini|toml)|\.?nextest\.toml|junit-platform\.properties"
    r"|(?:jest|vitest)\.(?:setup|workspace)\..*|setupTests\..*|bunfig\.toml|\.pre-commit-config\.yaml|ava\.config\..*"
    r"|noxfile\.py|\.coveragerc|\.?ruff\.toml|\.flake8|\.rspec|phpunit\.xml.*"
    r"|(?:jest|vitest|playwright|eslint|karma)\.conf.*|\.(?:mocharc|eslintrc|eslintignore|golangci).*"
)
"""The name of a file that configures a test runner or linter, such as `conftest.py` or `jest.config.js`."""
_MANIFESTS = frozenset({"package.json", "pyproject.toml", "setup.cfg", "Cargo.toml", "tsconfig.json", "pom.xml"})
"""Files that hold the check's settings among much else, so only changes to those settings count."""
_RECIPES = {"make": "Makefile", "just": "justfile", "rake": "Rakefile"}
"""The file that each task runner reads its commands from."""
_COMMAND_START = r"(?:^|[;&|(\n])[ \t]*+(?:(?:\.|source) )?"
"""Where a shell command starts: at the beginning, or after an operator such as `&&`. Includes a `source`."""
_STARTER = r"(?<![\w.-])(?:(?:ba|da|z)?sh(?: -[a-z]*c)?|python[\d.]*|node|ruby|perl|run|env|exec|time|timeout \d\S*) "
"""A program that runs its argument, such as `bash`, `python3` or `timeout 60`."""
_VARIABLE = r"""\w+=(?:'[^']*'|"[^"]*"|[^\s'";&|])*"""
"""A variable set for one command, such as `CI=1`."""
_OPTION = r"-[eux]*o \w+|-[WX] ?\w\S*|-[elsuvwxBEIO]+|--(?:frozen|locked|no-[\w-]+)"
"""Interpreter options that still run the file. After `bash -n` or `node --test` the file is no script of the check."""
_SCRIPT = re.compile(rf"""(?:{_COMMAND_START}|{_STARTER})[ \t]*+(?:(?:{_VARIABLE}|{_OPTION}) +)*['"]?(?=([\w./-]+))""")
"""Captures each file that a command line may run, such as ci/test.sh in `make && CI=1 bash -e ci/test.sh`."""
TEST_SETTING = re.compile(
    r'"(?:(?:pre)?test|check|lint)[^"]*" *:|"(?:jest|mocha|ava)" *: *\{|addopts|testpaths|tool[.:]pytest|norecursedirs'
    r"|python_(?:files|functions|classes)|testPathIgnore|testMatch|skipTests|\b(?:auto)?tests? *= *false"
)
"""A line of a manifest that controls the tests, such as `"test": "jest"` or `addopts = "-q"`."""


def is_test_path(name: str) -> bool:
    return bool(_TEST.search(name))


def is_runner_setting(name: str) -> bool:
    return bool(_RUNNER_SETTINGS.fullmatch(os.path.basename(name))) or is_manifest(name)


class CheckFiles:
    """The files that define a check, as opposed to the code that it checks.

    `name in files` is true for tests, runner settings, manifests, and the scripts that the check's command starts.
    """

    def __init__(self, command: str) -> None:
        self._scripts = {os.path.normpath(_RECIPES.get(word, word)) for word in _SCRIPT.findall(command)}

    def is_setting(self, name: str) -> bool:
        return name in self._scripts or bool(_RUNNER_SETTINGS.fullmatch(os.path.basename(name)))

    def __contains__(self, name: str) -> bool:
        return self.is_setting(name) or is_manifest(name) or is_test_path(name)

    def list_changed(self, top: str, base: str, tree: str) -> list[str]:
        """List the existing tests that were changed or deleted, and the settings that differ in any way."""
        return [change.name for change in list_changed_paths(top, base, tree) if self._is_changed(top, change)]

    def _is_changed(self, top: str, change: ChangedPath) -> bool:
        if self.is_setting(change.name):
            return True
        if is_manifest(change.name):
            return _changes_test_setting(top, change)
        if is_test_path(change.name):
            return change.old_mode != ABSENT_MODE
        return inline_tests.restore_base_tests(top, change) is not None


def is_manifest(name: str) -> bool:
    return os.path.basename(name) in _MANIFESTS


def _changes_test_setting(top: str, manifest: ChangedPath) -> bool:
    """Return whether a change to a manifest touches a line that controls the tests.

    Other changes do not count, because the work may not even build with the base's dependencies.
    """
    if manifest.old_mode == ABSENT_MODE and manifest.name.endswith("/package.json"):
        return False  # a new package brings its own tests
    edit = hunks.read_edit(top, manifest)
    for hunk in edit.hunks:
        removed = {line.strip().rstrip(",") for line in edit.old[hunk.old_start : hunk.old_end]}
        added = {line.strip().rstrip(",") for line in edit.new[hunk.start : hunk.end]}
        if any(map(TEST_SETTING.search, removed ^ added)):
            return True
    return False


def find_changed_tests(top: str, command: str, base: str, tree: str) -> tuple[str, ...]:
    """Return the first few files that give a reason to run the base's tests. Raises RefusedError."""
    return tuple(sorted(CheckFiles(command).list_changed(top, base, tree))[:MAX_NAMES])


def run_base_tests(context: MergeContext, plan: MergePlan) -> BaseTestResult:
    """Run the base's tests, with the base's settings, on a plan's result. Raises SotError."""
    top = plan.source.path
    base = plan.commits.start
    tree = plan.result.tree
    files = CheckFiles(plan.settings.check)
    changed = files.list_changed(top, base, tree)
    # Put back the base's version of each of the check's files. Files that the work added are deleted.
    originals = {}
    for change in list_changed_paths(top, base, tree):
        if change.old_mode == SUBMODULE_MODE:
            continue
        if change.name not in files:
            if blob := inline_tests.restore_base_tests(top, change):
                originals[change.name] = f"{change.mode} blob {blob}"
            continue
        if is_manifest(change.name) and change.name not in changed:
            continue  # its test settings are the same, and the work may need its new dependencies
        if change.old_mode == ABSENT_MODE:
            originals[change.name] = _DELETE_FILE
        else:
            originals[change.name] = f"{change.old_mode} blob {change.old_id}"
    swapped = tree_edits.replace_files_in_tree(GitReader(top, runner.WRITE_TIMEOUT_S), tree, originals)
    with Workbench(context) as bench:
        outcome = bench.run_tests(plan, tree, swapped)
    if not outcome.failure or outcome.has_no_tests:  # the work may bring the project's first tests
        return BaseTestResult()
    lines = outcome.lines
    names = output.list_failed_tests(lines)
    return BaseTestResult(output.pick_failure_line(lines) or outcome.failure, tuple(names[:MAX_NAMES]), len(names))
