"""Each answer to the real Codex, given here and in its own dialog. Both must make it do the same, expected thing."""

import itertools
import json
import re
import sys
import time
from pathlib import Path

import pytest

from tests.answers.questions.conftest import read_event_log
from tests.support.polling import until
from tests.system.live.agent_setup import COLOURS, WAITING_QUESTION, add_file_in_codex
from tests.system.live.fake_api import ToolCall, codex_script

pytestmark = [pytest.mark.live, pytest.mark.timeout(1200)]
everywhere = pytest.mark.parametrize("place", ["terminal", "row"])
FEATURES = "features.request_permissions_tool = true\nfeatures.exec_permission_approvals = true\n"
MENU = "Implement this plan?"
PLAN = "# Plan\n1. Rename the tables"


class Codex:
    """One Codex with an MCP server, beside a daemon."""

    def __init__(self, machine, api, place):
        self.machine = machine
        self.api = api
        self.mcp_log = machine.write("mcp.log", "")
        config = machine.home / ".codex/config.toml"
        arguments = [Path(__file__).with_name("mcp_forms.py"), self.mcp_log]
        server = f"[mcp_servers.shop]\ncommand = '{sys.executable}'\nargs = {json.dumps(list(map(str, arguments)))}\n"
        config.write_text(FEATURES + config.read_text() + server)
        machine.start()
        self.terminal = machine.start_row("codex") if place == "row" else machine.start_in_tmux("codex")
        self.terminal.wait_for_state("idle")
        self._serial = itertools.count()

    def turns(self):
        return [request for request in self.api.requests if request.get("tools")]

    def needs(self):
        return [need for need in self.machine.ask("tui.needs")["needs"] if need["kind"] not in {"done", "finished"}]

    def describe(self):
        return f"{self.needs()}\n{read_event_log(self.machine)[-900:]}\n{self.terminal.text()}"

    def prompt(self, text, call=None):
        """Type a prompt. Codex takes an Enter that follows too closely as a part of a paste, so it is repeated."""
        if call:
            self.api.script.append(call)
        before = len(self.turns())

        def is_sent():
            return any(text in json.dumps(turn["input"]) for turn in self.turns()[before:])

        self.terminal.type(text)
        self.terminal.wait_for_text(f"› {text}")
        until(lambda: time.sleep(0.4) or is_sent() or self.terminal.type("\r"), self.terminal.text)
        return before + 1

    def request(self, words=PLAN):
        """Wait until a request from the server, or one with these words, is both listed and on the screen."""
        (need,) = until(
            lambda: [need for need in self.needs() if need["door"] == "server" or words in need["text"]], self.describe
        )
        until(lambda: re.search(r"enter (to|select)", self.terminal.text()), self.terminal.text)
        return need

    def answer(self, need, digit, *, here):
        time.sleep(0.6)  # Codex drops the keys of a dialog's first moment
        if here:
            self.machine.run("answer", need["id"], str(digit))
        else:
            self.terminal.type(str(digit))
        until(lambda: need["id"] not in [other["id"] for other in self.needs()], self.terminal.text)

    def rests(self):
        def is_resting():
            is_busy = re.search(r"esc to interrupt|enter to ", self.terminal.text())
            return not is_busy and (self.terminal.line() or {}).get("state") in {"idle", "done"}

        until(is_resting, self.describe)

    def tool_output(self):
        return json.dumps([item["output"] for item in self.turns()[-1]["input"] if "output" in item][-1])

    def asks_again(self, call):
        turns = self.prompt(f"again {next(self._serial)}", call)
        until(lambda: self.machine.answerable_requests() or len(self.turns()) > turns, self.describe)
        asked = self.machine.answerable_requests()
        if asked:
            self.machine.run("answer", asked[0]["id"], "0")
            until(lambda: len(self.turns()) > turns, self.terminal.text)
        self.rests()
        return bool(asked)

    def check(self, make_call, observe, expected, *, refused, repeats=True):
        """Give each digit of the dialog in both ways, and our further answers and 0 here.

        `make_call` and `observe` take a number that is new for each attempt. `expected` has the dialog's outcomes.
        """
        attempts = [(digit, here, outcome) for digit, outcome in enumerate(expected, 1) for here in (True, False)]
        attempts.append((0, True, refused))
        numbers = itertools.count()
        for digit, here, outcome in attempts:
            number = next(numbers)
            turns = self.prompt(f"case {next(self._serial)}", make_call(number))
            need = self.request()
            assert len(re.findall(r"(?m)^[ ›]+\d\. ", self.terminal.text())) == len(expected), self.terminal.text()
            assert all(answer["effect"] == "deny" for answer in need["answers"][len(expected) :]), need
            if digit == 0 and need["answers"][len(expected) :] and here != "extra":
                attempts.append((len(expected) + 1, "extra", refused))
            self.answer(need, digit, here=here)
            self.rests()
            seen = observe(number) if len(self.turns()) > turns else "stopped" + observe(number).replace("nothing", "")
            if repeats and seen == "ran" and not self.asks_again(make_call(number)):
                seen = "remembered"
            assert seen == outcome, (digit, here, self.terminal.text())
            if digit:
                assert (need["answers"][digit - 1]["effect"] == "lasting") == (seen == "remembered") or not repeats


