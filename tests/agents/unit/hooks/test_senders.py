"""Another agent's message is never taken for the user's prompt. The live tests check the texts themselves."""

from functools import reduce

import pytest

from sot_tui.agents.sessions import claude_transcripts
from sot_tui.agents.transcripts.reading.records import parse_claude_record
from sot_tui.agents.transcripts.summaries.summary import EMPTY
from sot_tui.hooks import hook_events
from tests.support.joined_session import KEY, JoinedSession

ASKING = "SITREP-QUESTION: drop it?"
MESSAGE = '<cross-session-message from="uds:/run/7.sock" from-name="docs-7c">\nMoved.\n</cross-session-message>'
NOTIFICATION = "<task-notification>\n<task-id>bx7</task-id>\n</task-notification>"
TEXTS = [
    MESSAGE,
    f"Another Claude session sent a message:\n{MESSAGE}",
    '<agent-message from="aff5">\nMoved.\n</agent-message>',
    '[Cross-session idle notice] "docs-7c", which you asked to be notified about, is idle now',
    NOTIFICATION,
]


def prompt(text, **fields):
    return {"type": "user", "message": {"content": text}, **fields}


def answer(text):
    return {"type": "assistant", "message": {"content": text, "stop_reason": "end_turn"}}


@pytest.mark.parametrize("text", TEXTS)
def test_hook_keeps_the_question(comm_home, text):
    session = JoinedSession(comm_home.parent)
    session.register(question="drop it?")
    session.prompt(text)
    assert (session.own_entry["floor"], session.own_entry["question"]) == ("machine", "drop it?")


@pytest.mark.parametrize("text", TEXTS)
def test_log_keeps_the_question_and_shows_no_prompt(text):
    records = [answer(ASKING), prompt(text, isMeta=text != NOTIFICATION), answer("Noted.")]
    summary = reduce(claude_transcripts.FORMAT.step, records, EMPTY)
    assert (summary.ending, summary.first_prompt) == (ASKING, "")
    assert not list(parse_claude_record({"attachment": {"type": "queued_command", "prompt": text}}))


def test_notification_in_the_users_turn_revives_no_question():
    summary = EMPTY.with_assistant_message(ASKING, 1).with_turn_started(2).with_user_message(["yes"])
    assert summary.with_user_message([NOTIFICATION]).with_assistant_message("Dropped.", 3).ending == "Dropped."


@pytest.mark.parametrize(("first", "second", "floor"), [("a", "a", "user"), ("a", "b", "machine"), ("", "", "machine")])
def test_message_joins_the_users_turn_only_if_it_bears_its_id(comm_home, first, second, floor):
    session = JoinedSession(comm_home.parent)
    session.register()
    hook_events.record_turn_start(session.home, session.who_am_i(), "go", KEY, first)
    hook_events.record_turn_start(session.home, session.who_am_i(), MESSAGE, KEY, second)
    assert session.own_entry["floor"] == floor
