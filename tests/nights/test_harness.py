"""The nights can be trusted: their checker can fail and is independent, and their fixed seeds leave nothing out."""

import importlib
import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.nights import promises, short_waits, truth
from tests.nights.faults import FAULTS
from tests.nights.scenario import FIXED_SEEDS, HABITS, WORK, Scenario, Task, draw_scenario
from tests.nights.user import ACTIONS

TASKS = [
    Task("apples", "passes", "finishes", commits=True, secs=0),
    Task("beans", "passes", "finishes", commits=True, secs=0, follows="apples"),
    Task("corn", "passes", "finishes", commits=True, secs=0),
]
FIRST_TURN = [
    ("apples", "starts", {"pid": 1, "files": []}),
    ("apples", "hears", {"text": "Apples"}),
    ("apples", "writes_piece", {"piece": "apples-1.txt"}),
]
FINISHES = ("apples", "ends", {"outcome": "done", "files": ["apples-1.txt"]})
WAITS = ("apples", "ends", {"outcome": "wait", "files": ["apples-1.txt"]})
FOLLOWER_STARTS = ("beans", "starts", {"pid": 2, "files": ["apples-1.txt"]})
SHELL_LANDS = ("command", "begins_landing", {"task": "apples"})
LINE = {"name": "apples", "phase": "to_review", "need": None, "check": "passed"}
CHECK_PASSES = ("check", "passed", {"tree": "new"})
LANDS = ("main", "moves", {"old": "a", "commit": "b", "tree": "new", "files": ["apples-1.txt"], "by_hand": False})


@pytest.mark.parametrize(
    ("events", "rule"),
    [
        ([FINISHES, FOLLOWER_STARTS, CHECK_PASSES, LANDS], None),
        ([FINISHES, FIRST_TURN[1]], "prompt arrives once"),
        ([WAITS, FOLLOWER_STARTS], "follower waits"),
        ([("corn", "hears", {"text": "Corn"})], "places are not exceeded"),
        ([("user", "prompts", {"task": "corn"}), ("corn", "hears", {"text": "Corn"})], None),
        ([FINISHES, LANDS], "only checked trees land"),
        ([WAITS, CHECK_PASSES, LANDS], "only finished work lands"),
        ([FINISHES, SHELL_LANDS, ("apples", "hears", {"text": "[sot-comm]"})], "mail does not disturb a landing"),
        (
            [("engine", "is_compared", {"views": [[LINE], [LINE | {"phase": "landing"}], [LINE]]})],
            "command line agrees during work",
        ),
    ],
)
def test_checker_names_the_rule_that_a_history_breaks(events, rule):
    checker = promises.Checker(Scenario(TASKS, max_working=1, tries=1, begins_in_dashboard=False, events=[]))
    checker.follow([SimpleNamespace(who=who, what=what, **fields) for who, what, fields in FIRST_TURN + events])
    assert [re.split("[,:] ", problem)[1] for problem in checker.broken] == ([rule] if rule else [])


@pytest.mark.parametrize("module", [promises, truth])
def test_checker_shares_no_code_with_the_product(module):
    imported = re.findall(r"(?m)^\s*(?:from|import) ([\w.]+)", Path(module.__file__).read_text())
    assert set(imported) <= {"collections", "dataclasses", "tests.nights.truth"}


def test_fixed_seeds_draw_every_kind_of_work_habit_and_event():
    """After adding one, choose seeds for which this holds again."""
    scenarios = [draw_scenario(seed, ACTIONS, FAULTS) for seed in FIXED_SEEDS]
    drawn = {name for scenario in scenarios for name in scenario.events}
    drawn |= {name for scenario in scenarios for task in scenario.tasks for name in (task.work, task.habit)}
    assert {*WORK, *HABITS, *ACTIONS, *FAULTS} - drawn <= {"busy_processor"}


def test_every_shortened_wait_exists():
    for module, waits in short_waits.SECONDS.items():
        assert waits.keys() <= vars(importlib.import_module(module)).keys(), module
