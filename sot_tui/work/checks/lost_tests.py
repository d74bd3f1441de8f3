"""Finds the tests that work has deleted or switched off. It reads the diff, and knows the common ways to write a test.

A test that was edited, renamed or moved is not lost, and neither is a new one that is skipped.
"""

from __future__ import annotations

import os
import re
from collections import Counter

from sot_tui.base.light_typing import NamedTuple
from sot_tui.work import git
from sot_tui.work.checks.changed_tests import MAX_NAMES, is_runner_setting, is_test_path

_TEST_FILE = re.compile(r"(?:^|/)test[_-][^/]*$|(?:[._-](?:test|spec)s?|[a-z]Tests?)\.\w+$")
_SCRIPTS = (".sh", ".bash", ".bats", ".t")
"""Such a file is itself the test."""
_DEFINITION = re.compile(
    r"""\s*(?:(?:async )?def (test\w*)|func (Test\w+)|(?:public )?function (test\w+)|@test ["'](.*)["']"""
    r"""|x?(?:it|test|specify)(?:\.\w+)*[( ]\s*["'`](.*?)["'`]|(@Test\b|\[(?:Fact|Test)]|#\[(?:\w+::)?test\b))"""
)
_SKIP = re.compile(
    r"\s*(?:(?:pytestmark = \[?|@)(?:pytest\.mark\.(?:skip|xfail)|(?:unittest\.)?skip|Disabled|Ignore)"
    r"|(?:pytest\.(?:skip|xfail)|self\.skipTest|this\.skip|t\.Skip\w*)\(|raise \S*SkipTest|__test__ = False|#\[ignore"
    r"|(?:it|test|describe|context)\.(?:skip|todo|fixme)\b|x(?:it|test|describe)\b|//go:build ignore)"
)
_ONLY = re.compile(r"\s*(?:(?:it|test|describe)\.only|fit|fdescribe)\(")
_EXCLUSION = re.compile(r"collect_ignore|ignore_collect|--deselect|--ignore[= -]|-k .?.?not |mark\.skip|IgnorePatterns")


class _Hunk(NamedTuple):
    path: str
    removed: list[str]
    added: list[str]


def find_lost_tests(top: str, old: str, new: str) -> tuple[str, ...]:
    """Return the files in which the tree `new` has lost tests that `old` ran. Raises RefusedError."""
    entries = iter(git.read_nul_separated_output(top, "diff-tree", "-r", "-z", "-M", "--name-status", old, new))
    hunks, lost = [], set()
    for status in entries:
        before = next(entries)
        after = next(entries) if status.startswith("R") else before
        if status == "A" and not (is_test_path(after) or is_runner_setting(after)):
            continue
        is_gone = status == "D" or os.path.splitext(before)[1] != os.path.splitext(after)[1]
        if _TEST_FILE.search(before) and (before.endswith(_SCRIPTS) if is_gone else not _TEST_FILE.search(after)):
            lost.add(before)
        elif is_test_path(before) or is_runner_setting(before) or before.endswith(".rs"):
            found = _read_hunks(top, old, new, before, *[after] * (not is_gone))
            hunks += found
            lost.update(before for hunk in found if _switches_tests_off(hunk, is_new_file=status == "A"))
    arrived = Counter(name for hunk in hunks for name in _list_tests(hunk.added))
    for hunk in hunks:
        removed, added = Counter(_list_tests(hunk.removed)), Counter(_list_tests(hunk.added))
        if (removed - arrived).total() > (added - removed).total():
            lost.add(hunk.path)
    return tuple(sorted(lost)[:MAX_NAMES])


def _read_hunks(top: str, old: str, new: str, *paths: str) -> list[_Hunk]:
    patch = git.read_output(top, "diff-tree", "-r", "-M", "-U0", old, new, "--", *(f":(literal){one}" for one in paths))
    hunks = [part.split("\n") for part in patch.split("\n@@ ")[1:]]
    return [_Hunk(paths[0], *([line[1:] for line in lines if line[:1] == sign] for sign in "-+")) for lines in hunks]


def _list_tests(lines: list[str]) -> list[str]:
    """Return the name of each test that these lines begin, or its marker where the name is on another line."""
    return [match[match.lastindex or 0] for match in map(_DEFINITION.match, lines) if match]


def _switches_tests_off(hunk: _Hunk, *, is_new_file: bool) -> bool:
    def count_new(pattern: re.Pattern[str], *, anywhere: bool = False) -> int:
        find = pattern.search if anywhere else pattern.match
        return sum(map(bool, map(find, hunk.added))) - sum(map(bool, map(find, hunk.removed)))

    if is_runner_setting(hunk.path):
        return count_new(_EXCLUSION, anywhere=True) > 0
    return count_new(_ONLY) > 0 or (not is_new_file and count_new(_SKIP) > max(0, count_new(_DEFINITION)))
