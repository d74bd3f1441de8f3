"""The user's answer reaches an agent as a prompt, in a real service with a script as the agent."""

import json

import pytest

from tests.answers.questions.question_sessions import QuestionSession
from tests.planned.night import Night
from tests.support.machine import machine, until

__all__ = ["machine"]

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]


@pytest.fixture
def night(machine):
    made = Night(machine)
    made.drop_setup()
    made.use_script_with_conversation()
    machine.start()
    return made


def heard(night):
    return [json.loads(f'"{line}"') for line in night.heard()]


def ask_user(night, command):
    """Start a task that runs `command`, and return the need that this gives."""
    night.machine.write("ask", f"sot-tui session-start; {command}")
    night.plan("tax", "sh ~/ask")

    def find_question():
        return next((need for need in night.machine.ask("tui.needs")["needs"] if need["door"]), None)

    return until(find_question, night.describe)


def test_answer_to_ask_is_one_prompt_and_no_mail_but_wait_and_the_thread_have_it(night, machine):
    need = ask_user(night, "sot-tui ask @operator 'Read @.env?' --choice Yes --choice No")
    machine.run("answer", need["id"], "2")
    assert not machine.run_engine_command("answer_need", id=need["id"], numbers=[1])["good"]
    prompt = f"My answer to your question {need['id']}, “Read \\@.env?”: “No”"
    until(lambda: prompt in heard(night), night.describe)

    assert QuestionSession(machine.folder, "script").wait("@operator", need["id"]) == (0, "answered", "No")
    (message,) = machine.run_engine_command("open_mail", handle=need["handle"])["letters"]
    assert message["text"].startswith(f"[answer {need['id']} 2] No")
    assert message["read"]

    polled = machine.write("polled", "")
    machine.run("prompt", "shop/tax", "sot-tui poll > ~/polled")
    polled = machine.write("polled", "")
    assert until(polled.read_text, night.describe) == "No new messages.\n"
    assert heard(night) == ["sh ~/ask", prompt, "sot-tui poll > ~/polled"]


def test_answer_goes_to_an_agent_whose_next_question_has_paused_its_prompts(night, machine):
    first = ask_user(night, "sot-tui ask @operator Which?; sot-tui ask @operator When?; sh ~/gate")
    machine.run("prompt", "shop/tax", "touch later")
    machine.run("answer", first["id"], "--text", "The old one")
    machine.write("go", "")
    until(lambda: heard(night)[1:], night.describe)
    assert heard(night)[1] == f"My answer to your question {first['id']}, “Which?”: The old one"


def test_question_that_has_ended_a_turn_takes_its_answer_from_the_command(night, machine):
    need = ask_user(night, "sot-tui status blocked 'Which list?'")
    assert need["door"] == "prompt"
    machine.run("answer", need["id"], "the", "older", "one")
    until(lambda: "the older one" in heard(night), night.describe)
