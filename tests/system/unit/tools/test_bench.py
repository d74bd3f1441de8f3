"""What `make bench` promises of its table, whatever becomes of a single figure."""

import sys
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from bench import __main__ as bench
from bench.shared import table
from bench.shared.measure import Figure, chain_independent_figures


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


def test_measuring_one_part_again_changes_only_its_figures_on_the_page() -> None:
    text = ""
    for part, name, value in (
        ("start", "start to the first frame", "111 ms"),
        ("landing", "landing 20 branches", "22.2 s (22.1–22.3)"),
        ("start", "start to the first frame", "333 ms"),
    ):
        rows = [(name, value, "a|b 1 s", "2×", "<= 3", "yes"), ("not on the page", "1 s", "", "", "", "")]
        text = table.update_results_page(text, part, "today", rows)
    assert [line for line in text.splitlines() if "today" in line] == [
        "| The dashboard appears after you start it | 333 ms | a¦b 1 s: 2× | <= 3 | yes | `start` | today |",
        (
            "| Twenty branches land, with a check that takes 30 s | 22.2 s (22.1–22.3) | a¦b 1 s: 2× | <= 3 | yes "
            "| `landing` | today |"
        ),
    ]


def test_committed_page_has_every_figure() -> None:
    page = bench._RESULTS_PAGE.read_text(encoding="utf-8")
    assert [meaning for meaning in table._PAGE_FIGURES.values() if f"| {meaning} |" not in page] == []
