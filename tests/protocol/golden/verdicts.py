"""Reads `verdicts.txt`, which lists the golden cases that the protocol contradicts or does not cover.

It has a line for each case where the case or one of its steps is marked `differs` or `silent`, and for two that are
marked as agreeing. A line gives the case's id, the rules or departures that settle it, and the outputs
in which we differ from the recording. So no such case is skipped silently, and no new difference goes unnoticed.
"""

import re
from pathlib import Path
from typing import Any, NamedTuple

TABLE = Path(__file__).with_name("verdicts.txt")


class Verdict(NamedTuple):
    """One line of `verdicts.txt`."""

    decided_by: tuple[str, ...]
    """Protocol rule ids, or headings of docs/internals/departures.md."""
    differs_in: tuple[str, ...]
    """`2:stdout` means an output of step 2, and `after` means the comm home's final contents."""


def table() -> dict[str, Verdict]:
    """Return the verdicts by case id."""
    verdicts: dict[str, Verdict] = {}
    for line in TABLE.read_text(encoding="utf-8").splitlines():
        if line and not line.startswith("#"):
            name, decided, differs = (part.strip() for part in line.split("|"))
            assert name not in verdicts, f"{name} stands twice"
            verdicts[name] = Verdict(tuple(decided.split()), tuple(differs.split()))
    return verdicts


def is_undecided(case: dict[str, Any]) -> bool:
    """Return whether the protocol contradicts or does not cover a case or one of its steps."""
    parts = [case, *case.get("steps", [])]
    return any(part.get("contract", {}).get("verdict") in {"differs", "silent"} for part in parts)


def differences(notes: list[str]) -> tuple[str, ...]:
    """Return the outputs in which a case differed, parsed from the runner's notes."""
    outputs = dict.fromkeys(_difference(note) for note in notes)
    return tuple(sorted(output for output in outputs if output))


def _difference(note: str) -> str:
    step = re.match(r"step (\d+) \(.*?\): (exit|stdout|stderr)", note, re.DOTALL)
    if step:
        return f"{step[1]}:{step[2]}"
    return "after" if note.startswith("after: ") else ""
