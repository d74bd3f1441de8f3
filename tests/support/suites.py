"""Divides the tests into the suites `quick`, `slow` and `hunt`, as `suites.toml` says.

As a program, it prints the tests of declarations for `make check`.
"""

import functools
import re
import sys
import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[2]
_TABLE = tomllib.loads((ROOT / "tests/suites.toml").read_text(encoding="utf-8"))
ENTRIES = {entry: suite for suite in ("quick", "slow", "hunt") for entry in _TABLE[suite]}
"""The suite of each listed folder, file or test."""
ENTRIES.update(dict.fromkeys(_TABLE["journeys"].values(), "quick"))
ENTRIES.update(dict.fromkeys(_TABLE["declarations"], "quick"))
_SLOW_MARK = re.compile(r"mark\.(slow|e2e|root)\b|over_both_transports|either_transport")
"""The ways in which a file can make a test slow that the table has as quick."""


def choose_suite(test_id, markers, entries=ENTRIES):
    if "guard" in markers:
        suite = "quick"
    elif "stress" in markers:
        suite = "hunt"
    else:
        suite = _find_listed_suite(test_id, entries) or ("slow" if "e2e" in markers else "quick")
    if suite == "quick" and "root" in markers:
        return "slow"  # CI runs the quick tests as an ordinary user, who would skip this one
    return suite


def _find_listed_suite(test_id, entries):
    """Return the suite of the most specific entry that covers a test, or None."""
    name = test_id.partition("[")[0]
    while name and name not in entries:
        name = name.rpartition("::" if "::" in name else "/")[0]
    return entries.get(name)


def has_only_slow_tests(path):
    """Return whether a file is known to have no quick test, without importing it."""
    return "quick" not in _list_suites_in_file(path) and "mark.guard" not in path.read_text(encoding="utf-8")


@functools.cache
def may_have_slow_tests(path):
    """Return whether the gate's slow stage must import a file."""
    suites = _list_suites_in_file(path)
    if "slow" in suites:
        return True
    has_slow_mark = _SLOW_MARK.search(path.read_text(encoding="utf-8")) is not None
    return has_slow_mark and not has_only_slow_tests(path)


def _list_suites_in_file(path):
    """Return the suites that the table gives to a file and to its single tests."""
    name = path.relative_to(ROOT).as_posix()
    suites = {suite for entry, suite in ENTRIES.items() if entry.startswith(f"{name}::")}
    return suites | {choose_suite(name, set())}


if __name__ == "__main__":
    sys.stdout.write(" ".join(sorted(_TABLE["declarations"])))
