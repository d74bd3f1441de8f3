"""Real Claude Code: the hooks around a tool call do the same with the plugin as without it."""

import json
import os
import signal

import pytest

from sot_tui.base import processes
from sot_tui.comm.notice_claims import NOTICE
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until
from tests.system.live.fake_api import ToolCall

pytestmark = [pytest.mark.live, pytest.mark.timeout(300)]
REFUSAL = "A subagent uses no mail"
DELEGATE = ToolCall("Agent", {"description": "Help", "prompt": "peek at the mail", "run_in_background": False})


def bash(command):
    return ToolCall("Bash", {"command": command})


class LoggedSession:
    """A Claude Code whose `sot-tui` hook processes are counted in its debug log."""

    def __init__(self, machine, api, place):
        self.machine = machine
        self.api = api
        self.log = machine.folder / "debug.log"
        arguments = ["--permission-mode", "default", "--debug-file", str(self.log)]
        machine.write("../config/sot/agents/claude.toml", f"start = {json.dumps(arguments)}")
        api.calls["peek at the mail"] = bash("sot-tui poll")
        machine.start()
        command = f"sot-tui join; claude {' '.join(arguments)}"
        self.terminal = machine.start_row("claude") if place == "row" else machine.start_in_tmux(command)
        self.terminal.wait_for_state("idle")
        until(lambda: self.log.exists() and "hook watch] finished" in self.log.read_text(), self.terminal.text)

    def count_runs(self, command):
        return self.log.read_text().count(f"{command}] finished")

    def find_servers(self):
        return [
            pid
            for pid in self.machine.pids()
            if processes.read_arguments_or_process_name(pid)[-2:] == ["hook", "serve"]
        ]

    def wait_for_result(self, words):
        until(lambda: any(words in json.dumps(body.get("messages")) for body in self.api.requests), self.terminal.text)


def add_settings(machine, **settings):
    path = machine.home / ".claude/settings.json"
    current = json.loads(path.read_text())
    for key, tables in settings.items():
        for name, entries in tables.items():
            current.setdefault(key, {}).setdefault(name, []).extend(entries)
    path.write_text(json.dumps(current))


@pytest.mark.parametrize("installed", ["nothing", "hooks and plugin", "hooks and a broken plugin"])
def test_tool_hooks_guard_announce_and_close_dialogs_with_or_without_the_plugin(machine, set_up, installed):
    api = set_up("claude", hooks=installed != "nothing")
    add_settings(machine, hooks={"PostToolUse": [{"hooks": [{"type": "command", "command": "echo mine"}]}]})
    if installed != "nothing":
        machine.run("setup", "--yes")
    if is_broken := "broken" in installed:
        machine.write(".claude/skills/sot-tui/hooks/tool_hooks.ts", "this is no module")
    session = LoggedSession(machine, api, "row" if installed == "nothing" else "terminal")
    handle = until(lambda: session.terminal.line()["handle"])

    api.script = [bash("touch one"), bash("sh wait"), DELEGATE]
    session.terminal.submit_prompt("go on")
    session.terminal.wait_for_request("touch one")
    until(lambda: machine.entry(handle).get("dialog"))
    session.terminal.answer_request("touch one", "Yes")
    until(lambda: not machine.entry(handle).get("dialog"), session.terminal.text)
    until(lambda: len(api.script) == 1)
    machine.send_mail(handle)
    (machine.project / "go").touch()
    session.wait_for_result(NOTICE)
    session.wait_for_result(REFUSAL)

    until(lambda: session.count_runs("echo mine") >= 2)
    assert bool(session.count_runs("hook after-tool")) == bool(session.count_runs("hook subagent")) == is_broken
    assert len(session.find_servers()) == (not is_broken)


def test_guard_still_refuses_if_the_server_is_killed_or_a_queued_command_forks(machine, set_up):
    api = set_up("claude")
    machine.write(".claude/skills/peek/SKILL.md", "---\ndescription: Peek\ncontext: fork\n---\npeek at the mail")
    session = LoggedSession(machine, api, "row")
    api.script = [bash("true")]
    machine.run("prompt", "@Api-box", "go on")
    (server,) = until(session.find_servers, session.terminal.text)
    session.terminal.wait_for_state("done")
    os.kill(server, signal.SIGKILL)
    machine.run("prompt", "@Api-box", "/peek")
    session.wait_for_result(REFUSAL)


def test_subagent_cannot_read_mail_with_a_monitor(machine, set_up):
    api = set_up("claude")
    session = LoggedSession(machine, api, "row")
    watch = {"command": "sot-tui poll", "description": "Watch the mail", "timeout_ms": 60_000}
    api.script = [DELEGATE, ToolCall("Monitor", watch)]
    session.terminal.submit_prompt("go on")
    session.wait_for_result(REFUSAL)


def test_failing_guard_program_refuses_a_subagent_only_mail(machine, set_up):
    link = machine.home / ".local/bin/sot-tui"
    link.parent.mkdir(parents=True)
    link.symlink_to(COMMAND)
    api = set_up("claude")
    session = LoggedSession(machine, api, "row")
    link.unlink()
    machine.write(".local/bin/sot-tui", "#!/bin/sh\nexit 1\n").chmod(0o755)
    # The sub-agent may run in the background, so its parent must not take its steps.
    steps = iter([bash("echo still allowed"), bash("sot-tui poll")])
    parents_steps = iter([DELEGATE])
    api.choose_call = lambda turns: next(steps if "peek at the mail" in json.dumps(turns[0]) else parents_steps, None)
    session.terminal.submit_prompt("go on")
    session.wait_for_result("could not check this command")
    session.wait_for_result('"content": "still allowed"')


def test_claude_code_still_asks_before_a_poll_if_the_user_has_an_ask_rule(machine, set_up):
    api = set_up("claude")
    add_settings(machine, permissions={"ask": ["Bash(*poll*)"]})
    session = LoggedSession(machine, api, "row")
    api.script = [bash("sot-tui poll")]
    session.terminal.submit_prompt("go on")
    session.terminal.wait_for_request("tui poll")
