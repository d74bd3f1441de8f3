"""Formats results for the terminal and for docs/internals/benchmarks.md, where each part is replaced separately."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path
from typing import TYPE_CHECKING

from bench.shared.measure import Taken, judged, ratios, sample_unit_of, spread

if TYPE_CHECKING:
    from collections.abc import Sequence

TITLES = ("figure", "ours", "peer", "ratio", "target", "reached")
_LINE = "{:58} {:>30} {:>28} {:>22}  {:14} {}"
_MISSING = "missing: "
HEADLINES = {
    "one Bash call": "claude",
    "bytes sent while typing": "traffic",
    "bytes sent for one cursor move": "traffic",
    "CPU a second": "ccmanager",
    "dashboard at rest, running": "idle",
    "Ctrl+S in the form": "claude",
}
"""The figures that head the page, by the start of their names, and the part that measures each."""
_ABOUT = """# Benchmarks

`make bench` measures everything on this page and rewrites it. Ours and the peer are measured in the same run, so a busy
moment affects both.

* A figure is the median of its rounds, with the middle half in brackets. A percentage is a share of one core.
* A ratio (×) is ours divided by the peer's, so lower is better.
* A target applies to the median, unless it says `p99`. With 100 rounds or fewer, that is close to the slowest round.
* A *bare Textual app* shows one word, a clock or a count of keys. A *bare watcher* is `watchfiles` and one file read.
* The last column says what bounds a figure. It comes from `bench/shared/profiles.toml`.

## What sot-tui costs

"""
_OTHERS = """
## Waits, and guards against regressions

A figure has a target only if a user would notice missing it. The others are kept to compare one version with the next.
Each bold row gives the command for one part (add `--write` to update its rows in both tables), and when and on which
machine it ran.

"""
_PROFILES: dict[str, str] = tomllib.loads(Path(__file__).with_name("profiles.toml").read_text(encoding="utf-8"))
_PART = re.compile(r"^\| \*\*(\w+)\*\* .*\n(?:\| (?!\*\*).*\n)*", re.MULTILINE)
_FOLDERS = re.compile(r"(?:/[\w.-]+)+/")


def row(taken: Taken) -> tuple[str, ...]:
    """Return a figure's cells."""
    figure, found = taken.figure, judged(taken)
    unit, peer = sample_unit_of(figure), figure.peer
    if figure.bare:
        peer += f" {_sample(spread(taken.bare).middle, unit)}"
    elif peer:
        peer += ": not installed"
    low, middle, high = (_sample(value, unit) for value in spread(taken.ours))
    ratio = ""
    if taken.bare:
        times = spread(ratios(taken))
        ratio = "{1:.{3}f}× ({0:.{3}f} – {2:.{3}f})".format(*times, 2 if times.middle >= 0.1 else 3)
    reached = f"{'yes' if found.met else 'NO'}, {_short(found.value)}{found.unit}" if found else ""
    return figure.name, f"{middle} ({low} – {high})", peer, ratio, figure.target, reached


def missing(name: str, fault: Exception) -> tuple[str, ...]:
    """Return the cells of what could not be taken, with the reason; folders of this machine are left out."""
    said = _FOLDERS.sub("", str(fault).partition("\n")[0])
    return name, f"{_MISSING}{said or type(fault).__name__}", "", "", "", ""


def is_missing(cells: Sequence[str]) -> bool:
    """Tell whether a row is one of what could not be taken."""
    return cells[1].startswith(_MISSING)


def printed(cells: Sequence[str]) -> str:
    """Return a row as the terminal shows it."""
    return _LINE.format(*cells).rstrip()


def document(old: str, parts: Sequence[str], name: str, when: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Return the document with the rows of one part in the place of those that it had; only `parts` stay."""
    old_top, _, old_rest = old.partition(_OTHERS)
    new = [_line((*cells, _profile(cells[0]))) for cells in rows]
    top = [
        line
        for start, part in HEADLINES.items()
        for line in (new if part == name else old_top.splitlines(keepends=True))
        if line.startswith(f"| {start}")
    ]
    by_part = {found[1]: found[0] for found in _PART.finditer(old_rest)}
    title = _line((f"**{name}** `python -m bench {name}`", *when))
    by_part[name] = title + "".join(line for line in new if line not in top)
    head = _line([*TITLES, "what bounds it"]) + _line(["---", "---:", "---:", "---:", "---", "---", "---"])
    return "".join([_ABOUT, head, *top, _OTHERS, head, *(by_part.get(part, "") for part in parts)])


def _profile(figure: str) -> str:
    return next((words for start, words in _PROFILES.items() if figure.startswith(start)), "")


def _line(cells: Sequence[str]) -> str:
    padded = [*cells, *[""] * (len(TITLES) + 1 - len(cells))]
    return f"| {' | '.join(cell.strip().replace('|', '¦') for cell in padded)} |\n"


def _sample(value: float, unit: str) -> str:
    """Return a sample as a person reads it: a share, a count, or a time."""
    if unit == "%":
        return f"{_short(value * 100)} %"
    if unit not in {"", "ms"}:
        return f"{_short(value)} {unit}"
    for size, name in ((1.0, "s"), (1e-3, "ms")):
        if value >= size:
            return f"{_short(value / size)} {name}"
    return f"{_short(value * 1e6)} µs"


def _short(value: float) -> str:
    """Return a number with three digits, or more before the point."""
    digits = 0 if value >= 100 or value == round(value) else 1 if value >= 10 else 2
    return f"{value:.{digits}f}"
