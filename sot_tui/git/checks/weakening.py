"""Finds where work has taken something away from its own check, even if its code passes the original check too.

That covers the scripts and tasks that the check's command runs, and the settings of runners and linters. Additions do
not count, unless they plainly switch something off: `changed_tests.py` tries the original check for those.

For example, with the check `make test`, a Makefile is weakened if the recipe of `test` changes from `pytest` to
`pytest || true`. It is not if the recipe gains a line, or if another target changes.
"""

import os
import re
from collections.abc import Collection

from sot_tui.git.checks import hunks
from sot_tui.git.checks.changed_tests import MAX_NAMES, TEST_SETTING, is_manifest, is_runner_setting
from sot_tui.git.merges.inspection import ABSENT_MODE, ChangedPath, list_changed_paths
from sot_tui.git.working_copy.scripts import Script, list_scripts
from sot_tui.git.working_copy.toolchains import read_project_tree

_HIDES_FAILURE = re.compile(r"exit(?: 0)?|true|set \+e")
_NARROWS = re.compile(r"(?i)ignore|exclude|disable|skip|deselect|testpaths|testMatch|python_[cf]|norecursedirs| -[km] ")
"""A setting that chooses what is checked, such as `testpaths = unit` or `ignore = ["F401"]`."""
_SUPPORTS_TESTS = re.compile(r"conftest\.py|setupTests\..*|\w+\.setup\..*")
"""A runner's file that mostly holds fixtures, and so changes along with the tests."""


def find_weakened_files(top: str, command: str, base: str, tree: str) -> tuple[str, ...]:
    """Return the first few files in which `tree` has weakened the check of `base`. Raises RefusedError."""
    changes = list_changed_paths(top, base, tree)
    weakened = {change.name for change in changes if _weakens_settings(top, change)}
    originals = list_scripts(read_project_tree(top, base), command)
    if {script.source for script in originals} & {change.name for change in changes}:
        added = {os.path.basename(change.name) for change in changes if change.old_mode == ABSENT_MODE}
        scripts = list_scripts(read_project_tree(top, tree), command)
        steps = {(script.source, script.name): _list_steps(script, added) for script in scripts}
        for original in originals:
            before = _list_steps(original, added)
            after = steps.get((original.source, original.name), set())
            if before - after or any(map(_HIDES_FAILURE.fullmatch, after - before)):
                weakened.add(original.source)
    return tuple(sorted(weakened)[:MAX_NAMES])


def _list_steps(script: Script, added: Collection[str]) -> set[str]:
    """Return a script's commands, without the names of the files `added`, since it may have to list each test."""
    steps = set()
    for step in re.split(r"&&|\n", script.text.replace("\\\n", " ")):
        words = step.strip().removeprefix("@").split()
        if words and not words[0].startswith("#"):
            steps.add(" ".join(word for word in words if os.path.basename(word) not in added))
    return steps


def _weakens_settings(top: str, change: ChangedPath) -> bool:
    name = os.path.basename(change.name)
    if not is_runner_setting(name) or _SUPPORTS_TESTS.fullmatch(name):
        return False
    edit = hunks.read_edit(top, change)
    removed = [line for hunk in edit.hunks for line in edit.old[hunk.old_start : hunk.old_end]]
    added = [line for hunk in edit.hunks for line in edit.new[hunk.start : hunk.end]]
    if is_manifest(name):  # it holds much else, and its scripts count only if the check runs them
        removed = [line for line in removed if TEST_SETTING.search(line) and name != "package.json"]
        added = [line for line in added if TEST_SETTING.search(line)]
    is_narrowed = any(_NARROWS.search(line) for line in added if not hunks.only_adds([line], edit.old))
    return is_narrowed or not hunks.only_adds(removed, added)
