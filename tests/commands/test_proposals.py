"""An agent proposes a list. Only the user starts it, and the agent is told the outcome once."""

import os

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.planned.proposal_file import PROPOSAL_FILE
from sot_tui.spawn import start_defaults
from tests.planned.short_waits import SHORT_WAITS
from tests.support.polling import read_json_lines, until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(400), *SHORT_WAITS]

LIST = "- touch good\n- touch broken\n"
ROBIN = r"""#!/usr/bin/env bash
while printf '\033]0;ready\007'; read -erp '> ' line; do
  printf '\033]0;busy\007'; touch good; sleep 2; printf '\n\nSITREP: done.\n\n'
done
"""
ROBIN_DEFINITION = (
    'resume = ["{id}"]\nnew = ["{id}"]\n[titles]\nworking = "^busy"\nidle = "^ready"\n[input]\nmark = ">"\n'
)


class Proposer:
    """A scripted agent that the user has started by hand."""

    def __init__(self, night, person):
        self.night = night
        self.person = person
        night.machine.start()
        person.run("sot-tui spawn")
        self.run("sot-tui join")

    def run(self, command):
        """Have the agent run a shell command, and return its output and exit code."""
        output = self.night.machine.write("output", "")
        self.night.machine.write("command", f"{{ {command}; echo exit $?; }} > ~/output 2>&1")
        self.night.machine.run("prompt", "shop", "sh ~/command")
        return until(lambda: "exit " in (text := output.read_text()) and text, self.night.describe)

    def propose(self, text=LIST, options=""):
        self.night.machine.write("list.md", text)
        return self.run(f"sot-tui plan ~/list.md {options}")

    def assert_only_a_person_may(self, *commands):
        """Have the agent try these subcommands, all in one turn."""
        outputs = self.run("; echo ===; ".join(f"sot-tui {command}" for command in commands)).split("===\n")
        for command, output in zip(commands, outputs, strict=True):
            assert "only a person may do this" in output, command

    def read_mail(self):
        inbox = self.night.machine.folder / "comm/inbox/shop-box.jsonl"
        return [message["msg"] for message in read_json_lines(inbox)]

    def wait_for_only_message(self):
        until(lambda: self.read_mail() and not list_proposals(), self.night.describe, 120)
        (message,) = self.read_mail()
        return message


@pytest.fixture
def proposer(night, person):
    return Proposer(night, person)


def list_proposals():
    return PROPOSAL_FILE.load(get_current_comm_home().disk, os.environ)


def test_proposal_runs_nothing_until_the_user_agrees_and_its_outcome_survives_a_restart(night, person, proposer):
    night.set_check("touch ~/checked; test ! -e broken")
    assert "Nothing has started" in proposer.propose()
    assert night.lines()["shop"]["needs_you"] == "proposal"
    assert night.states() == {}
    assert not (night.machine.home / "checked").exists()
    night.machine.write("list.md", "- touch evil\n- touch worse\n")  # too late
    assert "needs a terminal and no --yes" in person.fail("sot-tui plan @shop --yes")
    assert "  > - touch broken" in person.fail("sot-tui plan @shop", answer="n")
    person.run("sot-tui plan @shop")
    night.wait_for(**{"touch-good": "passed", "touch-broken": "failed"})
    night.machine.stop()
    night.machine.start()
    message = proposer.wait_for_only_message()
    assert "- shop/touch-good passed its check. It answered:\n  > All done.\n" in message
    assert "- shop/touch-broken failed its check" in message
    assert "All done." in proposer.run("sot-tui show shop/touch-good")


@pytest.mark.stress
def test_list_is_at_rest_when_a_failure_holds_its_followers(night, person, proposer):
    proposer.propose("- touch broken\n- touch second\n- touch third\n", "--run in-order")
    person.run("sot-tui plan @shop")
    message = proposer.wait_for_only_message()
    assert "shop/touch-broken failed its check" in message
    assert "shop/touch-third" in message
    assert not night.tree("touch-second").exists()


def test_new_proposal_replaces_the_open_one_and_a_decline_is_told_once(night, person, proposer):
    proposer.propose()
    (first,) = list_proposals()
    assert "in place of your earlier list" in proposer.propose("- touch other\n")
    (second,) = list_proposals()

    def plan(proposal, text):
        fields = {"root": proposal.root, "tasks": [], "proposal": proposal.id, "source": {"text": text}}
        return night.machine.run_engine_command("plan_tasks", **fields)["sentence"]

    assert "no longer open" in plan(first, first.text)
    assert "not the list that was proposed" in plan(second, first.text)
    person.run("sot-tui reject shop")
    assert "has declined" in proposer.wait_for_only_message()
    assert night.states() == {}
    assert "[sot-tui+noreply:notice] Your user has declined" in proposer.run("sot-tui poll")
    for command in ("send @sot-tui+noreply why", "ask @sot-tui+noreply why", "join --name sot-tui+noreply"):
        output = proposer.run(f"sot-tui {command}")
        assert "that is sot-tui itself, which only sends notices" in output
        assert "exit 0" not in output


