"""An agent's trial runs only when it is asked for, tells the truth, and leaves nothing behind."""

import os

import pytest

from sot_tui.engine.planned.trials import script
from sot_tui.engine.prompts import worker
from tests.planned.night import GATE, find_trial_warning, git
from tests.planned.short_waits import NO_PLUGIN
from tests.support.polling import until

pytestmark = NO_PLUGIN


def list_remains(night):
    refs = git(night.project, "for-each-ref", "--format=%(refname:short)").split()
    return [*set(refs) - {"main"}, *night.machine.folder.glob("worktrees/*"), *night.states()]


@pytest.mark.e2e
def test_success_is_kept_for_that_mode_even_if_the_engine_is_killed_meanwhile(night, machine):
    night.set_check(f"test -e installed && {GATE}")
    machine.start()
    assert "has not been tried" in find_trial_warning(night.preview())["problem"]
    assert list_remains(night) == []
    assert [night.preview(try_agent="claude")["running_trials"] for _ in range(2)] == [1, 1]
    until(night.heard, night.describe)
    night.kill_service()
    machine.write("go", "")
    machine.start()
    assert find_trial_warning(night.try_plan()) is None
    assert (list_remains(night), len(night.heard())) == ([], 1)
    assert find_trial_warning(night.preview(mode="auto"))


@pytest.mark.e2e
@pytest.mark.parametrize(
    ("end", "error"),
    [
        ("echo Error: no port; exit 3", "Error: no port"),
        pytest.param("kill $PPID", "it did not finish", marks=pytest.mark.stress),
    ],
)
def test_failure_names_the_command_and_its_error(night, machine, end, error):
    check = f'test -n "$COMPOSE_PROJECT_NAME" || {{ {end}; }}'  # it passes only as our own check
    night.set_check(check)
    machine.start()
    warning = find_trial_warning(night.try_plan(try_base=True, try_agent="claude"))
    assert warning["problem"] == f"Claude Code could not pass `{check}`: {error}"
    assert list_remains(night) == []
    night.set_check("true")
    assert find_trial_warning(night.preview())["problem"].endswith("the project has changed since")


@pytest.mark.e2e
@pytest.mark.shorten(worker, STUCK_SECS=5)
def test_screen_before_the_first_prompt_is_quoted_and_holds_the_other_tasks(night, machine):
    machine.write(".local/bin/claude", "#!/bin/sh\necho '*** Our terms have changed ***'; exec sleep 600")
    machine.start()
    warning = find_trial_warning(night.try_plan(try_agent="claude"))
    assert warning["problem"].endswith("Our terms have changed")
    assert list_remains(night) == []
    night.plan_list("- tax\n- vat\n- fee")
    held = "held: Claude Code waits for you at its start"
    night.wait_for(vat=held, fee=held)
    until(lambda: "Our terms have changed" in night.lines()["shop/tax"]["phase_reason"], night.describe)


@pytest.mark.e2e
def test_unknown_menu_before_the_first_prompt_can_be_answered(night, machine):
    menu = "Pick a colour\n\n❯ 1. Dark\n  2. Light"
    machine.write(".local/bin/claude", f"#!/bin/sh\necho '{menu}'; exec sleep 600")
    machine.start()
    night.plan_list("- tax")
    (need,) = until(lambda: [need for need in machine.ask("tui.needs")["needs"] if need["answers"]], night.describe)
    assert [answer["label"] for answer in need["answers"]] == ["Dark", "Light"]


@pytest.mark.parametrize("replace", [os.mkfifo, lambda path: path.symlink_to(__file__)])
def test_record_that_the_agent_has_replaced_is_not_read(tmp_path, replace):
    script.write_script(str(tmp_path), str(tmp_path), "true")
    replace(tmp_path / ".sot-tui-trial/output")
    assert script.read_run(str(tmp_path)) is None


@pytest.mark.e2e
def test_plan_after_a_task_offers_no_trial_in_that_mode_and_names_the_work_that_has_not_landed(night, machine):
    machine.start()
    night.plan("tax", "touch tax")
    night.wait_for(tax="passed")
    until(lambda: find_trial_warning(night.preview()) is None, night.describe)
    assert find_trial_warning(night.preview(mode="auto"))
    until(lambda: "main lacks the work of 1 finished task" in str(night.preview()["warnings"]), night.preview)
