"""Divides the tests into quick and slow ones, as `suites.toml` says."""

import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[2]
_TABLE = tomllib.loads((ROOT / "tests/suites.toml").read_text(encoding="utf-8"))
ENTRIES = dict.fromkeys(_TABLE["slow"], True) | dict.fromkeys([*_TABLE["quick"], *_TABLE["journeys"].values()], False)
"""Whether each listed folder, file or test is slow."""


def is_slow(test_id, markers, entries=ENTRIES):
    if "guard" in markers:
        return False
    name = test_id.partition("[")[0]
    while name and name not in entries:
        name = name.rpartition("::" if "::" in name else "/")[0]
    return entries[name] if name else bool(markers & {"e2e", "stress"})


def has_only_slow_tests(path):
    """Return whether a file is known to have no quick test, without importing it."""
    name = path.relative_to(ROOT).as_posix()
    if not is_slow(name, set()) or any(entry.startswith(f"{name}::") and not slow for entry, slow in ENTRIES.items()):
        return False
    return "mark.guard" not in path.read_text(encoding="utf-8")
