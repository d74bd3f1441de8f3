"""Formats results for the terminal and for docs/internals/benchmarks.md, which keeps a few of them."""

import re
import tomllib
from collections.abc import Sequence
from pathlib import Path

from bench.shared.measure import Measurement, check_target, compute_quartiles, compute_ratios, sample_unit_of

TITLES = ("figure", "ours", "peer", "ratio", "target", "reached")
_TERMINAL_ROW_FORMAT = "{:58} {:>30} {:>28} {:>22}  {:14} {}"
_MISSING = "missing: "
_PAGE_FIGURES = {
    "start to the first frame": "The dashboard appears after you start it",
    "key to its echo painted, 60 more agents at work": "A key that you type to an agent shows, while 60 others work",
    "a question to the list, 60 agents at work": "An agent's question appears in the list, while 60 others work",
    "selection to the last answer of a 100 MB transcript": "A conversation of 100 MB shows its last answer",
    "f to a diff of 10,000 lines, 50,000 files": "A diff of 10,000 lines opens, in a project of 50,000 files",
    "a to the next task's page, 20 tasks": "The next task opens after you accept one",
    "landing 20 branches": "Twenty branches land, with a check that takes 30 s",
    "dashboard at rest, running 60 terminals": "The dashboard's share of one core, with 60 idle agents",
}
"""The figures on the page, by their full names, and what each means to a user."""
_PAGE_HEAD = """# Benchmarks

These are the figures that you feel in daily use.

| What you notice | Measured | Peer | Target | Reached | Part | Run |
| --- | ---: | ---: | --- | --- | --- | --- |
"""
_PAGE_FOOT = """
## Method

`make bench` measures these figures and rewrites this page. It also prints many others, such as comparisons with tmux
and with an agent that runs alone. `python -m bench PART` measures one part, and `--write` updates its rows here.

* A figure is the median of its rounds, with the middle half in brackets. A percentage is a share of one core.
* A peer is measured in the same run, so a busy moment affects both. A ratio (×) is ours divided by the peer's.
* A target without a unit is for the ratio. It applies to the median, unless it says `p99`. With 100 rounds or fewer,
  that is close to the slowest round.
* A *bare Textual app* shows one word, a clock or a count of keys. A *bare watcher* is `watchfiles` and one file read.
* [`profiles.toml`](../../bench/shared/profiles.toml) says what bounds a figure. The command prints that below its row.
"""
_PROFILES: dict[str, str] = tomllib.loads(Path(__file__).with_name("profiles.toml").read_text(encoding="utf-8"))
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


def update_results_page(old_page: str, part: str, run_details: str, rows: Sequence[Sequence[str]]) -> str:
    """Return the results page with the figures of one part replaced."""
    old_lines = old_page.splitlines(keepends=True)
    measured = {cells[0]: cells for cells in rows}
    lines = []
    for name, meaning in _PAGE_FIGURES.items():
        if name in measured:
            _, ours, peer, ratio, target, reached = measured[name]
            comparison = f"{peer}: {ratio}" if ratio else peer
            lines.append(_format_markdown_row((meaning, ours, comparison, target, reached, f"`{part}`", run_details)))
        else:
            lines += [line for line in old_lines if line.startswith(f"| {meaning} |")]
    return "".join([_PAGE_HEAD, *lines, _PAGE_FOOT])


def find_profile_note(figure: str) -> str:
    """Return what is known to bound a figure, or an empty string."""
    return next((note for start, note in _PROFILES.items() if figure.startswith(start)), "")


def _format_markdown_row(cells: Sequence[str]) -> str:
    return f"| {' | '.join(cell.strip().replace('|', '¦') for cell in cells)} |\n"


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
