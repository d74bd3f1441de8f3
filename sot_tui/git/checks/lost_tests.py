"""Finds the tests that work has deleted or switched off. It reads the diff, and knows the common ways to write a test.

A test that was edited, renamed or moved is not lost, and neither is a new one that is skipped.
"""

import os
import re
from collections import Counter

from sot_tui.base.records import Record
from sot_tui.git import runner
from sot_tui.git.checks.changed_tests import MAX_NAMES, is_runner_setting, is_test_path

_TEST_FILE = re.compile(r"(?:^|/)test[_-][^/]*$|(?:[._-](?:test|spec)s?|[a-z]Tests?)\.\w+$")
"""A file with a test's name, such as `test_app.py`, `app_test.go` or `AppTest.java`."""
_SCRIPTS = (".sh", ".bash", ".bats", ".t")
"""The suffixes of test scripts. Such a file is itself the test, so deleting it loses one."""
_DEFINITION = re.compile(
    r"""\s*(?:(?:async )?def (test\w*)|func (Test\w+)|(?:public )?function (test\w+)|@test ["'](.*)["']"""
    r"""|x?(?:it|test|specify)(?:\.\w+)*[( ]\s*["'`](.*?)["'`]|(@Test\b|\[(?:Fact|Test)]|#\[(?:\w+::)?test\b))"""
)
"""A line that defines a test, such as `def test_login():`, `it("logs in", ...)` or `#[test]`."""
_SKIP = re.compile(
    r"\s*(?:(?:pytestmark = \[?|@)(?:pytest\.mark\.(?:skip|xfail)|(?:unittest\.)?skip|Disabled|Ignore)"
    r"|(?:pytest\.(?:skip|xfail)|self\.skipTest|this\.skip|t\.Skip\w*)\(|raise \S*SkipTest|__test__ = False|#\[ignore"
    r"|(?:it|test|describe|context)\.(?:skip|todo|fixme)\b|x(?:it|test|describe)\b|//go:build ignore)"
)
"""A line that skips a test, such as `@pytest.mark.skip`, `it.skip(...)` or `t.Skip()`."""
_ONLY = re.compile(r"\s*(?:(?:it|test|describe)\.only|fit|fdescribe)\(")
"""A line that turns off the other tests, such as `it.only(...)`."""
_EXCLUSION = re.compile(r"collect_ignore|ignore_collect|--deselect|--ignore[= -]|-k .?.?not |mark\.skip|IgnorePatterns")
"""A runner setting that leaves tests out, such as `--deselect` or `testPathIgnorePatterns`."""


class _Hunk(Record):
    path: str
    removed: list[str]
    added: list[str]


def find_lost_tests(top: str, old: str, new: str) -> tuple[str, ...]:
    """Return the files in which the tree `new` has lost tests that `old` ran. Raises RefusedError."""
    entries = iter(runner.read_git_entries(top, "diff-tree", "-r", "-z", "-M", "--name-status", old, new))
    hunks = []
    lost = set()
    for status in entries:
        before = next(entries)
        after = next(entries) if status.startswith("R") else before
        if status == "A" and not (is_test_path(after) or is_runner_setting(after)):
            continue
        is_gone = status == "D" or os.path.splitext(before)[1] != os.path.splitext(after)[1]
        # A whole file is lost if it is a deleted test script, or was renamed so that it no longer counts as a test.
        if _TEST_FILE.search(before) and (before.endswith(_SCRIPTS) if is_gone else not _TEST_FILE.search(after)):
            lost.add(before)
        elif is_test_path(before) or is_runner_setting(before) or before.endswith(".rs"):
            paths = (before,) if is_gone else (before, after)
            file_hunks = _read_hunks(top, old, new, *paths)
            hunks += file_hunks
            if any(_switches_tests_off(hunk, is_new_file=status == "A") for hunk in file_hunks):
                lost.add(before)
    # A test that arrives anywhere else was moved, and one that is replaced within its hunk was renamed.
    arrived = Counter(name for hunk in hunks for name in _list_tests(hunk.added))
    for hunk in hunks:
        removed = Counter(_list_tests(hunk.removed))
        added = Counter(_list_tests(hunk.added))
        if (removed - arrived).total() > (added - removed).total():
            lost.add(hunk.path)
    return tuple(sorted(lost)[:MAX_NAMES])


def _read_hunks(top: str, old: str, new: str, *paths: str) -> list[_Hunk]:
    pathspecs = (f":(literal){path}" for path in paths)
    patch = runner.read_git(top, "diff-tree", "-r", "-M", "-U0", old, new, "--", *pathspecs)
    hunks = []
    for part in patch.split("\n@@ ")[1:]:
        lines = part.split("\n")
        removed = [line[1:] for line in lines if line.startswith("-")]
        added = [line[1:] for line in lines if line.startswith("+")]
        hunks.append(_Hunk(paths[0], removed, added))
    return hunks


def _list_tests(lines: list[str]) -> list[str]:
    """Return the name of each test that these lines begin, or its marker where the name is on another line."""
    return [match[match.lastindex or 0] for match in map(_DEFINITION.match, lines) if match]


def _switches_tests_off(hunk: _Hunk, *, is_new_file: bool) -> bool:
    """Return whether a hunk adds an exclusion to the runner's settings, an `only`, or a skip of an existing test."""

    def count_new(pattern: re.Pattern[str], *, anywhere: bool = False) -> int:
        find = pattern.search if anywhere else pattern.match
        return sum(1 for line in hunk.added if find(line)) - sum(1 for line in hunk.removed if find(line))

    if is_runner_setting(hunk.path):
        return count_new(_EXCLUSION, anywhere=True) > 0
    # Each new test may come with one skip of its own.
    return count_new(_ONLY) > 0 or (not is_new_file and count_new(_SKIP) > max(0, count_new(_DEFINITION)))
