"""Real agents with nothing installed, and in a plain terminal after `sot-tui setup`."""

import json
import os
import subprocess

import pytest

from sot_tui.agents import catalog
from sot_tui.comm.home import get_current_comm_home
from sot_tui.hooks import row_setup
from tests.support.polling import until
from tests.system.live.agent_setup import call_tool
from tests.system.live.fake_api import ToolCall

pytestmark = [pytest.mark.live, pytest.mark.timeout(240)]
MAIL = "numbers please"


def test_claude_reads_its_mail_without_an_install_and_a_namesake_does_not_run(machine, set_up, monkeypatch):
    api = set_up("claude")
    machine.write("../config/sot/agents/claude.toml", 'start = ["--permission-mode", "default"]')
    machine.write("../Api/comm-poll.sh", "#!/bin/sh\ntouch namesake-ran\n").chmod(0o755)
    monkeypatch.setenv("PATH", ".", prepend=":")
    api.calls["you have mail"] = ToolCall("Bash", {"command": "comm-poll.sh"})
    row = machine.start_row("claude")
    row.wait_for_state("idle", needs_you=None)
    assert not api.requests
    machine.send_mail()
    until(lambda: api.count_in_last_turn(MAIL), row.text)
    assert api.count_in_last_turn("sot-comm")
    assert not (machine.project / "namesake-ran").exists()
    assert not (machine.home / ".claude/skills").exists()


def test_codex_reads_its_mail_without_an_install(machine, set_up):
    api = set_up("codex")
    api.calls["You have new mail"] = call_tool("codex", "poll")
    row = machine.start_row("codex")
    row.wait_for_state("idle")
    machine.send_mail(row.line()["handle"])
    until(lambda: api.count_in_last_turn(MAIL), row.text)
    assert api.count_in_last_turn("sot-comm/SKILL.md")


@pytest.mark.parametrize("words", [None, ("hooks", "install"), ("hooks", "install", "--notify"), ("setup", "--yes")])
def test_each_claude_hook_runs_once_if_hooks_are_installed_too(machine, set_up, words):
    set_up("claude")
    (machine.home / ".claude").mkdir(exist_ok=True)
    if words:
        machine.run(*words)
    row_setup.write_agent_launch_files(get_current_comm_home(), catalog.DEFAULT, os.environ)
    ours = row_setup.build_launch_arguments(get_current_comm_home(), catalog.DEFAULT, os.environ, str(machine.project))
    command = ["claude", *ours, "-p", "hello", "--output-format=stream-json", "--verbose", "--include-hook-events"]
    out = subprocess.run(command, cwd=machine.project, input="", capture_output=True, text=True, check=True).stdout
    lines = [json.loads(line) for line in out.splitlines()]
    started = [line["hook_event"] for line in lines if line.get("subtype") == "hook_started"]
    assert [started.count(event) for event in ("SessionStart", "UserPromptSubmit", "Stop")] == [2, 1, 1]
    (init,) = (line for line in lines if line.get("subtype") == "init")
    assert ([one["name"] for one in init["plugins"]].count("sot-tui"), init.get("plugin_errors")) == (1, None)


def test_plain_claude_session_joins_reads_mail_and_leaves_after_setup(machine, set_up):
    api = set_up("claude")
    (machine.home / ".claude").mkdir(exist_ok=True)
    machine.run("setup", "--yes")
    machine.start()
    api.script.append(ToolCall("Bash", {"command": "sot-tui poll"}))
    session = machine.start_in_tmux("claude --permission-mode default")
    session.wait_for_state("idle", handle="Api-term-box")
    until(lambda: "the plugin does not run" not in machine.run("doctor"))
    machine.send_mail("Api-term-box")
    until(lambda: api.count_in_last_turn(MAIL), session.text)
    session.submit_prompt("/exit")
    until(lambda: not machine.entry("Api-term-box"), session.text)
    machine.run("setup", "--remove", "--yes")
    assert not (machine.home / ".claude/skills").exists(), list((machine.home / ".claude/skills").rglob("*"))
