"""Formats results for the terminal and for docs/internals/benchmarks.md, where each part is replaced separately."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path
from typing import TYPE_CHECKING

from bench.shared.measure import Measurement, check_target, compute_quartiles, compute_ratios, sample_unit_of

if TYPE_CHECKING:
    from collections.abc import Sequence

TITLES = ("figure", "ours", "peer", "ratio", "target", "reached")
_TERMINAL_ROW_FORMAT = "{:58} {:>30} {:>28} {:>22}  {:14} {}"
_MISSING = "missing: "
HEADLINES = {
    "one Bash call": "claude",
    "bytes sent while typing": "traffic",
    "bytes sent for one cursor move": "traffic",
    "CPU a second": "ccmanager",
    "dashboard at rest, running": "idle",
    "Ctrl+S in the form": "claude",
}
"""The figures under "What sot-tui costs", by the start of their names, and the part that measures each."""
_SUMMARY = {
    "start to the first frame": "The dashboard appears after you start it",
    "key to its echo painted, 60 more agents at work": "A key that you type to an agent shows, while 60 others work",
    "a question to the list, 60 agents at work": "An agent's question appears in the list, while 60 others work",
    "selection to the last answer of a 100 MB transcript": "A conversation of 100 MB shows its last answer",
    "f to a diff of 10,000 lines, 50,000 files": "A diff of 10,000 lines opens, in a project of 50,000 files",
    "a to the next task's page, 20 tasks": "The next task opens after you accept one",
    "landing 20 branches": "Twenty branches land, with a check that takes 30 s",
    "dashboard at rest, running 60 terminals": "The dashboard's share of one core, with 60 idle agents",
}
"""The figures that open the page, by their full names, and what each means to a user."""
_SUMMARY_INTRO = """# Benchmarks

These are the figures that you feel in daily use. Each is a median, with the middle half of its rounds in brackets.

| what you notice | measured | its row in the tables below |
| --- | ---: | --- |
"""
_IN_SUMMARY = "[at the top](#benchmarks)"
"""Stands in the long tables for a value that the summary has."""
_METHOD = """
## Method

`make bench` measures everything on this page and rewrites it. Ours and the peer are measured in the same run, so a busy
moment affects both.

* A figure is the median of its rounds, with the middle half in brackets. A percentage is a share of one core.
* A ratio (×) is ours divided by the peer's, so lower is better.
* A target applies to the median, unless it says `p99`. With 100 rounds or fewer, that is close to the slowest round.
* A *bare Textual app* shows one word, a clock or a count of keys. A *bare watcher* is `watchfiles` and one file read.
* The last column says what bounds a figure. It comes from `bench/shared/profiles.toml`.

## What sot-tui costs

"""
_SECOND_TABLE_INTRO = """
## Waits, and guards against regressions

A figure has a target only if a user would notice missing it. The others are kept to compare one version with the next.
Each bold row gives the command for one part (add `--write` to update its rows in both tables), and when and on which
machine it ran.

