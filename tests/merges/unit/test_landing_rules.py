"""The decisions of a landing that need no git."""

from itertools import combinations

import pytest

from sot_tui.git.conflicts.send_back import StayingTask, chain_tasks
from sot_tui.git.merges import relocking
from sot_tui.git.merges.blame import find_first_failure
from sot_tui.git.merges.pending.expectation import LandingForecast, describe_check, summarize_landing


def land(count, fails):
    """Land tasks as a landing does, and return those that are left with every set that was checked."""
    tasks = list(range(count))
    good = 0
    checked = []

    def passes(first):
        checked.append(tasks[:first])
        return not fails(set(tasks[:first]))

    while (good := find_first_failure(good, len(tasks), passes)) is not None:
        del tasks[good]
    return tasks, checked


@pytest.mark.parametrize("bad", range(20))
def test_bisection_checks_the_rest_within_seven_runs_if_one_of_twenty_fails(bad):
    landed, checked = land(20, lambda tasks: bad in tasks)
    assert (landed, landed in checked) == ([task for task in range(20) if task != bad], True)
    assert len(checked) <= 7


def test_bisection_holds_back_the_later_of_two_tasks_that_fail_only_together():
    for pair in combinations(range(9), 2):
        landed, checked = land(9, set(pair).issubset)
        assert (set(range(9)) - set(landed), landed in checked) == ({pair[1]}, True)


def stay(branch, files, base="main", **facts):
    return StayingTask(branch, base, frozenset(files), **{"has_prompt": base == "main", **facts})


@pytest.mark.parametrize(
    ("tasks", "order"),
    [
        ([stay("a", "x"), stay("b", "y"), stay("c", "x"), stay("d", "x")], {0: None, 1: None, 2: 0, 3: 2}),
        ([stay("a", "x"), stay("b", "y"), stay("c", "xy")], {0: None, 1: 0, 2: 1}),
        ([stay("a", "x"), stay("b", "y", "a"), stay("c", "x")], {0: None, 2: 0}),
        ([stay("a", "x"), stay("b", "y", "a"), stay("c", "t", "b")], {0: None, 1: 0, 2: 1}),
        ([stay("a", "x"), stay("b", "y", "a"), stay("c", "y")], {0: None, 1: 0, 2: 1}),
        ([stay("a", "x"), stay("b", "x", can_follow=False), stay("c", "x")], {0: None, 1: None, 2: 0}),
    ],
)
def test_tasks_that_share_files_each_build_on_the_one_before(tasks, order):
    assert chain_tasks(tasks, frozenset("t")) == order


def test_task_that_only_conflicts_does_not_wait_for_a_failed_task():
    tasks = [stay("failed", "x", has_failed=True), stay("its follower", "x", "failed"), stay("conflicts", "x")]
    assert list(chain_tasks(tasks, frozenset()).items()) == [(2, None), (0, 2), (1, 0)]


def test_summary_of_a_conflict_names_the_file_and_the_other_task():
    entry = LandingForecast(changelogs=("CHANGELOG.md",))
    forecasts = {
        "a": entry,
        "b": entry.replace(merged_changelogs=entry.changelogs),
        "c": LandingForecast(("shop/tax.py",), ("a",)),
    }
    assert summarize_landing(
        forecasts, {"a": "Tax", "b": "B", "c": "Split"}, describe_check(is_checked=True, secs=41)
    ) == [
        ("2", "land together, after one check (about 41 s)"),
        ("", "CHANGELOG.md: entries from 2 tasks are all kept"),
        ("1", "is left out: Split conflicts with Tax in shop/tax.py"),
    ]


def toml(**versions):
    return "version = 1\n" + "".join(f'\n[[package]]\nname = "{n}"\nversion = "{v}"\n' for n, v in versions.items())


def test_lock_file_is_refused_if_its_tool_upgrades_or_loses_a_version():
    sides = toml(a="1.0", z="9.0"), toml(a="1.0", b="2.0", z="9.0"), toml(a="1.1", c="3.0")
    merged = relocking.merge_package_tables(*sides)
    assert merged == toml(b="2.0", a="1.1", c="3.0")
    results = (merged, merged.replace("3.0", "3.1"), merged.replace("1.1", "1.0"), f"<<<<<<< ours\n{merged}")
    assert [relocking.keeps_both_sides(*sides, result) for result in results] == [True, False, False, False]
