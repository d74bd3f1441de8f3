"""What `make bench` promises of its table, whatever becomes of a single figure."""

from __future__ import annotations

import sys
from types import SimpleNamespace
from typing import TYPE_CHECKING

from bench import __main__ as bench
from bench.shared import table
from bench.shared.measure import Figure, chain_independent_figures

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    import pytest

WHEN = ("2026-01-01 00:00", "1 s", "a machine")


def _fails() -> Iterator[Figure]:
    yield Figure("first", lambda: 0.5, lambda: 1.0, 1, "<= 0.9", rounds=2, peer="tmux")
    yield Figure("never", lambda: 1 / 0, None, 1, "<= 0.9")
    raise RuntimeError("/tmp/bench-x/run.sock does not answer\nand more of it")


def _goes() -> Iterator[Figure]:
    yield Figure("last", lambda: 0.5, None, 1, "<= 200 ms", rounds=2, peer="a peer")


def test_failed_figure_says_why_in_its_row_and_the_others_are_measured(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    part = SimpleNamespace(figures=lambda _: chain_independent_figures({"broken": _fails(), "whole": _goes()}))
    monkeypatch.setitem(sys.modules, "bench.part", part)
    assert list(bench._measure_rows("part", tmp_path)) == [
        ("first", "500 ms", "tmux 1 s", "0.50× (0.50–0.50)", "<= 0.9", "yes"),
        ("never", "missing: division by zero", "", "", "", ""),
        ("broken", "missing: run.sock does not answer", "", "", "", ""),
        ("last", "500 ms", "a peer: not installed", "", "<= 200 ms", "NO"),
    ]


def test_quartile_names_its_unit_only_if_that_differs() -> None:
    assert table._format_spread("990 ms", "1.01 s", "1.20 s") == "1.01 s (990 ms–1.20)"


def test_measuring_one_part_again_changes_only_its_rows() -> None:
    parts = ("disk", "screen", "wire")
    rows = {part: [(f"{part} {number}", "1 s", "", "", "", "") for number in range(2)] for part in parts}
    text = ""
    for part in reversed(parts):
        text = table.update_results_page(text, parts, part, WHEN, rows[part])
    again = table.update_results_page(
        text, parts, "screen", ("later", *WHEN[1:]), [("screen 7", "2 s", "a|b", "", "", "")]
    )
    lines = text.splitlines()
    changed = again.splitlines()
    at = next(number for number, line in enumerate(lines) if "**screen**" in line)
    assert changed[:at] == lines[:at]
    assert changed[at : at + 2] == [
        "| **screen** `python -m bench screen` | later | 1 s | a machine |  |  |  |",
        "| screen 7 | 2 s | a¦b |  |  |  |  |",
    ]
    assert changed[at + 2 :] == lines[at + 3 :]
    assert [line.split("**")[1] for line in changed if "**" in line] == list(parts)


def test_profile_result_is_shown_beside_its_figure() -> None:
    text = table.update_results_page(
        "", ("idle",), "idle", WHEN, [("sotd at rest, 1,000 names", "1 %", "", "", "", "")]
    )
    assert text.endswith(f"| {table._PROFILES['sotd at rest']} |\n")


def test_rows_of_a_removed_part_are_dropped() -> None:
    text = table.update_results_page("", ("old", "new"), "old", WHEN, [("gone", "1 s", "", "", "", "")])
    assert "gone" not in table.update_results_page(text, ("new",), "new", WHEN, [])


def test_headline_figures_come_first_and_only_once() -> None:
    parts = ("claude", "idle")
    text = ""
    for part, names in (
        ("claude", ["Ctrl+S in the form, old", "one Bash call, old"]),
        ("idle", ["sotd at rest", "dashboard at rest, running 60"]),
        ("claude", ["one Bash call, new"]),
    ):
        text = table.update_results_page(text, parts, part, WHEN, [(name, "1 s", "", "", "", "") for name in names])
    assert [line.split(" | ")[0][2:] for line in text.splitlines() if " | 1 s | " in line and "**" not in line] == [
        "one Bash call, new",
        "dashboard at rest, running 60",
        "sotd at rest",
    ]
