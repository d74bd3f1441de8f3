"""Real Claude Code and Codex review each other and take over from each other, through the dashboard."""

import json
import os
import shutil
import time

import pytest

from tests.reviews.repos import commit, git
from tests.reviews.scripted_reviewer import finding
from tests.support.machine import AgentInRow
from tests.support.polling import until
from tests.support.second_machine import other_machines
from tests.system.live.fake_api import REPLY, ToolCall
from tests.system.live.work.test_reviewers_live import answer_with

__all__ = ["other_machines"]
pytestmark = [pytest.mark.live, pytest.mark.timeout(600)]
OTHER = {"claude": "codex", "codex": "claude"}
VENDORS = {"claude": "Anthropic", "codex": "OpenAI"}
CASES = [(agent, place) for place in ("here", "atlas") for agent in OTHER]


class AgentOnHost(AgentInRow):
    def line(self):
        return next((line for line in self.machine.ask("tui.fleet")["agents"] if line["row"] == self.id), None)

    def prompt(self, text):
        assert self.machine.run_engine_command("send_prompt", to=f"row:{self.id}", text=text)["good"]


@pytest.fixture
def start(machine, subscribe, other_machines):
    """Return a function that starts an agent in a worktree, and has it write tax.py."""

    def start_agent(kind, place):
        main = machine.project
        commit(main, cart="1\n")
        machine.project = machine.folder / "tax"
        git(main, "worktree", "add", "-b", "tax", str(machine.project))
        machine.write(".gitconfig", "[user]\nname = Me\nemail = me@example.org\n")
        before = dict(os.environ)
        permissions = {"allow": ["Bash"], "defaultMode": "default", "disableAutoMode": "disable"}
        apis = {"codex": subscribe("codex"), "claude": subscribe("claude", permissions=permissions)}
        shutil.rmtree(machine.home / ".claude-auth")
        host = machine
        if place != "here":
            host = other_machines.add(place)
            for name in (".claude", ".claude.json", ".codex", ".gitconfig"):
                shutil.move(machine.home / name, host.home / name)
            host.set_login(**dict(os.environ.items() - before.items()) | {"PATH": os.environ["PATH"]})
        folder = machine.project
        machine.project = main
        host.start()
        apis[kind].calls["add the tax"] = shell(kind, "echo 'rate = 91' > tax.py")
        created = host.run_engine_command("create_row", label="", root=str(folder), agent=kind, task="add the tax")
        agent = AgentOnHost(host, created["row"])
        until((folder / "tax.py").exists, agent.text)
        agent.wait_for_state("done")
        return agent, apis

    return start_agent


def shell(kind, command):
    return ToolCall("Bash", {"command": command}) if kind == "claude" else ToolCall("exec_command", {"cmd": command})


def walk(terminal, *steps):
    for text, *keys in steps:
        terminal.wait_for_text(text)
        terminal.press(*keys)


@pytest.mark.parametrize(("kind", "place"), CASES)
def test_fix_is_merged_after_the_work_is_reviewed_pruned_and_fixed(machine, start, open_dashboard, kind, place):
    agent, apis = start(kind, place)
    findings = [finding("Digits are swapped", "tax.py", 1), finding("Rename it", "tax.py", 1, "low")]
    answer_with(apis[OTHER[kind]], OTHER[kind], {"summary": "One bug", "findings": findings})
    apis[kind].calls["Digits are swapped"] = shell(kind, "echo 'rate = 19' > tax.py")
    terminal = open_dashboard(120, 40)
    walk(terminal, ("f changes", "*"), ("Who should review", "Right", "Enter"), ("2 findings", "f"))
    assert all(apis[OTHER[kind]].count_in_last_turn(text) for text in ("add the tax", "+rate = 91"))
    terminal.wait_for_text("high · line 1")  # a finding that was never painted cannot be kept
    walk(terminal, ("enter keep", "g", "]", "Enter"), ("1 finding:", "D"))
    terminal.wait_for_text_gone("Rename it")
    terminal.press("C-s")
    terminal.wait_for_text("rate = 19")
    agent.wait_for_state("done")
    assert not any(apis[kind].count_in_last_turn(text) for text in ("Rename it", "One bug"))
    terminal.press("M")
    walk(terminal, ("Yes, merge (y)", "C-s"))
    until(lambda: git(machine.project, "show", "HEAD:tax.py", check=False) == "rate = 19", terminal.text)


@pytest.mark.parametrize(("kind", "place"), CASES)
def test_successor_gets_the_notes_and_the_queue_after_a_hand_over_at_a_limit(start, open_dashboard, kind, place):
    agent, apis = start(kind, place)
    first = apis[kind]
    second = apis[OTHER[kind]]
    host = agent.machine
    before = agent.line()
    first.replies_allowed.clear()
    agent.prompt("round per line")
    agent.wait_for_state("working")
    agent.prompt("queued one")
    agent.prompt("queued two")
    first.plan.used = 100
    first.plan.resets = int(time.time()) + 5000
    first.replies_allowed.set()
    agent.wait_for_state("limited")
    notes = host.run_engine_command("plan_hand_over", row=agent.id)["notes"]
    read_notes = ToolCall("Read", {"file_path": notes}) if kind == "codex" else shell("codex", f"cat {notes}")
    second.calls["Take over"] = read_notes
    terminal = open_dashboard(120, 40)
    walk(terminal, ("U hand over", "U"), ("a fresh conversation", "Enter"))
    terminal.wait_for_text(f"To {VENDORS[OTHER[kind]]}")
    terminal.type(" Hurry.")
    walk(terminal, ("Hurry.", "C-s"))
    until(lambda: "queued two" in second.prompts("ok"), lambda: f"{agent.line()}\n{agent.text()}")
    opening, *rest = filter(None, second.prompts("ok"))
    assert (opening.endswith("Hurry."), rest) == (True, ["queued one", "queued two"])
    assert all(second.count_in_last_turn(text) for text in ("> add the tax", "> round per line", "tax.py (added)"))
    assert "queued one" not in json.dumps(first.requests)
    agent.wait_for_state("done", handle=before["handle"], title=before["title"], agent=OTHER[kind])
    listed = host.ask("tui.fleet")
    assert len([line for line in (*listed["agents"], *listed["sessions"]) if line["state"] != "you"]) == 1
    assert before["session"]["session_id"] in host.run("find", "round per line", "--json")


@pytest.mark.parametrize("kind", OTHER)
def test_agent_resumes_and_can_still_start_afresh_if_its_successor_fails(machine, start, kind):
    agent, apis = start(kind, "here")
    machine.write(f"../config/sot/agents/{OTHER[kind]}.toml", 'start = ["--no-such-option"]')

    def hand_over(successor, outcome):
        until(lambda: machine.run_engine_command("hand_over", row=agent.id, agent=successor)["good"])
        until(lambda: outcome in str(machine.run_engine_command("read_events", after=0)), agent.text)

    hand_over(OTHER[kind], "was resumed")
    agent.wait_for_text(REPLY)
    agent.prompt("still there")
    until(lambda: apis[kind].count_in_last_turn("still there"), agent.text)
    assert apis[kind].count_in_last_turn("add the tax")
    hand_over(kind, "was handed over")
    until(lambda: apis[kind].count_in_last_turn("Take over"), agent.text)
    assert not apis[kind].count_in_last_turn("still there")
