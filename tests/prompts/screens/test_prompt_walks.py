"""Prompts from a dashboard in a real terminal, through the real engine, to a scripted agent."""

import sys
from pathlib import Path

import pytest

from tests.merges.conftest import box, machine, open_dashboard, project
from tests.support.machine import AgentInRow
from tests.support.polling import read_json_lines, until
from tests.support.screens.mail_fixtures import read_inbox

__all__ = ["box", "machine", "open_dashboard", "project"]
pytestmark = pytest.mark.e2e


class Agents:
    """Starts scripted agents, which share one log of prompts and are busy together."""

    def __init__(self, machine, project):
        self._machine = machine
        self._project = project
        self._log = machine.write("prompts", "")
        self.busy = machine.home / "busy"
        start = [str(Path(__file__).with_name("scripted_agent.py")), str(self._log), str(self.busy)]
        machine.write("../config/sot/agents/pi.toml", f'program = "{sys.executable}"\nstart = {start}\n')
        machine.write("../config/sot/tui.toml", 'on_leave = "never"\n')

    def start(self, name):
        until(lambda: self._machine.ask("ping"))
        made = self._machine.run_engine_command(
            "create_row", label="", root=str(self._project.work), agent="pi", worktree=name
        )
        assert made["good"], made
        row = AgentInRow(self._machine, made["row"])
        row.wait_for_state("working" if self.busy.exists() else "idle")
        return row

    def prompts(self, count):
        """Return all prompts, once there are at least so many."""
        until(lambda: self._log.read_text().count("\n") >= count, self._log.read_text)
        return read_json_lines(self._log)


@pytest.fixture
def agents(machine, project):
    return Agents(machine, project)


def select(terminal, name):
    terminal.wait_for_text(name)
    terminal.press("/", "C-e", "C-u", *name, "Enter")


def test_agent_gets_exactly_what_a_rearranged_queue_shows(agents, open_dashboard):
    terminal = open_dashboard(80, 24)
    agents.busy.touch()
    agents.start("cart")
    select(terminal, "alpha/cart")
    terminal.send("rone\rrtwo\rrthree\rr\x1b[200~four\rlines\x1b[201~\r")
    terminal.wait_for_text("4 queued")
    terminal.press("Q", "z")
    terminal.wait_for_text("Paused: you paused it")
    terminal.press("D", "Right", "Enter")
    terminal.wait_for_text("Removed the prompt")
    terminal.send("GKKj\r more\r")
    terminal.wait_for_text("2  two more")
    agents.busy.unlink()
    terminal.press("Escape")
    terminal.wait_for_text("Idle")
    terminal.wait_for_text("3 queued, paused")
    terminal.press("Q")
    terminal.click("z resume")
    assert agents.prompts(3) == ["four\nlines", "two more", "three"]
    terminal.wait_for_text("Nothing is queued")


@pytest.mark.stress
def test_drafts_from_a_removed_agents_queue_can_go_to_another_agent(agents, open_dashboard, machine):
    machine.write("editor", '#!/bin/sh\nprintf " edited" >>"$1"\n').chmod(0o755)
    machine.write("../config/sot/tui.toml", f'on_leave = "never"\neditor = "{machine.home}/editor"\n')
    terminal = open_dashboard(120, 40)
    agents.busy.touch()
    agents.start("cart")
    agents.start("docs")
    select(terminal, "alpha/cart")
    terminal.send("rleft over\r")
    terminal.wait_for_text("1 queued")
    terminal.press("x")
    terminal.wait_for_text("moves 1 queued prompt to the drafts")
    terminal.press("Right", "Right", "Enter")
    terminal.wait_for_text("1 not sent")
    agents.busy.unlink()
    terminal.press("u")
    terminal.wait_for_text("is gone")
    terminal.press("Enter", "Enter")
    terminal.wait_for_text("Prompt for alpha/docs")
    terminal.press("C-o")
    terminal.wait_for_text("left over edited")
    terminal.press("Enter")
    assert agents.prompts(1) == ["left over edited"]
    terminal.wait_for_text("your prompt")
    assert "draft" not in terminal.text().split("\n")[0]  # the top bar; a toast below may still mention the draft
    assert not terminal.has_text("not sent")


def test_comments_and_conflicts_are_handed_back_as_prompts(agents, open_dashboard, project):
    terminal = open_dashboard(120, 40)
    row = agents.start("cart")
    project.save(project.tree("cart"), {"price.py": "RATE = 2\n"})
    project.save(project.work, {"price.py": "RATE = 3\n"})
    select(terminal, "alpha/cart")
    agents.busy.touch()
    row.wait_for_state("working")
    terminal.press("f")
    terminal.wait_for_text("RATE = 2")
    terminal.send("cWhy two?\x13")
    terminal.wait_for_text("line 1 · Queued")
    agents.busy.unlink()
    assert agents.prompts(1) == ["1 comment on your changes.\n\nprice.py:1\n> +RATE = 2\nWhy two?"]
    terminal.wait_for_text("line 1 · Sent")
    terminal.press("M")
    terminal.wait_for_text("Conflicts price.py")
    terminal.press("r")
    assert "`git merge main`" in agents.prompts(2)[1]
    project.merge("alpha-wt-cart-box", "--ask-agent", code=1)
    assert "`git merge main`" in agents.prompts(3)[2]
    assert not read_inbox(project.box.comm, "alpha-wt-cart-box")
