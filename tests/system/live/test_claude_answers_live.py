"""Claude Code's requests: a digit does the same here as in its own dialog, and each request is one need.

The places are one of our terminals, a pane of tmux, and a terminal whose screen cannot be read.
"""

import json
import re
import subprocess
import sys
import time
from itertools import count
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until
from tests.system.live.agent_setup import COLOURS
from tests.system.live.fake_api import ToolCall

pytestmark = [pytest.mark.live, pytest.mark.timeout(1200)]  # one process answers some thirty requests

MANUAL = "manual mode"
EDITS = "accept edits"
AUTO = "auto mode"
PLAN = "plan mode"
SHIFT_TAB = "\x1b[Z"
ESCAPE = "\x1b"
_numbers = count()


class Result(NamedTuple):
    """What the agent did after an answer."""

    ran: bool
    went_on: bool = True
    mode: str = MANUAL
    rules: tuple[str, ...] = ()
    """The rules that were saved in the project, with N for the number of the case."""


ONCE = Result(ran=True)
STOPPED = Result(ran=False, went_on=False)


class Claude:
    """One Claude Code process, driven through many requests."""

    def __init__(self, machine, api, terminal):
        self.machine = machine
        self.api = api
        self.terminal = terminal
        self.wait_until_idle()

    def mode(self):
        return until(lambda: re.search(r"[⏸⏵►] (.+?) on\b", self.terminal.text()), self.terminal.text)[1]

    def switch_to(self, wanted):
        while (mode := self.mode()) != wanted:
            self.terminal.type(SHIFT_TAB)
            until(lambda mode=mode: self.mode() != mode, self.terminal.text)

    def wait_until_idle(self):
        until(lambda: re.search(r"mode on|edits on", text := self.terminal.text()) and "to interrupt" not in text)

    def start(self, call):
        prompt = f"case {next(_numbers)}."
        self.api.calls[prompt] = call
        self.terminal.submit_prompt(prompt)
        until(
            lambda: any(prompt in json.dumps(turn["messages"][-3:]) for turn in self.turns()[-4:]), self.terminal.text
        )

    def run(self, call):
        """Make a call that needs no permission."""
        results = self.results()
        self.start(call)
        until(lambda: self.results() > results, self.terminal.text)
        self.wait_until_idle()

    def turns(self):
        return [turn for turn in self.api.requests if turn.get("tools")]

    def results(self):
        return self.api.count_in_last_turn('"tool_result"')

    def needs(self):
        listed = self.machine.ask("tui.needs")["needs"]
        return [need for need in listed if need["kind"] in {"permission", "question", "plan", "blocked", "mcp"}]

    def press(self, keys):
        self.terminal.wait_for_text("sc to cancel")
        time.sleep(0.7)  # it drops the keys of a dialog's first moment
        self.terminal.type(keys)

    def answer(self, need, *words):
        return subprocess.run([COMMAND, "answer", need["id"], *words], capture_output=True, text=True, check=False)

    def saved_rules(self):
        path = self.machine.project / ".claude/settings.local.json"
        return json.loads(path.read_text()).get("permissions", {}).get("allow", []) if path.exists() else []

    def try_digit(self, case, digit, *, in_dialog):
        """Answer a new request of a case. Return the request and what came of it."""
        number = next(_numbers) % 100
        call, has_run = case(self, number)
        rules = self.saved_rules()
        self.start(call)
        need = self.terminal.wait_for_request()
        turns = len(self.turns())
        if in_dialog:
            self.terminal.wait_for_text("sc to cancel")
            opens_field = f"{digit}. Tell Claude what" in self.terminal.text()
            self.press(str(digit))
            if opens_field:
                self.terminal.wait_for_text(f"❯ {digit}.")
                self.press("\r")
        else:
            assert self.answer(need, str(digit)).returncode == 0
        until(lambda: not self.needs(), self.terminal.text)
        self.wait_until_idle()
        assert "too late" in self.answer(need, "1").stderr
        saved = tuple(rule.replace(str(number), "N") for rule in self.saved_rules() if rule not in rules)
        mode = self.mode()
        went_on = len(self.turns()) > turns
        self.switch_to(MANUAL)
        return need, Result(has_run(), went_on, mode, saved)

    def compare(self, case, *expected):
        """Check that exactly these answers are offered, and that each digit has that result in both places."""
        for digit, result in enumerate(expected, 1):
            need, here = self.try_digit(case, digit, in_dialog=False)
            _, there = self.try_digit(case, digit, in_dialog=True)
            assert (here, there, len(need["answers"])) == (result, result, len(expected)), (case, digit, need)
            effect = "deny" if not result.ran else "mode" if result.mode != MANUAL else "lasting" * bool(result.rules)
            assert effect in {"", need["answers"][digit - 1]["effect"]}
        return need


