"""A script gets the same values of `--json` and the same exit codes as from the last release. Keys may be added.

To change a value on purpose, list it in `CORRECTIONS` and under "Upgrading" in the changelog. For example:

    Correction("*: list --json > json.agents.idles.check.held", "no changes", None, "it is a result to read")

The release's night is a recording, because a release can stall on a busy machine and cannot be repaired. After a
release, or a change to the night, record it again with the release's commands:

    python -m tests.compat.meanings.small_night RELEASE/bin /tmp/night > tests/compat/meanings/last_release.json

The test then names the corrections that are to be deleted.
"""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.compat.meanings.comparison import Correction, find_problems, read_record
from tests.support.suites import ROOT

RECORDING = Path(__file__).with_name("last_release.json")  # of f219219
RECORDED_IN = "/tmp/night"
_WHY = "a planned task with no change and no report needs the user"
_CAUSE = "changed nothing and gave no report"
_ANSWER = "Nothing needs to change."
_IN_LIST = "*: list --json > json.agents.idles"
_IN_WAIT = "morning: wait @shop/idles --check --timeout 0 --json >"
CORRECTIONS = [
    Correction(f"{_IN_LIST}.phase", "to_review", "needs_you", _WHY),
    Correction(f"{_IN_LIST}.phase_reason", "it changed nothing", f"it {_CAUSE}: {_ANSWER}", _WHY),
    Correction(f"{_IN_LIST}.check.held", None, _CAUSE, _WHY),
    Correction("morning: needs --json > json.needs.idles.text", _ANSWER, f'{_ANSWER}\n{_CAUSE}: "{_ANSWER}"', _WHY),
    Correction(f"{_IN_WAIT} exit", 0, 1, _WHY),
    Correction(f"{_IN_WAIT} json.outcome", "done", "failed", _WHY),
    Correction(f"{_IN_WAIT} json.text", "changed nothing: It has no changes to merge", f'{_CAUSE}: "{_ANSWER}"', _WHY),
]


def record_night(commands, folder):
    command = [sys.executable, "-m", "tests.compat.meanings.small_night", commands, folder]
    return read_record(subprocess.check_output(command, cwd=ROOT, text=True), folder)


def assert_night_went_as_scripted(record):
    """Two nights that went wrong in the same way would be equal too."""
    tasks = record["morning: list --json"]["json"]["agents"]
    assert {name: task["check"]["state"] for name, task in tasks.items()} == {
        "passes": "passed",
        "follows": "passed",
        "fails": "failed",
        "asks": "no_changes",
        "idles": "no_changes",
        "extends": "passed",
        "rewrites": "passed",
    }


@pytest.mark.e2e
@pytest.mark.timeout(600)
def test_small_night_gives_the_values_and_exit_codes_of_the_last_release(private_folder):
    released = read_record(RECORDING.read_text(), RECORDED_IN)
    assert_night_went_as_scripted(released)
    today = record_night(Path(sys.executable).parent, private_folder / "night")
    problems = find_problems(released, today, CORRECTIONS)
    assert not problems, "\n".join(problems)


def sample(*, names=("vat", "tax"), code=0, without="", **changes):
    fields = {"at": "2026-12-31T07:00:00Z", "age_s": 1, "clean": True, "held": None, "changed_tests": []} | changes
    fields.pop(without, None)
    agents = [{"listed_as": name, "handle": f"shop-wt-{name}", "task_id": f"task:{name}", **fields} for name in names]
    return read_record(json.dumps({"morning: list --json": {"exit": code, "json": {"agents": agents}}}), "/night")


def test_new_keys_other_times_and_another_order_of_finishing_are_no_differences():
    today = sample(names=("tax", "vat"), at="2027-01-01T08:00:00Z", age_s=9, added=1)
    assert find_problems(sample(), today, []) == []


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({"code": 1}, "exit was 0 and is 1"),
        ({"changed_tests": ["test_vat.py"]}, "vat.changed_tests was [] and is ['test_vat.py']"),
        ({"clean": 1}, "vat.clean was True and is 1"),
        ({"age_s": None}, "vat.age_s was '<seconds>' and is None"),
        ({"without": "held"}, "vat.held was None and is '<missing>'"),
        ({"names": ("vat",)}, "agents.tax was {"),
        ({"names": ("vat", "tax", "tax")}, "agents.tax again was '<missing>'"),
    ],
)
def test_any_other_change_is_reported_with_its_place(changes, problem):
    assert problem in find_problems(sample(), sample(**changes), [])[0]


def test_correction_allows_only_its_own_change_and_fails_without_it():
    corrections = [Correction("*.held", None, "asks", "a question holds a task")]
    assert find_problems(sample(), sample(held="asks"), corrections) == []
    assert "is 'fails'" in find_problems(sample(), sample(held="fails"), corrections)[0]
    assert find_problems(sample(), sample(), corrections) == ["*.held does not differ as its correction says"]
