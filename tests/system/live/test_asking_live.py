"""Real agents answered by a button, in the list and in words; and real agents that ask and are asked."""

import time

import pytest

from sot_tui.engine.notify import pushing
from sot_tui.notify import unhooked_needs
from tests.answers.questions.conftest import claude, phone, server, start_daemon
from tests.answers.questions.ntfy_server import button_labels
from tests.answers.questions.question_sessions import QuestionSession
from tests.support.polling import until
from tests.system.live.agent_setup import COLOURS, WAITING_QUESTION, call_tool
from tests.system.live.fake_api import ToolCall
from tests.system.live.test_answers_live import both, command, everywhere

__all__ = ["claude", "phone", "server"]
pytestmark = [pytest.mark.live, pytest.mark.timeout(600)]


def restart(machine):
    machine.stop()
    start_daemon(machine)


def pushed_once(phone, needs, stops):
    """A hook that fires while the daemon is stopped pushes by itself, without buttons."""
    urgent = [push for push in phone.pushes() if push["priority"] == 5]
    assert sum(bool(button_labels(push)) for push in urgent) == needs, urgent
    assert len(urgent) <= needs + stops, urgent


def dismiss(one):
    time.sleep(0.6)  # agents drop the keys of a dialog's first moment
    one.type("\x1b")
    one.wait_for_state("idle")


def permissions(machine, phone, one, agent):
    """Go through gone, changed, risky and tapped twice."""

    def pushed(line):
        one.api.calls[f"do {line[-5:]}"] = command(agent, line)
        one.submit_prompt(f"do {line[-5:]}")
        return phone.wait_for_push(line)

    gone = pushed("touch aaaaa")
    dismiss(one)
    phone.wait_for_removal(gone)
    phone.tap(gone, "Allow")
    phone.wait_for_push("is gone")
    changed = pushed("touch bbbbb")
    dismiss(one)
    push = pushed("touch ccccc")
    phone.tap(changed, "Allow")
    phone.wait_for_push("is gone", 2)
    assert not list(machine.project.glob("[abc]*"))
    phone.tap(push, "Allow")
    push = phone.wait_for_push("Really allow")
    phone.tap(push, "Confirm")
    phone.tap(push, "No")
    phone.wait_for_push("already used")
    until((machine.project / "ccccc").exists)
    until(lambda: one.line()["state"] in {"done", "idle"})
    assert [path.name for path in machine.project.glob("[abc]*")] == ["ccccc"]
    risky = pushed("rm ccccc; touch ddddd")
    assert "risky (delete)" in risky["message"]
    assert all(label.lstrip("1234. ").startswith("No") for label in button_labels(risky))
    dismiss(one)
    phone.tap(pushed("touch eeeee"), "Allow")
    last = phone.wait_for_push("Really allow", 2)
    machine.stop()
    phone.tap(last, "Confirm")
    machine.start()


@both
@everywhere
def test_tap_answers_only_the_permission_request_on_the_push(machine, phone, session, agent, place):
    one = session(agent, place)
    permissions(machine, phone, one, agent)
    until((machine.project / "eeeee").exists, phone.pushes)
    pushed_once(phone, needs=7, stops=1)


@both
def test_tap_is_typed_if_the_permission_has_no_answer_hook(machine, phone, set_up, agent):
    api = set_up(agent)
    words = '"--permission-mode", "default"' if agent == "claude" else '"--no-daemon"'
    machine.write(f"../config/sot/agents/{agent}.toml", f"start = [{words}]")
    one = machine.start_row(agent)
    one.api = api
    one.wait_for_state("idle")
    permissions(machine, phone, one, agent)
    until((machine.project / "eeeee").exists, phone.pushes)


@both
@pytest.mark.waiting_questions
def test_dialog_question_is_answered_once_even_if_gone_changed_repeated_or_restarted(
    machine, phone, session, open_dashboard, agent
):
    def pushed(word):
        asked = {**COLOURS, "question": f"Colour of {word}?"} | (
            {"multiSelect": False} if agent == "claude" else {"id": "a"}
        )
        tool = "AskUserQuestion" if agent == "claude" else WAITING_QUESTION
        one.api.calls[f"paint {word}"] = ToolCall(tool, {"questions": [asked]})
        one.submit_prompt(f"paint {word}")
        return one.wait_for_request(word)["id"], phone.wait_for_push(f"Colour of {word}?")

    def is_refused(name):
        return not any(
            machine.run_engine_command("answer_need", id=name, **it)["good"] for it in ({"numbers": [1]}, {"text": "x"})
        )

    one = session(agent)
    machine.run("away")
    old, old_push = pushed("nothing")
    dismiss(one)
    assert is_refused(old)
    for count, (way, meant) in enumerate({"key": "Red", "reply": "mauve", "button": "Blue"}.items(), 1):
        name, push = pushed(way)
        phone.tap(old_push, "Red")
        phone.wait_for_push("Too late", count)
        assert is_refused(old)
        restart(machine)
        one.wait_for_request(way)
        give(machine, phone, open_dashboard, way, push)
        one.wait_for_state("done")
        assert one.api.count_in_last_turn(f'=\\"{meant}' if agent == "claude" else f'[\\"{meant}'), one.text()
        assert is_refused(name)
        old = name
        old_push = push
    pushed_once(phone, needs=4, stops=3)