@pytest.fixture
def start_claude(machine, set_up, monkeypatch):
    api = set_up("claude", hooks=True)

    def update(name, change):
        machine.write(name, change(json.loads((machine.home / name).read_text())))

    def start(place, *words, auto_mode=True, **variables):
        server = {"command": sys.executable, "args": [str(Path(__file__).with_name("mcp_shop.py"))]}
        update(".claude.json", lambda old: old | {"mcpServers": {"shop": server}, "hasSeenAutoDefaultNudge": True})
        permissions = {"defaultMode": "default", "ask": ["Bash(truncate:*)"]}
        permissions |= {} if auto_mode else {"disableAutoMode": "disable"}
        update(".claude/settings.json", lambda old: old | {"permissions": permissions, "env": variables})
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        machine.start()
        hide_tmux = "env -u TMUX -u TMUX_PANE " if place == "unseen" else ""
        terminal = (
            machine.start_row("claude")
            if place == "row"
            else machine.start_in_tmux(f"{hide_tmux}claude {' '.join(words)}")
        )
        return Claude(machine, api, terminal)

    return start


# Each case prepares a call, and returns it with a function that tells whether it has run.


def program(claude, number, arguments="build"):
    path = claude.machine.project / f"tool{number}"
    path.write_text('#!/bin/sh\ntouch "$0.ran"\n')
    path.chmod(0o755)
    return ToolCall("Bash", {"command": f"./{path.name} {arguments}"}), path.with_suffix(".ran").exists


def two_programs(claude, number):
    call, has_run = program(claude, number)
    return ToolCall("Bash", {"command": f"{call.arguments['command']} && other{number} go"}), has_run


def program_with_quotes(claude, number):
    return program(claude, number, '-c "print(1)"')


def always_asked(claude, number):
    return ToolCall("Bash", {"command": f"truncate -s 1 cut{number}"}), (claude.machine.project / f"cut{number}").exists


def command_outside(claude, number):
    made = claude.machine.write(f"outside{number}/file", "").with_name("made")
    return ToolCall("Bash", {"command": f"touch {made}"}), made.exists


def read_outside(claude, number):
    path = claude.machine.write(f"outside{number}/file", f"secret {number}.")
    return ToolCall("Read", {"file_path": str(path)}), lambda: bool(claude.api.count_in_last_turn(f"secret {number}."))


def known_file(claude, name, text="keep\nprice\ntax\n"):
    path = claude.machine.project / name
    path.write_text(text)
    claude.run(ToolCall("Read", {"file_path": str(path)}))
    return path


def edit(claude, number):
    path = known_file(claude, f"edit{number}")
    call = ToolCall("Edit", {"file_path": str(path), "old_string": "price", "new_string": ""})
    return call, lambda: path.read_text() == "keep\ntax\n"


def overwrite(claude, number):
    path = known_file(claude, f"write{number}")
    return ToolCall("Write", {"file_path": str(path), "content": "keep\n"}), lambda: path.read_text() == "keep\n"


def mcp_tool(claude, number):
    return ToolCall(f"mcp__shop__make{number}", {}), (claude.machine.project / f"make{number}").exists


def plan(claude, number):
    claude.run(ToolCall("EnterPlanMode", {}))
    path = re.findall(r"\.claude/plans/[\w-]+\.md", json.dumps(claude.turns()[-1]))[-1]
    claude.machine.write(path, f"Plan {number}\n# Tax\n\n- add")  # it does not ask about the same plan twice
    approvals = claude.api.count_in_last_turn("approved your plan")
    return ToolCall("ExitPlanMode", {}), lambda: claude.api.count_in_last_turn("approved your plan") > approvals


everywhere = pytest.mark.parametrize("place", ["row", "tmux", "unseen"])


