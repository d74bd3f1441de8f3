"""Finds the tests, and the check's own files, that were changed on the way to a pass, and runs those of the base.

It knows tests by their file names.
"""

from __future__ import annotations

import os
import re

from sot_tui.base.git.check import BaseTestResult
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import git, tree_edits
from sot_tui.work.checks import hunks, output
from sot_tui.work.merge.inspection import ABSENT_MODE, SUBMODULE_MODE, list_changed_paths
from sot_tui.work.merge.workbench import Workbench
from sot_tui.work.timed_process import GitReader

if TYPE_CHECKING:
    from sot_tui.work.checks.values import CheckDetails
    from sot_tui.work.merge.context import MergeContext
    from sot_tui.work.merge.inspection import ChangedPath
    from sot_tui.work.merge.plan import MergePlan

MAX_NAMES = 20
_TEST = re.compile(
    r"(?:^|/)(?:[Tt]ests?|specs?|e2e|testdata|__tests__|__snapshots__)/"
    r"|(?:^|/)(?:test[_-][^/]*|tests?\.\w+)$|(?:[._-](?:test|spec)s?|[a-z]Tests?)\.\w+$"
)
_RUNNER_SETTINGS = re.compile(
    r"(?:conftest|sitecustomize)\.py|\.?(?:pytest|tox|mypy)\.(?:ini|toml)|\.?nextest\.toml|junit-platform\.properties"
    r"|(?:jest|vitest)\.(?:setup|workspace)\..*|setupTests\..*|bunfig\.toml|\.pre-commit-config\.yaml|ava\.config\..*"
    r"|noxfile\.py|\.coveragerc|\.?ruff\.toml|\.flake8|\.rspec|phpunit\.xml.*"
    r"|(?:jest|vitest|playwright|eslint|karma)\.conf.*|\.(?:mocharc|eslintrc|eslintignore|golangci).*"
)
_MANIFESTS = frozenset({"package.json", "pyproject.toml", "setup.cfg", "Cargo.toml", "tsconfig.json", "pom.xml"})
"""They hold the check's settings among much else."""
_RECIPES = {"make": "Makefile", "just": "justfile", "rake": "Rakefile"}
_COMMAND_START = r"(?:^|[;&|(\n])[ \t]*+(?:(?:\.|source) )?"
_STARTER = r"(?<![\w.-])(?:(?:ba|da|z)?sh(?: -[a-z]*c)?|python[\d.]*|node|ruby|perl|run|env|exec|time|timeout \d\S*) "
_VARIABLE = r"""\w+=(?:'[^']*'|"[^"]*"|[^\s'";&|])*"""
_OPTION = r"-[eux]*o \w+|-[WX] ?\w\S*|-[elsuvwxBEIO]+|--(?:frozen|locked|no-[\w-]+)"
"""Only those that still run the file. After `bash -n` or `node --test` it is checked code, or a test."""
_SCRIPT = re.compile(rf"""(?:{_COMMAND_START}|{_STARTER})[ \t]*+(?:(?:{_VARIABLE}|{_OPTION}) +)*['"]?(?=([\w./-]+))""")
_SKIP = re.compile(r"[.@](?:[Ss]kip|xfail|only|Disabled|Ignore)|#\[ignore|\bx(?:it|describe)\(|(?m:^\s*return;?\s*$)")
_TEST_SETTING = re.compile(
    r'"(?:(?:pre)?test|check|lint)[^"]*" *:|"(?:jest|mocha|ava)" *: *\{|addopts|testpaths|tool[.:]pytest|norecursedirs'
    r"|python_(?:files|functions|classes)|testPathIgnore|testMatch|skipTests|\b(?:auto)?tests? *= *false"
)


def is_test_path(name: str) -> bool:
    return bool(_TEST.search(name))


def is_runner_setting(name: str) -> bool:
    return bool(_RUNNER_SETTINGS.fullmatch(os.path.basename(name))) or _is_manifest(name)


