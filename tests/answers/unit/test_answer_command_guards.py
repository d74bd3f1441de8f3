"""Away mode, seen turns, snoozes and answers by mail are saved as reported, and go to the right agent."""

import errno
import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.doors.request_form import DECLINED
from sot_tui.agents.report import REPORT, StatusReport
from sot_tui.comm import questions, registry
from sot_tui.engine.answers import away, commands, mail_questions
from sot_tui.engine.client import AnswerAgentRequest, CommandOutcome, MarkTurnSeen, SendMessage, SnoozeWaitingAgent
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.remote_rows import RemoteScreenClient
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.open_questions import convert_mailed_question_to_request
from sot_tui.fleet.values import AgentStateWhenSnoozed, InboxSummary
from sot_tui.session.replying import SentAnswer
from tests.answers.inline_engine import SESSION, inline_core, returning
from tests.support.screens.fleets import NOW, agents, entry, unread_summary
from tests.support.screens.scenes import Scene

__all__ = ["inline_core"]
pytestmark = pytest.mark.guard

QUESTION = questions.AgentToAgentQuestion("0123abcd", "api-box", "operator-box", "Which?", ("Red", "Blue"))
FINISHED = SESSION._replace(report=StatusReport("idle", "", "session file", NOW - 9), finished=NOW - 9, unseen=True)


def fail_with_full_disk(*_):
    raise OSError(errno.ENOSPC, "No space left")


async def test_away_mode_when_set_then_it_survives_a_restart(core):
    for is_away in (True, False):
        assert (await away.set_away_mode(core, away=is_away)).good
        assert core.fleet.away is is_away
        await away.load_away_mode(core)
        assert core.fleet.away is is_away


async def test_away_mode_when_it_cannot_be_saved_then_it_stays_off(core, tmp_path):
    (tmp_path / "state").touch()
    assert not (await away.set_away_mode(core, away=True)).good
    assert not core.fleet.away


@pytest.fixture
def seen_rows(core):
    """Return the terminals that are told that their turn was seen."""
    seen = []

    async def mark_turn_seen(row):
        seen.append(row)

    core.provide(TerminalServices, SimpleNamespace(rows=SimpleNamespace(mark_turn_seen=mark_turn_seen)))
    return seen


async def mark_seen(core, key):
    return await CommandContext(core).run_command(MarkTurnSeen(key))


@pytest.mark.usefixtures("seen_rows")
async def test_turn_when_marked_seen_then_it_is_saved_and_others_stay_unseen(core, monkeypatch):
    core.update_fleet(sessions={"session:claude:s1": FINISHED, "session:claude:s2": FINISHED._replace(id="s2", pid=7)})
    assert (await mark_seen(core, "session:claude:s1")).good
    monkeypatch.setattr(commands.seen_turns, "mark_last_turns_seen", fail_with_full_disk)
    assert not (await mark_seen(core, "session:claude:s2")).good
    assert [session.unseen for session in core.fleet.sessions.values()] == [False, True]


@pytest.mark.usefixtures("seen_rows")
async def test_turn_of_another_machine_when_marked_seen_then_that_machine_answers(core):
    offline = CommandOutcome.failure("laptop is offline")
    core.provide(RemoteScreenClient, SimpleNamespace(mark_turn_seen=returning(offline)))
    core.update_fleet(agents=agents({"paper-laptop": entry(host="laptop", state="done", done=True)}))
    assert await mark_seen(core, "paper-laptop") == offline


async def test_registered_turn_when_marked_seen_then_its_terminal_is_told_unless_the_write_fails(core, seen_rows):
    core.show_terminals(Scene({"api": "+ Done"}))
    core.update_fleet(rows={"api": core.fleet.rows["api"]._replace(report=StatusReport("done"))})
    assert (await mark_seen(core, "api-box")).good
    assert seen_rows == ["api"]
    core.run_registry_write = returning(registry.RegistryWriteFailed("the lock is held"))
    assert not (await mark_seen(core, "api-box")).good


async def test_snooze_when_its_agents_mail_is_not_counted_yet_then_another_snooze_keeps_it(core):
    core.show_terminals(Scene({"api": "? make", "web": "o"}))
    core.update_fleet(mail={}, aside=dict.fromkeys(("web-box", "gone-box"), AgentStateWhenSnoozed("idle", unread=2)))
    assert (await CommandContext(core).run_command(SnoozeWaitingAgent("api-box", True))).good
    assert core.fleet.aside.keys() == {"api-box", "web-box"}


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
async def test_mailed_question_when_answered_then_only_a_valid_answer_is_sent(core, monkeypatch, command, good, sent):
    core.show_terminals(Scene({}))
    replies = []

    def send(*arguments):
        replies.append(arguments[-1].text)
        return SentAnswer("it", "@api-box", "Which?")

    monkeypatch.setattr(mail_questions.replying, "send_reply_to_mail_question", send)
    mailroom = SimpleNamespace(count_mail_in_changed_inboxes=lambda *_: {"operator-box": unread_summary(1)})
    outcome = await mail_questions.answer_mail_question(core, mailroom, command)
    assert (outcome and outcome.good, replies) == (good, sent)
    assert core.fleet.get_mail("operator-box").unread == bool(outcome), "the questions are counted again"


async def test_answer_when_the_inbox_is_unreadable_then_it_can_still_reach_a_dialog(core, inbox):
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
async def test_reply_when_it_quotes_a_question_then_it_answers_only_that_one(core, to, quoted, text, answers):
    core.update_fleet(mail={"operator-box": InboxSummary(questions=(convert_mailed_question_to_request(QUESTION),))})
    command = mail_questions.parse_quoted_answer(core.fleet, SendMessage(to, f"{text}\n> [question {quoted}] Which?"))
    assert command == (AnswerAgentRequest(QUESTION.id, (2,)) if answers else None)


async def test_turn_that_only_its_terminal_reports_when_marked_seen_then_the_terminal_is_told(core, seen_rows):
    row = Scene({"api": "o"}).fleet.rows["api"]._replace(handle="", report=StatusReport("done", "", REPORT, NOW))
    core.update_fleet(rows={"api": row})
    assert (await mark_seen(core, "row:api")).sentence == "marked api as seen"
    assert seen_rows == ["api"]