@everywhere
def test_command_digits_do_what_they_do_in_the_dialog(start_claude, place):
    is_seen = place != "unseen"
    claude = start_claude(place, auto_mode=is_seen)
    auto = [Result(ran=True, mode=AUTO)] * is_seen
    claude.compare(program, ONCE, Result(ran=True, rules=("Bash(./toolN build *)",)), *auto, STOPPED)
    rules = ("Bash(./toolN build *)", "Bash(otherN go *)")
    claude.compare(two_programs, ONCE, Result(ran=True, rules=rules), *auto, STOPPED)
    claude.compare(always_asked, ONCE, STOPPED)
    assert claude.try_digit(program, 0, in_dialog=False)[1] == STOPPED
    for in_dialog in (False, True):
        for case in (command_outside, read_outside):
            need, result = claude.try_digit(case, 2, in_dialog=in_dialog)
            assert (result, need["answers"][1]["effect"]) == (ONCE, "lasting")
            claude.run(ToolCall("Read", {"file_path": re.search(r"/\S+/outside\d+", need["text"])[0] + "/file"}))
    if is_seen:
        here, there = (claude.try_digit(program_with_quotes, 2, in_dialog=where)[1] for where in (False, True))
        assert here == there != ONCE


@everywhere
def test_edit_plan_and_tool_digits_do_what_they_do_in_the_dialog(start_claude, place):
    claude = start_claude(place, auto_mode=place != "unseen")
    accepts = Result(ran=True, mode=EDITS)
    assert claude.compare(edit, ONCE, accepts, STOPPED)["text"].endswith("\n keep\n-price\n tax")
    assert claude.compare(overwrite, ONCE, accepts, STOPPED)["text"].endswith("\n keep\n-price\n-tax")
    claude.compare(mcp_tool, ONCE, Result(ran=True, rules=("mcp__shop__makeN",)), STOPPED)
    first = accepts if place == "unseen" else Result(ran=True, mode=AUTO)
    assert claude.compare(plan, first, ONCE, STOPPED._replace(mode=PLAN))["text"].endswith("\n# Tax\n\n- add")


def test_no_digit_that_is_no_in_an_unseen_dialog_is_yes_here(start_claude):
    claude = start_claude("unseen", auto_mode=True)
    claude.start(program(claude, 0)[0])
    need = claude.terminal.wait_for_request()
    claude.terminal.wait_for_text("4. No")
    assert [answer["effect"] for answer in need["answers"]] == ["allow", "lasting", "deny"]
    assert claude.answer(need, "4").returncode == 1


def test_overwrite_is_not_approved_after_its_file_has_changed(start_claude, machine):
    claude = start_claude("tmux")
    call, has_run = overwrite(claude, 0)
    claude.start(call)
    need = claude.terminal.wait_for_request("-tax")
    (machine.project / "write0").write_text("keep\nnew work\n")
    refused = claude.answer(need, "1")
    assert (refused.returncode, "has changed" in refused.stderr, has_run()) == (1, True, False)
    assert claude.terminal.wait_for_request("-new work")["id"] in refused.stderr


@pytest.mark.parametrize("place", ["row", "tmux"])
def test_questions_and_mcp_forms(start_claude, place):
    claude = start_claude(place)
    for several, digits, answer in ((False, "2", "Blue"), (True, "12", "Red, Blue")):
        call = ToolCall("AskUserQuestion", {"questions": [{**COLOURS, "multiSelect": several}]})
        heard = f'=\\"{answer}\\"'
        claude.start(call)
        assert claude.answer(claude.terminal.wait_for_request(), ",".join(digits)).returncode == 0
        until(lambda heard=heard: claude.api.count_in_last_turn(heard) == 1, claude.terminal.text)
        claude.wait_until_idle()
        claude.start(call)
        for key in (*digits, *("\x1b[B", "\x1b[B", "\x1b[B", "\r") * several):
            claude.press(key)
        until(lambda heard=heard: claude.api.count_in_last_turn(heard) == 2, claude.terminal.text)
        claude.wait_until_idle()
    claude.start(call)
    need = claude.terminal.wait_for_request()
    turns = len(claude.turns())
    assert claude.answer(need, "0").returncode == 0
    claude.wait_until_idle()
    assert len(claude.turns()) == turns

    claude.start(ToolCall("mcp__shop__form", {}))
    claude.terminal.answer_request("form", "Yes")
    until(lambda: any("fields: host" in need["text"] for need in claude.needs()), claude.needs)
    (need,) = claude.needs()
    assert (need["title"], need["answers"], bool(need["where"])) == ("Which database?", [], True)
    assert "in its terminal" in claude.answer(need, "1").stderr
    claude.press(ESCAPE)
    until(lambda: claude.api.count_in_last_turn("form: cancel") and not claude.needs(), claude.needs)


