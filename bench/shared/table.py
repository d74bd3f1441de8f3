"""Formats results for the terminal and for docs/internals/benchmarks.md, where each part is replaced separately."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path
from typing import TYPE_CHECKING

from bench.shared.measure import BARE, Taken, judged, ratios, spread, unit_of

if TYPE_CHECKING:
    from collections.abc import Sequence

TITLES = ("figure", "ours", "peer", "ratio", "target", "reached")
_LINE = "{:58} {:>30} {:>28} {:>22}  {:14} {}"
_MISSING = "missing: "
_ABOUT = """# Benchmarks

`make bench` measures everything on this page and rewrites it. Each bold row gives the command for one part (add
`--write` to update its rows here), and when and on which machine it ran.

* Ours and the peer are measured in the same run, so a busy moment affects both.
* A figure is the median of its rounds, with the middle half in brackets. A percentage is a share of one core.
* A target applies to the median, unless it says `p99`. With 100 rounds or fewer, that is close to the slowest round.
* A ratio (×) is ours divided by the peer's, so lower is better. For a target with `>=` it is a rate: higher is better.
* A *bare Textual app* shows one word, a clock or a count of keys. A *bare watcher* is `watchfiles` and one file read.
  A *bare loop* makes only the essential system calls. An *echo* is a socket server that sends back what it gets.
* The last column comes from `bench/shared/profiles.toml`. [proofs.md](proofs.md) explains the targets that are missed.

"""
_PROFILES: dict[str, str] = tomllib.loads(Path(__file__).with_name("profiles.toml").read_text(encoding="utf-8"))
_PART = re.compile(r"^\| \*\*(\w+)\*\* .*\n(?:\| (?!\*\*).*\n)*", re.MULTILINE)
_FOLDERS = re.compile(r"(?:/[\w.-]+)+/")


def row(taken: Taken) -> tuple[str, ...]:
    """Return a figure's cells."""
    figure, found = taken.figure, judged(taken)
    unit = unit_of(figure.target) or figure.sample_unit
    peer = figure.peer or (BARE if figure.bare else "")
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
    stands = {found[1]: found[0] for found in _PART.finditer(old)}
    lines = [(f"**{name}** `python -m bench {name}`", *when), *((*cells, _profile(cells[0])) for cells in rows)]
    stands[name] = "".join(map(_line, lines))
    head = _line([*TITLES, "what the profile shows"]) + _line(["---", "---:", "---:", "---:", "---", "---", "---"])
    return _ABOUT + head + "".join(stands.get(part, "") for part in parts)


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
