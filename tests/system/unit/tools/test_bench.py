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


def test_headline_figures_precede_the_parts_and_stand_once() -> None:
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


def test_summary_opens_the_page_and_keeps_its_values_when_another_part_is_measured() -> None:
    parts = ("landing", "start")
    text = ""
    for part, name, value in (
        ("start", "start to the first frame", "111 ms"),
        ("landing", "landing 20 branches", "22.2 s (22.1–22.3)"),
        ("start", "start to the first frame", "333 ms"),
    ):
        text = table.update_results_page(text, parts, part, WHEN, [(name, value, "a peer", "", "", "")])
    summary, _, details = text.partition("## Method")
    assert summary.strip().splitlines()[-2:] == [
        "| The dashboard appears after you start it | 333 ms | start to the first frame |",
        "| Twenty branches land, with a check that takes 30 s | 22.2 s (22.1–22.3) | landing 20 branches |",
    ]
    assert "| landing 20 branches | [at the top](#benchmarks) | a peer |" in details
    assert "333 ms" not in details
    assert "111 ms" not in text


def test_committed_page_has_every_figure_of_the_summary() -> None:
    summary = bench._RESULTS_PAGE.read_text(encoding="utf-8").partition("## Method")[0]
    assert [name for name in table._SUMMARY if f"| {name} |" not in summary] == []