def delegate(claude, **more):
    """Return a call that starts a sub-agent, the command that it asks for, and whether that has run."""
    number = next(_numbers)
    call, has_run = program(claude, number)
    claude.api.calls[f"job {number}."] = call
    task = {"description": "Help", "prompt": f"job {number}.", "subagent_type": "general-purpose"}
    return ToolCall("Agent", task | more), call.arguments["command"], has_run


@pytest.mark.parametrize("place", ["row", "tmux"])
def test_foreground_subagent_digits_do_what_they_do_in_the_dialog(start_claude, place):
    claude = start_claude(place, auto_mode=False, CLAUDE_CODE_DISABLE_BACKGROUND_TASKS="1")

    def subagent(claude, _number):
        call, _, has_run = delegate(claude)
        return call, has_run

    for digit, result in ((1, ONCE), (3, Result(ran=False, went_on=True))):
        for in_dialog in (False, True):
            need, seen = claude.try_digit(subagent, digit, in_dialog=in_dialog)
            assert (seen, need["subagent"]) == (result, "general-purpose")


@pytest.mark.parametrize("place", ["row", "tmux"])
def test_background_subagents_and_teammates_are_one_need_each_until_settled(start_claude, machine, place):
    claude = start_claude(place, auto_mode=False, CLAUDE_CODE_EXPERIMENTAL_AGENT_TEAMS="1")
    machine.write(".claude/settings.json", json.loads((machine.home / ".claude/settings.json").read_text())
                  | {"teammateMode": "in-process"})  # fmt: skip

    def listed(*commands):
        def fits():
            needs = claude.needs()
            are_named = all(sum(command in need["text"] for need in needs) == 1 for command in commands)
            return len(needs) == len(commands) and are_named and all(need["subagent"] for need in needs) and needs

        return until(fits, lambda: f"{commands}\n{claude.needs()}\n{claude.terminal.text()}")

    jobs = [delegate(claude), delegate(claude)]
    claude.start(jobs[0][0]._replace(parallel_call=jobs[1][0]))
    claude.terminal.wait_for_text("from the general-purpose agent")
    listed(jobs[0][1], jobs[1][1])
    (_, _, first_has_run), (_, second, second_has_run) = sorted(
        jobs, key=lambda job: job[1] not in claude.terminal.text()
    )
    claude.press("3")
    claude.terminal.wait_for_text(second)
    until(lambda: listed(second)[0]["door"] != "hook", claude.needs)  # its hook ends as its dialog opens
    (need,) = listed(second)
    if need["answers"]:
        assert claude.answer(need, "1").returncode == 0
    else:
        assert (place, bool(need["where"])) == ("tmux", True)
        claude.press("1")
    until(lambda: second_has_run() and not claude.needs(), claude.needs)
    assert not first_has_run()

    for is_away, name in ((False, "ann"), (True, "bob")):
        machine.run("away", *(() if is_away else ("off",)))
        claude.wait_until_idle()
        call, command, has_run = delegate(claude, name=name, team_name="shop")
        claude.start(call)
        (need,) = listed(command)
        assert need["subagent"] == name
        if is_away:
            assert claude.answer(need, "1").returncode == 0
        else:
            claude.press("1")
        until(lambda has_run=has_run: has_run() and not claude.needs(), claude.needs)


@pytest.mark.parametrize("place", ["row", "tmux"])
def test_one_conversation_in_two_terminals_has_a_request_on_each_line(start_claude, machine, place):
    first = start_claude(place)
    known_file(first, "seen")
    second = start_claude("tmux", "--continue")
    jobs = [program(first, 1), program(second, 2)]
    first.start(jobs[0][0])
    first.terminal.wait_for_request("tool1")
    second.start(jobs[1][0])
    need = second.terminal.wait_for_request("tool2")
    needs = first.needs()
    assert (len(needs), len({need["session"] for need in needs}), len({need["where"] for need in needs})) == (2, 1, 2)
    assert second.answer(need, "1").returncode == 0
    until(jobs[1][1])
    second.wait_until_idle()
    until(lambda: ["tool1" in need["text"] for need in first.needs()] == [True], first.needs)
    assert not jobs[0][1]()
    second.start(jobs[0][0])  # the same command: its end in one terminal settles nothing in the other
    until(lambda: len(machine.answerable_requests()) == 2)
    second.press("1")
    until(jobs[0][1])
    second.wait_until_idle()
    until(lambda: len(first.needs()) == 1)
    assert first.answer(first.needs()[0], "0").returncode == 0
