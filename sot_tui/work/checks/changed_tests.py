"""Finds the tests, and the check's own files, that were changed on the way to a pass. It goes by file names."""

from __future__ import annotations

import os
import re

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import git
from sot_tui.work.merge.inspection import ABSENT_MODE, list_changed_paths

if TYPE_CHECKING:
    from sot_tui.work.checks.values import CheckDetails

MAX_NAMES = 20
_TEST = re.compile(
    r"(?:^|/)(?:[Tt]ests?|specs?|e2e|testdata|__tests__|__snapshots__)/"
    r"|(?:^|/)(?:test[_-][^/]*|tests?\.\w+)$|(?:[._-](?:test|spec)s?|[a-z]Tests?)\.\w+$"
)
_RUNNER_SETTINGS = re.compile(
    r"conftest\.py|(?:pytest|tox|mypy)\.ini|noxfile\.py|\.coveragerc|\.?ruff\.toml|\.flake8|\.rspec|phpunit\.xml.*"
    r"|(?:jest|vitest|playwright|eslint|karma)\.conf.*|\.(?:mocharc|eslintrc|eslintignore|golangci).*"
)
_MANIFESTS = frozenset({"package.json", "pyproject.toml", "setup.cfg", "Cargo.toml", "tsconfig.json"})
"""They hold the check's settings among much else."""
_RECIPES = {"make": "Makefile", "just": "justfile", "rake": "Rakefile"}
_SCRIPT = re.compile(r"""(?:^|[;&|(\n]|\b(?:(?:ba|z)?sh|python[\d.]*|node|ruby|perl|run) )\s*['"]?([\w./-]+)""")
_SKIP = r"[.@]([Ss]kip|xfail|only|Disabled|Ignore)|#\[ignore|(^|[^a-z])x(it|describe)\("
_TEST_SETTING = r'"(test|check|lint)[^"]*" *:|addopts|testpaths'


def is_test_path(name: str) -> bool:
    return bool(_TEST.search(name))


def is_runner_setting(name: str) -> bool:
    return bool(_RUNNER_SETTINGS.fullmatch(os.path.basename(name))) or os.path.basename(name) in _MANIFESTS


def find_changed_tests(top: str, command: str, base: str, tree: str, earlier: CheckDetails) -> tuple[str, ...]:
    """Compare the passing `tree` with its `base`, and with the tree that failed before it. Raises RefusedError.

    Adding tests is ordinary work. So against the base, a test counts only if it lost lines or gained a skip. After a
    failure, any edit of a test that existed by then counts.
    """
    scripts = {os.path.normpath(_RECIPES.get(word, word)) for word in _SCRIPT.findall(command)}

    def runs_the_check(name: str) -> bool:
        return name in scripts or bool(_RUNNER_SETTINGS.fullmatch(os.path.basename(name)))

    def is_manifest(name: str) -> bool:
        return os.path.basename(name) in _MANIFESTS

    def compare_existing_files(*options: str) -> list[str]:
        return git.read_nul_separated_output(top, "diff-tree", "-r", "-z", "--diff-filter=a", *options, base, tree)

    names = set(filter(_TEST.search, compare_existing_files("--name-only", f"-G{_SKIP}")))
    names.update(filter(is_manifest, compare_existing_files("--name-only", f"-G{_TEST_SETTING}")))
    for entry in compare_existing_files("--numstat"):
        _, removed, name = entry.split("\t", 2)
        if runs_the_check(name) or (removed != "0" and _TEST.search(name)):
            names.add(name)
    own = {change.name for change in list_changed_paths(top, base, tree)}
    names.update(own.intersection(earlier.changed_tests))
    if earlier.failed_tree and git.run(top, "cat-file", "-e", earlier.failed_tree).ok:
        # A file that is now as in the base is not the agent's doing, unless it added that file and then deleted it.
        added = list_changed_paths(top, earlier.failed_base, earlier.failed_tree, "--diff-filter=A")
        own.update(change.name for change in added)
        for change in list_changed_paths(top, earlier.failed_tree, tree):
            name, existed = change.name, change.old_mode != ABSENT_MODE
            if name in own and (runs_the_check(name) or is_manifest(name) or (existed and _TEST.search(name))):
                names.add(name)
    return tuple(sorted(names)[:MAX_NAMES])