"""
_PROFILES: dict[str, str] = tomllib.loads(Path(__file__).with_name("profiles.toml").read_text(encoding="utf-8"))
_PART = re.compile(r"^\| \*\*(\w+)\*\* .*\n(?:\| (?!\*\*).*\n)*", re.MULTILINE)
_SUMMARY_ROW = re.compile(r"^\| [^|]+ \| (?P<value>[^|]+) \| (?P<name>[^|]+) \|$", re.MULTILINE)
_FOLDERS = re.compile(r"(?:/[\w.-]+)+/")


def format_result_cells(measurement: Measurement) -> tuple[str, ...]:
    figure = measurement.figure
    result = check_target(measurement)
    unit = sample_unit_of(figure)
    peer = figure.peer
    if figure.run_peer:
        peer += f" {_format_sample(compute_quartiles(measurement.peer).median, unit)}"
    elif peer:
        peer += ": not installed"
    low, middle, high = (_format_sample(value, unit) for value in compute_quartiles(measurement.ours))
    ratio = ""
    if measurement.peer:
        times = compute_quartiles(compute_ratios(measurement))
        ratio = "{1:.{3}f}× ({0:.{3}f}–{2:.{3}f})".format(*times, 2 if times.median >= 0.1 else 3)
    reached = ("yes" if result.met else "NO") if result else ""
    if result and "p99" in figure.target:  # any other target is about a number that the row already shows
        reached += f", {_format_number(result.value)}{result.unit}"
    return figure.name, _format_spread(low, middle, high), peer, ratio, figure.target, reached


def _format_spread(low: str, middle: str, high: str) -> str:
    """Return a median with its quartiles in brackets. They repeat neither its unit nor, if they are equal, itself."""
    unit = " " + middle.partition(" ")[2]
    return middle if low == high else f"{middle} ({low.removesuffix(unit)}–{high.removesuffix(unit)})"


def format_failure_cells(name: str, error: Exception) -> tuple[str, ...]:
    """Return the row of a figure that failed, with the reason. Local folder names are removed from it."""
    reason = _FOLDERS.sub("", str(error).partition("\n")[0])
    return name, f"{_MISSING}{reason or type(error).__name__}", "", "", "", ""


def is_missing(cells: Sequence[str]) -> bool:
    """Return whether a row belongs to a figure that failed."""
    return cells[1].startswith(_MISSING)


def format_terminal_row(cells: Sequence[str]) -> str:
    return _TERMINAL_ROW_FORMAT.format(*cells).rstrip()


def update_results_page(
    old_page: str, parts: Sequence[str], name: str, run_details: Sequence[str], rows: Sequence[Sequence[str]]
) -> str:
    """Return the results page with one part's rows replaced. Parts that are not in `parts` are dropped."""
    old_top, _, old_rest = _restore_summary_values(old_page).partition(_SECOND_TABLE_INTRO)
    new_lines = [_format_markdown_row((*cells, _find_profile_note(cells[0]))) for cells in rows]
    top = [
        line
        for start, part in HEADLINES.items()
        for line in (new_lines if part == name else old_top.splitlines(keepends=True))
        if line.startswith(f"| {start}")
    ]
    by_part = {match[1]: match[0] for match in _PART.finditer(old_rest)}
    title = _format_markdown_row((f"**{name}** `python -m bench {name}`", *run_details))
    by_part[name] = title + "".join(line for line in new_lines if line not in top)
    head = _format_markdown_row([*TITLES, "what bounds it"]) + _format_markdown_row(
        ["---", "---:", "---:", "---:", "---", "---", "---"]
    )
    rest = [by_part.get(part, "") for part in parts]
    return _prepend_summary("".join([_METHOD, head, *top, _SECOND_TABLE_INTRO, head, *rest]))


def _prepend_summary(tables: str) -> str:
    """Return the whole page. The summary's values are moved out of the long tables, so that each stands once."""
    summary = []
    for name, meaning in _SUMMARY.items():
        if row := re.search(rf"^\| {re.escape(name)} \| ([^|]+) \|", tables, re.MULTILINE):
            summary.append(f"| {meaning} | {row[1]} | {name} |\n")
            tables = tables[: row.start(1)] + _IN_SUMMARY + tables[row.end(1) :]
    return "".join([_SUMMARY_INTRO, *summary, tables])


def _restore_summary_values(page: str) -> str:
    """Return the page with the summary's values back in their rows of the long tables."""
    for row in _SUMMARY_ROW.finditer(page):
        page = page.replace(f"| {row['name']} | {_IN_SUMMARY} |", f"| {row['name']} | {row['value']} |")
    return page


def _find_profile_note(figure: str) -> str:
    return next((note for start, note in _PROFILES.items() if figure.startswith(start)), "")


def _format_markdown_row(cells: Sequence[str]) -> str:
    padded = [*cells, *[""] * (len(TITLES) + 1 - len(cells))]
    return f"| {' | '.join(cell.strip().replace('|', '¦') for cell in padded)} |\n"


def _format_sample(value: float, unit: str) -> str:
    """Format a sample as a percentage, a count or a time."""
    if unit == "%":
        return f"{_format_number(value * 100)} %"
    if unit not in {"", "ms"}:
        return f"{_format_number(value)} {unit}"
    for size, name in ((1.0, "s"), (1e-3, "ms")):
        if value >= size:
            return f"{_format_number(value / size)} {name}"
    return f"{_format_number(value * 1e6)} µs"


def _format_number(value: float) -> str:
    """Format a number with three digits, or more if they are before the decimal point."""
    digits = 0 if value >= 100 or value == round(value) else 1 if value >= 10 else 2
    return f"{value:.{digits}f}"
