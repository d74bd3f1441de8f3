"""Answering a question that came by mail."""

import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.channels.request_form import DECLINED
from sot_tui.client.replying import SentAnswer
from sot_tui.comm import questions
from sot_tui.engine.answers import mail_questions
from sot_tui.engine.client import AnswerAgentRequest, SendMessage
from sot_tui.fleet.open_questions import convert_mailed_question_to_request
from sot_tui.fleet.values.mail import InboxSummary
from tests.answers.request_scene import core, show_terminals
from tests.support.screens.fleets import unread_summary
from tests.support.screens.scenes import Scene

__all__ = ["core"]

pytestmark = pytest.mark.guard


QUESTION = questions.AgentToAgentQuestion("0123abcd", "api-box", "operator-box", "Which?", ("Red", "Blue"))


@pytest.fixture
def inbox(core):
    path = Path(core.home.inbox_path("operator-box"))
    path.parent.mkdir(parents=True)
    path.write_text(json.dumps({"from": "api-box", "to": "operator-box", "msg": QUESTION.body}) + "\n")
    return path


@pytest.mark.usefixtures("inbox")
@pytest.mark.parametrize(
    ("command", "good", "sent"),
    [
        (AnswerAgentRequest(QUESTION.id, (2,)), True, ["Blue"]),
        (AnswerAgentRequest(QUESTION.id, (0,)), True, [DECLINED]),
        (AnswerAgentRequest(QUESTION.id, (1, 2)), False, []),
        (AnswerAgentRequest("ffffffff", (1,)), None, []),
    ],
)
async def test_only_a_valid_answer_to_a_mailed_question_is_sent(core, monkeypatch, command, good, sent):
    show_terminals(core, Scene({}))
    replies = []

    def send(*arguments, **_):
        replies.append(arguments[-1].text)
        return SentAnswer("it", "@api-box", "Which?")

    monkeypatch.setattr(mail_questions.replying, "send_reply_to_mail_question", send)
    mailroom = SimpleNamespace(count_mail_in_changed_inboxes=lambda *_: {"operator-box": unread_summary(1)})
    outcome = await mail_questions.answer_mail_question(core, mailroom, command)
    assert (outcome and outcome.succeeded, replies) == (good, sent)
    assert core.fleet.get_mail("operator-box").unread == bool(outcome), "the questions are counted again"


async def test_answer_can_reach_a_dialog_even_if_the_inbox_is_unreadable(core, inbox):
    inbox.unlink()
    inbox.mkdir()
    assert await mail_questions.answer_mail_question(core, None, AnswerAgentRequest("ffffffff", (1,))) is None


@pytest.mark.parametrize(
    ("to", "quoted", "text", "answers"),
    [
        ("api-box", QUESTION.id, "2", True),
        ("web-box", QUESTION.id, "2", False),
        ("api-box", "ffffffff", "2", False),
        ("api-box", QUESTION.id, "", False),
    ],
)
async def test_reply_answers_only_the_question_that_it_quotes(core, to, quoted, text, answers):
    core.update_fleet(mail={"operator-box": InboxSummary(questions=(convert_mailed_question_to_request(QUESTION),))})
    command = mail_questions.parse_quoted_answer(core.fleet, SendMessage(to, f"{text}\n> [question {quoted}] Which?"))
    assert command == (AnswerAgentRequest(QUESTION.id, (2,)) if answers else None)