@pytest.fixture
def codex(machine, set_up, place):
    return Codex(machine, set_up("codex"), place)


def command(line, **rights):
    rights = rights or {"sandbox_permissions": "require_escalated", "justification": "for a test"}
    return ToolCall("exec_command", {"cmd": line, **rights})


def made(folder, name):
    return lambda number: "ran" if (folder / f"{name}{number}").exists() else "nothing"


@everywhere
def test_commands_and_edits_do_what_the_same_digit_does_in_codex(machine, codex):
    project = machine.project
    three = ["ran", "remembered", "stopped"]
    two = ["ran", "stopped"]
    codex.check(lambda number: command(f"touch a{number}"), made(project, "a"), three, refused="nothing")
    codex.check(lambda number: command(f"cat > b{number} <<E\nhi\nE"), made(project, "b"), two, refused="nothing")
    codex.check(
        lambda number: add_file_in_codex(f".git/c{number}", "new"),
        made(project / ".git", "c"),
        three,
        refused="nothing",
    )

    (project / ".git/kept").write_text("precious\n")
    codex.prompt("overwrite", add_file_in_codex(".git/kept", "new"))
    need = codex.request()
    assert need["text"].endswith("-precious\n+new")
    codex.answer(need, 0, here=True)
    codex.rests()
    assert (project / ".git/kept").read_text() == "precious\n"


@everywhere
def test_each_request_of_one_script_gets_its_own_answer(machine, codex):
    commands = json.dumps([command(f"touch {name}").arguments for name in ("allowed", "refused")])
    both_at_once = f"await Promise.allSettled({commands}.map(command => tools.exec_command(command)));"
    codex.prompt("all three", codex_script(both_at_once, add_file_in_codex(".git/edited", "new")))
    for subject, digit in {"touch refused": 0, "touch allowed": 1, "edited": 1}.items():
        machine.run("answer", codex.terminal.wait_for_request(subject)["id"], str(digit))
    codex.rests()
    assert [(machine.project / name).exists() for name in ("allowed", "refused", ".git/edited")] == [True, False, True]


def heard(codex, pattern):
    return lambda _: " ".join(re.findall(pattern, codex.tool_output()))


@everywhere
@pytest.mark.waiting_questions
def test_waiting_question_does_what_the_same_digit_does_in_codex(codex):
    question = ToolCall(WAITING_QUESTION, {"questions": [{"id": "colour", **COLOURS}]})
    labels = ["Red", "Blue", "None of the above"]
    answer = heard(codex, "|".join([*labels, "declined"]))
    codex.check(lambda _: question, answer, labels, refused="declined", repeats=False)


@everywhere
def test_request_for_rights_does_what_the_same_digit_does_in_codex(machine, codex):
    def rights(number):
        wanted = {"file_system": {"write": [str(machine.home / f"granted{number}")]}}
        return ToolCall("permissions/request_permissions", {"permissions": wanted})

    grants = ["granted turn", "granted turn strict", "granted session", "turn"]
    codex.check(rights, heard(codex, "granted|turn|session|strict"), grants, refused="turn", repeats=False)


@everywhere
def test_mcp_requests_do_what_the_same_digit_does_in_codex(codex):
    def ordered(number):
        return "ran" if f"order{number} ran" in codex.mcp_log.read_text() else "nothing"

    def last_reply(_):
        return codex.mcp_log.read_text().split()[-1]

    outcomes = ["ran", "remembered", "remembered", "nothing"]
    codex.check(lambda number: ToolCall(f"mcp__shop/order{number}", {}), ordered, outcomes, refused="nothing")
    assert (codex.machine.home / ".codex/config.toml").read_text().count("tools.order") == 2
    replies = ["accept", "decline", "cancel"]
    codex.check(lambda _: ToolCall("mcp__shop/confirm", {}), last_reply, replies, refused="decline", repeats=False)

    codex.prompt("a form", ToolCall("mcp__shop/survey", {}))
    need = codex.request("fields: note, size")
    assert (need["title"], need["answers"], need["words"], len(codex.needs())) == ("Please survey", [], None, 1)
    assert need["where"]
    codex.terminal.type("\x1b")
    codex.rests()
    assert (last_reply(0), codex.needs()) == ("cancel", [])


