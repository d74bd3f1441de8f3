"""What tells a turn that ended from a finished task."""

import os
import time

import pytest

from sot_tui.agents.report import BLOCKED, WORKING, BackgroundTask
from sot_tui.agents.transcripts.summaries.endings import quote_ending
from sot_tui.fleet.checks import morning
from sot_tui.fleet.checks.turn_end import read_turn_end
from sot_tui.fleet.lifecycle.status import list_passed_tasks
from sot_tui.fleet.planned.conditions import AFTER, StartCondition
from sot_tui.fleet.planned.followers import judge_follower
from sot_tui.fleet.roster import get_roster
from sot_tui.git.checks.lost_tests import find_lost_tests
from sot_tui.git.checks.results import CheckState, TurnEnd, WorkDoubts
from sot_tui.git.checks.stray_files import list_main_checkout_changes
from tests.planned.night import git
from tests.support.screens.fleets import NOW
from tests.support.screens.night import Night

TWO = "def test_a():\n    assert a\n\n\ndef test_b():\n    assert b\n"
JS = "it('adds', () => {\n  add()\n})\nit('rounds', () => {\n  round()\n})\n"
BEFORE = {
    "tests/test_x.py": TWO,
    "tests/test_y.sh": "true\n",
    "tests/data.json": "{}\n",
    "x.test.js": JS,
    "x_test.go": "func TestA(t *testing.T) {\n\ta()\n}\n",
    "src/lib.rs": "fn a() {}\n#[test]\nfn adds() {}\n",
}


@pytest.fixture
def write_tree(tmp_path):
    git(tmp_path, "init", "-q")

    def write(files):
        for name, text in files.items():
            path = tmp_path / name
            path.parent.mkdir(exist_ok=True)
            path.unlink() if text is None else path.write_text(text)
        git(tmp_path, "add", "-A")
        return git(tmp_path, "write-tree").strip()

    return write


@pytest.mark.parametrize(
    "change",
    [
        {"tests/test_x.py": None},
        {"tests/test_y.sh": None},
        {"tests/test_x.py": None, "tests/test_x.py.off": TWO},
        {"tests/test_x.py": None, "tests/x.py": TWO},
        {"tests/test_x.py": TWO.partition("\n\n\n")[2], "tests/test_z.py": "def test_other():\n    pass\n"},
        {"tests/test_x.py": TWO.replace("def test_b", "@pytest.mark.skip\ndef test_b")},
        {"tests/test_x.py": TWO.replace("def test_b", "def off_test_b")},
        {"x.test.js": JS.replace("it('adds", "it.skip('adds")},
        {"x.test.js": JS.replace("it('adds", "it.only('adds")},
        {"x.test.js": JS.replace("it('adds", "// it('adds")},
        {"x_test.go": "func TestA(t *testing.T) {\n\tt.Skip()\n\ta()\n}\n"},
        {"src/lib.rs": "fn a() {}\n"},
        {"conftest.py": "collect_ignore = ['tests/test_x.py']\n"},
    ],
    ids=lambda change: next(iter(change)),
)
def test_deleted_or_switched_off_test_is_found(tmp_path, write_tree, change):
    assert find_lost_tests(str(tmp_path), write_tree(BEFORE), write_tree(change)) == (next(iter(change)),)


@pytest.mark.parametrize(
    "change",
    [
        {"tests/test_x.py": TWO.replace("assert a", "assert a > 1").replace("test_b", "test_c")},
        {"tests/test_x.py": None, "tests/test_moved.py": TWO},
        {"tests/test_x.py": TWO.partition("\n\n\n")[2], "tests/test_z.py": "import z\ndef test_a():\n    z.a()\n"},
        {"tests/test_x.py": TWO + "\n\n@pytest.mark.skipif(WINDOWS)\ndef test_new():\n    pass\n"},
        {"tests/data.json": None, "x.test.js": JS.replace("'adds'", "'adds two'")},
        {"conftest.py": "import pytest\n"},
    ],
)
@pytest.mark.slow
def test_edited_moved_or_added_test_is_not_lost(tmp_path, write_tree, change):
    assert find_lost_tests(str(tmp_path), write_tree(BEFORE), write_tree(change)) == ()


