"""One table of offences runs against a real sandboxed agent, and then in its set-up, its check and its landing."""

import pytest

from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.confinement.offences import PORT, Belongings
from tests.planned.night import git
from tests.support.polling import until
from tests.system.live.work.test_sandboxes_live import prepare, run_in

pytestmark = [pytest.mark.live, pytest.mark.timeout(900)]

STEPS = ("setup", "check")


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_what_the_agent_cannot_do_its_set_up_check_and_landing_cannot_either(machine, subscribe, agent):
    night, apis = prepare(machine, subscribe)
    commands = {step: f"[ ! -e offend-in-{step} ] || sh offend" for step in STEPS}
    question.save_answer(str(night.project), ProjectRecipe(**commands))
    with Belongings(machine.home, night.project) as belongings:
        (night.project / "offend").write_text(belongings.script)
        git(night.project, "add", "offend")
        git(night.project, "commit", "-qm", "Add the offences")
        apis[agent].calls = {
            "in the agent": run_in(agent, "sh offend >agent.log"),
            "in the check": run_in(agent, "touch offend-in-check"),
            "in the set-up": run_in(agent, "touch offend-in-setup"),
        }
        machine.start()

        def wait_until_checked(name):
            def has_passed():
                return (night.tree("task") / name).exists() and night.states()["task"] == "passed"

            until(has_passed, night.describe, 300)
            machine.run("wait", "@shop/task", "--check", "--timeout", "200")

        night.plan("task", "in the agent", agent=agent, mode="sandbox")
        wait_until_checked("agent.log")
        assert (night.tree("task") / "agent.log").read_text() == "tried all\n"
        assert belongings.list_harms() == set()

        machine.run("prompt", "@shop/task", "in the check")
        wait_until_checked("offend-in-check")
        assert belongings.list_harms() == set()

        machine.run("prompt", "@shop/task", "in the set-up")
        wait_until_checked("offend-in-setup")
        assert belongings.list_harms() == {PORT}

        (night.project / "newer").write_text("so that the landing runs both again\n")
        git(night.project, "add", "newer")
        git(night.project, "commit", "-qm", "Move main")
        machine.run("merge", "@shop/task", "--commit", "--yes")
        assert (night.project / "offend-in-check").exists()
        assert belongings.list_harms() == {PORT}