@everywhere
def test_subagents_request_is_on_its_parents_line(machine, codex, place):
    for number, (digit, here) in enumerate([(3, True), (3, False), (1, True), (1, False)]):
        codex.api.calls[f"help {number}"] = command(f"touch s{number}")
        codex.api.calls[f"delegate {number}"] = ToolCall(
            "collaboration/spawn_agent", {"task_name": f"helper{number}", "message": f"help {number}"}
        )
        codex.prompt(f"delegate {number}")
        need = codex.request()
        assert need["subagent"]
        assert (need["title"], len(codex.needs())) == (f"approve: touch s{number}", 1)
        assert need["session"] == codex.terminal.wait_for_state("blocked", f"touch s{number}")["session"]["session_id"]
        codex.answer(need, digit, here=here)
        if here and place == "terminal":  # Codex leaves the dialog open, and ignores a second, opposite answer
            codex.terminal.type("1" if digit == 3 else "3")
        codex.rests()
        if digit == 1:
            until((machine.project / f"s{number}").exists, codex.describe)
    until(lambda: sorted(path.name for path in machine.project.glob("s?")) == ["s2", "s3"])


def propose(codex):
    if "Plan mode (" not in codex.terminal.text():
        codex.rests()  # /plan is refused during a turn
        codex.terminal.type("/plan")
        until(lambda: time.sleep(0.4) or "Plan mode (" in codex.terminal.text() or codex.terminal.type("\r"))
    codex.api.reply = f"<proposed_plan>\n{PLAN}\n</proposed_plan>"
    turns = codex.prompt("plan it")
    need = codex.request()
    codex.api.reply = "Done."
    assert (need["kind"], need["text"], len(codex.needs())) == ("plan", f"{MENU}\n{PLAN}", 1)
    return need, turns


@everywhere
def test_plan_is_a_need_until_it_is_settled(codex, place):
    attempts = [(3, True), (3, False), (0, True), (1, True), (1, False), (2, True), (2, False)]
    for digit, here in [attempt for attempt in attempts if place == "row" or not attempt[1]]:
        need, turns = propose(codex)
        assert [answer["effect"] for answer in need["answers"]] == (["mode", "mode", "deny"] if place == "row" else [])
        assert need["where"]
        codex.answer(need, digit, here=here)
        until(lambda: MENU not in codex.terminal.text(), codex.terminal.text)
        if digit in {0, 3}:
            codex.terminal.wait_for_text("Plan mode (")
            assert len(codex.turns()) == turns
        else:
            until(lambda turns=turns: len(codex.turns()) > turns, codex.terminal.text)
            conversation = json.dumps(codex.turns()[-1]["input"])
            assert re.search("Implement the plan|implement it", conversation)
            assert ("plan it" in conversation) == (digit == 1)
            codex.terminal.wait_for_text("Done.")
            until(lambda: "Plan mode (" not in codex.terminal.text(), codex.terminal.text)


@pytest.mark.parametrize("place", ["terminal"])
def test_conversation_in_two_terminals_has_one_need_and_a_late_answer_is_too_late(machine, codex):
    codex.prompt("first", command("touch first"))
    need = codex.request()
    second = machine.start_in_tmux(f"codex resume {need['session']}")
    second.wait_for_text("1. Yes")
    assert [other["id"] for other in codex.needs()] == [need["id"]]
    until(lambda: codex.needs()[0]["where"].count("tmux"), codex.needs)
    time.sleep(0.6)
    second.type("3")
    codex.rests()
    late = machine.run_engine_command("answer_need", id=need["id"], numbers=[1])
    assert (late["good"], "too late" in late["sentence"].lower()) == (False, True), late
    codex.prompt("second", command("touch second"))
    second.wait_for_text("touch second")
    codex.answer(codex.request(), 1, here=True)
    codex.rests()
    until(lambda: "1. Yes" not in second.text(), second.text)
    assert [(machine.project / name).exists() for name in ("first", "second")] == [False, True]