def give(machine, phone, open_dashboard, way, push):
    if way == "button":
        phone.tap(push, "Blue")
        phone.tap(push, "Red")
        return
    terminal = open_dashboard(120, 40)
    terminal.wait_for_text("1 asks")
    terminal.press("Space")
    terminal.answer("own words", "1" if way == "key" else "r")
    if way == "reply":
        terminal.wait_for_text("own words:")
        terminal.type("mauve")
        terminal.press("Enter")
    terminal.until(lambda: not terminal.has_text("own words"), "the answer")
    terminal.press("q")
    until(lambda: not machine.ask("tui.person")["window"], terminal.text)


@both
def test_each_answer_wakes_an_agent_that_asked_and_ended_its_turn(machine, phone, session, open_dashboard, agent):
    one = session(agent, "row")
    one.api.calls["[sot-comm]"] = call_tool(agent, "poll")
    for way, meant in {"key": "“Red”", "reply": "mauve", "button": "“Blue”"}.items():
        question = f"Colour of {way}?"
        one.api.calls[f"paint {way}"] = call_tool(agent, "ask", to="@operator", text=question, choices=["Red", "Blue"])
        one.submit_prompt(f"paint {way}")
        push = phone.wait_for_push(question)
        name = machine.ask("tui.needs")["needs"][0]["id"]
        restart(machine)
        give(machine, phone, open_dashboard, way, push)
        answer = f"My answer to your question {name}, “{question}”: {meant}"
        until(lambda answer=answer: answer in str(one.api.prompts()), one.text)
        machine.run("wait", "@Api-box", "--timeout=60")
        assert not machine.run_engine_command("answer_need", id=name, numbers=[1])["good"]
    other = QuestionSession(machine.folder, "other")
    name = other.ask("@Api-box")
    assert other.wait("@Api-box", name)[1] == "unanswered", one.text()
    assert one.api.count_in_last_turn(f"your answer to question {name}")
    one.api.calls["tell them"] = command(agent, f"sot-tui answer {name} 2")  # the asker is not known to be guarded
    one.submit_prompt("tell them")
    one.answer_request("sot-tui answer", "Yes")
    until(lambda: other.wait("@Api-box", name)[2] == "v2", one.text)


def test_codex_outside_its_sandbox_answers_only_what_it_was_asked(machine, phone, session, claude):
    one = session("codex", "row")
    other = QuestionSession(machine.folder, "other")
    waits = claude.ask()
    names = [until(machine.answerable_requests)[0]["id"], other.ask("@operator")]
    phone.wait_for_push("which branch?")
    for number, name in enumerate(names, 1):
        one.api.calls[f"step {number}"] = command("codex", f"sot-tui answer {name} 1")
        one.submit_prompt(f"step {number}")
        one.answer_request(f"sot-tui answer {name}", "Yes")
        until(lambda number=number: one.api.count_in_last_turn("only a person may do this") == number, one.text)
        machine.run("wait", "@Api-box", "--timeout=60")
    assert not waits.has_finished()
    assert other.wait("@operator", names[1], 0)[1] == "timeout"


@pytest.mark.parametrize("answers", ["on", "off"])
@pytest.mark.parametrize("kind", ["command", pytest.param("question", marks=pytest.mark.waiting_questions)])
def test_codex_dialog_is_not_pushed_again_after_a_daemon_restart(machine, phone, session, answers, kind):
    machine.run("notify", "answers", answers)
    one = session("codex")
    question = ToolCall(WAITING_QUESTION, {"questions": [{**COLOURS, "id": "a"}]})
    one.api.calls["do it"] = command("codex", "touch once") if kind == "command" else question
    one.submit_prompt("do it")

    def urgent():
        return [push for push in phone.pushes() if push["priority"] == 5 and "ooks" not in push["message"]]

    pushed = until(urgent, one.text)
    until(lambda: "Need:request:" in (machine.folder / "state/sot/tui/pushes.json").read_text())
    machine.stop()
    machine.start()
    until(machine.answerable_requests)
    time.sleep(unhooked_needs.DIALOG_DELAY_SECS + 2 * pushing.TICK_SECS)  # nothing marks the absence of a push
    assert urgent() == pushed
    assert not {push["sequence_id"] for push in pushed} & set(phone.removed())