@pytest.mark.guard
def test_proposed_agent_that_is_guarded_less_is_warned_of_in_the_plan_and_before_the_landing(night, person, proposer):
    program = night.machine.write(".local/bin/robin", ROBIN)
    program.chmod(0o755)
    night.machine.write("../config/sot/agents/robin.toml", f'program = "{program}"\n{ROBIN_DEFINITION}')
    night.machine.write("own.md", "- touch own\n")
    assert "without asking, unlike" not in person.run(
        f"sot-tui plan {night.machine.home}/own.md --agent robin --dry-run"
    )

    start_defaults.save_sandbox_choice(get_current_comm_home(), os.environ, str(night.project), is_chosen=True)
    proposer.propose("- touch good\n", "--agent robin")
    plan = person.run("sot-tui plan @shop")
    assert "robin has no sandbox" in plan
    assert "robin may run any command without asking, unlike Claude Code" in plan
    night.wait_for(**{"touch-good": "passed"})
    assert "It ran without your usual sandbox" in person.run("sot-tui merge shop/touch-good --commit --dry-run")


def test_agent_cannot_decide_for_the_user_and_its_proposal_ends_with_it(night, person, proposer):
    night.machine.write("list.md", LIST)
    choices = ("--yes", "--mode sandbox", "--tries 9", "--time-limit none", "--commands", "-- --model x", "/tmp")
    proposer.assert_only_a_person_may(*(f"plan ~/list.md {options}" for options in choices))
    assert "invisible character U+200B" in proposer.propose("- touch a\u200b\n")
    assert not list_proposals()
    proposer.propose()
    proposer.assert_only_a_person_may("plan @shop", "accept shop", "reject shop", "spawn --tasks ~/list.md --yes")
    assert [proposal.is_open for proposal in list_proposals()] == [True]
    assert night.states() == {}

    person.run("sot-tui despawn shop")
    until(lambda: not list_proposals())


def test_planned_task_cannot_propose(night):
    night.machine.start()
    night.machine.write("list.md", LIST)
    night.plan("eager", "sleep 2; sot-tui join; sot-tui plan ~/list.md 2> refusal")
    night.wait_for(eager="passed")
    assert "a planned task cannot propose" in (night.tree("eager") / "refusal").read_text()
    assert not list_proposals()


def test_proposal_from_another_terminal_ends_when_its_session_leaves(night, person):
    night.machine.start()
    night.machine.write("list.md", LIST)
    person.run("sot-tui join", CLAUDECODE="1")
    person.run(f"sot-tui plan {night.machine.home}/list.md", CLAUDECODE="1")
    assert "proposes a list" in person.run("sot-tui needs")
    person.run("sot-tui leave", CLAUDECODE="1")
    until(lambda: not list_proposals())


def test_enter_opens_the_plan_which_starts_only_once_all_its_text_was_shown(night, proposer, open_dashboard):
    proposer.propose(f"- touch good\n  : {'Z' * 500}\n- touch fine\n  : the last words\n")
    window = open_dashboard(80, 24)
    window.wait_for_text("enter plan")
    window.press("Enter")
    window.wait_for_text("Plan 2 tasks in shop, proposed by Claude Code (shop)?")
    window.wait_for_text("read on (y)")
    assert not window.has_text("the last words")
    window.press("y")
    window.wait_for_text("the last words")
    window.wait_for_text("start (y)")
    assert window.text().count("Z") == 500
    assert night.states() == {}
    window.press("y")
    night.wait_for(**{"touch-good": "passed", "touch-fine": "passed"})


@pytest.mark.stress
def test_dashboard_leaves_a_proposal_open_or_declines_it(proposer, open_dashboard):
    proposer.propose()
    window = open_dashboard(120, 40)
    for key in ("Escape", "D"):
        window.wait_for_text("enter plan")
        window.press("Enter")
        window.wait_for_text("Decline (D)")
        window.press(key)
        window.wait_for_text_gone("Decline (D)")
    assert "has declined" in proposer.wait_for_only_message()
