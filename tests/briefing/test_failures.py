"""What a task and its user learn of a failed check."""

import pytest

from sot_tui.fleet.checks.morning import add_merge_order
from sot_tui.git.checks.output import excerpt_failure
from sot_tui.git.checks.results import WorkCheck, WorkDoubts
from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.compat.release_2d6cb4a import install_task_agent
from tests.planned.night import Night
from tests.planned.short_waits import SHORT_WAITS
from tests.support.machine import machine, until
from tests.support.sweeps import sweep

__all__ = ["machine"]

pytestmark = [pytest.mark.timeout(400), *SHORT_WAITS]

NOISE = [f"12:00:{number} ERROR retry {number} of a test_error_case" for number in range(500)]
RENAME = """
case $1 in
  receipt)
    if sot-tui poll | grep -q subtotal; then touch uses-subtotal; fi
    echo 'SITREP: receipts are printed' ;;
  rename)
    touch subtotal
    until sot-tui send @shop/receipt 'total is now subtotal' >/dev/null; do sleep 0.2; done
    echo 'SITREP: total is renamed' ;;
esac
"""


@pytest.mark.parametrize(
    "cause",
    [
        "E       assert 5 == 7",
        "FAIL: test_tax (test_cart.CartTest.test_tax)",
        "    --- FAIL: TestTax (0.00s)",
        "src/cart.ts(3,1): error TS2304: Cannot find name 'total'.",
        "error[E0425]: cannot find function `total`",
        "./cart.go:12:2: undefined: total",
        "ImportError: cannot import name 'total'",
    ],
)
@pytest.mark.parametrize("position", [0, 250, 500])
def test_excerpt_holds_the_cause_wherever_it_is(cause, position):
    excerpt = excerpt_failure([*NOISE[:position], cause, "its detail", *NOISE[position:], "the end"])
    assert {cause, "its detail", "the end"} <= set(excerpt)
    assert len(excerpt) < 100


def test_work_that_may_need_another_lands_after_it():
    needy = WorkCheck(turn_ended_at=1.0, doubts=WorkDoubts(unlanded_senders=("shop/rename",)))
    checks = add_merge_order({"receipt": needy, "rename": WorkCheck(turn_ended_at=9.0)})
    assert checks["receipt"].merge_order > checks["rename"].merge_order


def start_night(machine, tasks, job, check):
    night = Night(machine)
    install_task_agent(machine)
    machine.write("job", job)
    question.save_answer(str(night.project), ProjectRecipe("", "", check))
    night.allow(1)
    machine.start()
    night.plan_list(tasks, "--tries", "2", "--run", "side-by-side")
    return night


def wait_for_phase(night, name, phase):
    """Return the reason for that phase."""

    def find_reason():
        line = night.lines().get(f"shop/{name}", {})
        return line.get("phase") == phase and line["phase_reason"]

    return until(find_reason, night.describe, 180)


@pytest.mark.stress
@pytest.mark.e2e
def test_cause_in_the_middle_of_megabytes_goes_back_to_the_agent(machine):
    noise = "yes $(printf %0200d 0) | head -15000"
    check = f"test -e tax || exit 0; {noise}; echo KeyError: $(cat tax); {noise}; exit 1"
    night = start_night(machine, "- Tax", "echo rate > tax; echo Done.", check)
    assert "KeyError: rate" in wait_for_phase(night, "tax", "needs_you")
    assert "KeyError: rate" in night.heard()[1]


@pytest.mark.e2e
@sweep(lands_together=[True, False], in_gate=[(True,)])
def test_failure_after_a_rename_names_the_sibling_and_both_land(machine, lands_together):
    night = start_night(machine, "- Receipt\n- Rename", RENAME, "test -e subtotal -o ! -e uses-subtotal")
    assert "merged together with shop/rename" in wait_for_phase(night, "receipt", "needs_you")
    assert "You have had mail from shop/rename" in night.heard()[-1]
    if lands_together:
        plan = machine.run("merge", "@shop/receipt", "@shop/rename", "--commit", "--yes")
    else:
        plan = machine.run("merge", "@shop/rename", "--commit", "--yes")
        assert wait_for_phase(night, "receipt", "to_review") == "it passed its check"
        machine.run("merge", "@shop/receipt", "--commit", "--yes")
    assert "total is renamed" in plan
    assert len(list(night.project.glob("*subtotal"))) == 2