class CheckFiles:
    """Tells the files that make up a check from the code that it checks."""

    def __init__(self, command: str) -> None:
        self._scripts = {os.path.normpath(_RECIPES.get(word, word)) for word in _SCRIPT.findall(command)}

    def is_setting(self, name: str) -> bool:
        return name in self._scripts or bool(_RUNNER_SETTINGS.fullmatch(os.path.basename(name)))

    def __contains__(self, name: str) -> bool:
        return self.is_setting(name) or _is_manifest(name) or is_test_path(name)

    def list_changed(self, top: str, base: str, tree: str) -> list[str]:
        """List the settings that were changed or added, and the tests that lost lines or gained a skip."""
        changes = (change for change in list_changed_paths(top, base, tree) if change.name in self)
        return [change.name for change in changes if self.is_setting(change.name) or _may_weaken(top, change)]


def _is_manifest(name: str) -> bool:
    return os.path.basename(name) in _MANIFESTS


def _may_weaken(top: str, change: ChangedPath) -> bool:
    is_manifest = _is_manifest(change.name)
    if change.old_mode == ABSENT_MODE and (not is_manifest or change.name.endswith("/package.json")):
        return False
    edit = hunks.read_edit(top, change)
    for hunk in edit.hunks:
        removed, added = edit.old[hunk.old_start : hunk.old_end], edit.new[hunk.start : hunk.end]
        if is_manifest:
            lines = {line.strip().rstrip(",") for line in removed} ^ {line.strip().rstrip(",") for line in added}
            if any(map(_TEST_SETTING.search, lines)):
                return True
        elif _SKIP.search("".join(added)) or not hunks.only_adds(removed, added):
            return True
    return False


def run_base_tests(context: MergeContext, plan: MergePlan, changed: tuple[str, ...]) -> BaseTestResult | None:
    """Run the base's tests on a plan's result. Return None if that leaves `changed` unexplained. Raises SotError."""
    top, base, tree, files = plan.source.path, plan.commits.start, plan.result.tree, CheckFiles(plan.settings.check)
    if not (differing := files.list_changed(top, base, tree)):
        return None
    originals = {
        change.name: "" if change.old_mode == ABSENT_MODE else f"{change.old_mode} blob {change.old_id}"
        for change in list_changed_paths(top, base, tree)
        if change.name in files
        and change.old_mode != SUBMODULE_MODE
        and (change.name in differing or not _is_manifest(change.name))
    }
    swapped = tree_edits.replace_files_in_tree(GitReader(top, git.WRITE_TIMEOUT_S), tree, originals)
    with Workbench(context) as bench:
        outcome = bench.run_tests(plan, tree, swapped)
    if not outcome.failure:
        return BaseTestResult() if set(changed) <= set(differing) else None
    names = output.list_failed_tests(lines := outcome.lines)
    return BaseTestResult(output.pick_failure_line(lines) or outcome.failure, tuple(names[:MAX_NAMES]), len(names))


def find_changed_tests(top: str, command: str, base: str, tree: str, earlier: CheckDetails) -> tuple[str, ...]:
    """Compare the passing `tree` with its `base`, and with the tree that failed before it. Raises RefusedError.

    Adding tests is ordinary work. But after a failure, any edit of a test that existed by then counts.
    """
    files = CheckFiles(command)
    names = set(files.list_changed(top, base, tree))
    own = {change.name for change in list_changed_paths(top, base, tree)}
    names.update(own.intersection(earlier.changed_tests))
    if earlier.failed_tree and git.run(top, "cat-file", "-e", earlier.failed_tree).ok:
        # A file that is now as in the base is not the agent's doing, unless it added that file and then deleted it.
        added = list_changed_paths(top, earlier.failed_base, earlier.failed_tree, "--diff-filter=A")
        own.update(change.name for change in added)
        for change in list_changed_paths(top, earlier.failed_tree, tree):
            name, existed = change.name, change.old_mode != ABSENT_MODE
            if name in own and name in files and (existed or _is_manifest(name) or files.is_setting(name)):
                names.add(name)
    return tuple(sorted(names)[:MAX_NAMES])