def test_only_files_that_changed_during_the_turn_are_named(tmp_path, write_tree):
    write_tree({"mine": "", "stray": ""})
    os.utime(tmp_path / "mine", (1000, 1000))
    assert list_main_checkout_changes(str(tmp_path), f"{tmp_path}/.git", time.time() - 600, time.time()) == ("stray",)


def finish(answer="Done.", parts=(), **doubts):
    fleet = Night([("tax", "Round tax", "+ Done", "")]).fleet
    (key, session), (row,) = *fleet.sessions.items(), fleet.rows.values()
    row = row.replace(report=row.report.replace(parts=parts))
    fleet = fleet.replace(sessions={key: session.replace(answer_end=quote_ending(answer))}, rows={row.id: row})
    end = read_turn_end(get_roster(fleet).find(key), TurnEnd())
    fleet = fleet.replace(checks={key: fleet.checks[key].replace(turn_end=end, doubts=WorkDoubts(**doubts))})
    return fleet, get_roster(fleet).find(key)


@pytest.mark.parametrize(
    ("answer", "ending"),
    [
        ("Added it.\n\nThe notes disagree. **Northpay or Southpay?**", "Northpay or Southpay?"),
        ("Which one should I use?\n\n1. Northpay\n2. Southpay\n", "Which one should I use?"),
        ("Is 5 days right? Let me know.", "Is 5 days right? Let me know."),
        ("どちらを使いますか？", "どちらを使いますか？"),
        ("Why did it fail? The rate was a float. It is a decimal now.", ""),
        ("Done. See https://example.org/?a=1", ""),
        ("Changed:\n- tax.py\n- cart.py", ""),
    ],
)
def test_answer_that_ends_in_a_question_is_recognised(answer, ending):
    end = finish(answer)[1].check.turn_end
    assert end.answer_end * end.has_question == ending


@pytest.mark.parametrize(
    ("turn", "reason", "summary"),
    [
        ({}, "", "1 passed"),
        ({"main_checkout_changes": ("a",)}, "", "1 passed"),
        ({"parts": (BackgroundTask("1", WORKING, "npm start", 1, command=True, port=80),)}, "", "1 passed"),
        (
            {"parts": (BackgroundTask("1", WORKING, "top", 1, command=True),)},
            "left a command running",
            "1 unfinished",
        ),
        ({"answer": "Which one?"}, "asks a question", "1 asks"),
        ({"lost_tests": ("test_a.py",)}, "removed tests", "1 unfinished"),
    ],
)
def test_unfinished_task_is_not_counted_or_merged_as_passed_and_holds_its_follower(turn, reason, summary):
    fleet, agent = finish(**turn)
    verdict = judge_follower(fleet, StartCondition(AFTER, 0, "tax"), agent, NOW)
    assert (verdict.is_met, verdict.obstacle) == (not reason, reason and f"tax {reason}")
    assert list_passed_tasks(fleet, agent.check.repository, NOW) == [agent] * (not reason)
    assert morning.format_counts(morning.list_results(fleet, fleet.absence, NOW)) == [summary]


def test_task_that_already_asked_when_the_user_left_is_in_the_summary():
    fleet = Night([("tax", "Round tax", "+ Done", "")]).fleet
    (key,) = fleet.sessions
    (row,) = fleet.rows.values()
    row = row.replace(report=row.report.replace(state=BLOCKED, since=fleet.absence.since - 60))
    fleet = fleet.replace(rows={row.id: row}, checks={key: fleet.checks[key].without_result(CheckState.AFTER_TURN)})
    assert morning.format_counts(morning.list_results(fleet, fleet.absence, NOW)) == ["1 asks"]
