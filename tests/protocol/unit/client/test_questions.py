"""A question by mail is answered once, and stays open until its answer has been delivered."""

import os
from pathlib import Path

import pytest

from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.client import replying
from sot_tui.comm import frames, inbox, questions
from tests.protocol.unit.mailing_session import session
from tests.support.mailbox import TS

__all__ = ["session"]

pytestmark = pytest.mark.guard


QUESTION = questions.AgentToAgentQuestion("0123abcd", "peer", "h", "Which port?", ())
ANSWER = questions.QuestionReply(questions.ANSWER, "8080")


def answer(session, reply=ANSWER):
    return replying.send_reply_to_mail_question(session.home, session.environ, "alpha", QUESTION, reply)


def read_inbox(session, handle):
    path = Path(session.home.inbox_path(handle))
    return path.read_text().splitlines() if path.exists() else []


@pytest.mark.parametrize(
    "lost", [lambda home: home.inbox_path("peer"), lambda home: questions.reply_log_path(home, "h")]
)
def test_question_is_not_answered_again_if_only_one_record_of_its_answer_is_left(session, lost):
    answer(session)
    os.unlink(lost(session.home))
    before = read_inbox(session, "peer")
    with pytest.raises(RefusedError, match="already answered"):
        answer(session)
    assert read_inbox(session, "peer") == before


def test_question_stays_open_if_its_answer_is_blank_undeliverable_or_overtaken(session):
    with pytest.raises(RefusedError, match="characters"):
        answer(session, ANSWER.replace(text=" "))
    session.write_registry({"peer": session.entry(last_seen="")})
    with pytest.raises(RefusedError, match="stays open"):
        answer(session)
    session.register()
    with Path(questions.reply_log_path(session.home, "h")).open() as other_answer:
        assert session.home.disk.try_lock(other_answer.fileno())
        session.home.clock.on_sleep = lambda _: session.home.clock.advance(replying.LOCK_SECS)
        with pytest.raises(RefusedError, match="still being sent"):
            answer(session)
    assert answer(session)


def test_question_does_not_count_if_a_third_party_answers_or_its_asker_is_a_path(session):
    inbox.append_lines(session.home, "peer", frames.encode_frame("third", "peer", "", ANSWER.format_body(QUESTION), TS))
    assert questions.find_reply(session.home, QUESTION) is None
    assert questions.parse_question(frames.encode_frame("peer", "h", "", QUESTION.body, TS), "h")
    assert not questions.parse_question(frames.encode_frame("../peer", "h", "", QUESTION.body, TS), "h")


@pytest.mark.parametrize(
    ("to", "size", "counts"),
    [("h", questions.MAX_TEXT_CHARS, True), ("h", questions.MAX_TEXT_CHARS + 1, False), ("other", 1, False)],
)
def test_question_that_is_too_long_or_for_someone_else_does_not_count(to, size, counts):
    line = frames.encode_frame("peer", to, "", QUESTION.replace(text="x" * size).body, TS)
    assert bool(questions.parse_question(line, "h")) == counts


def test_answer_is_not_sent_if_the_reply_log_is_unusable(session):
    os.makedirs(questions.reply_log_path(session.home, "h"))
    with pytest.raises(UnreadableError):
        questions.read_replied_question_ids(session.home, "h")
    with pytest.raises(RefusedError, match="could not be written"):
        replying.send_reply_to_mail_question(session.home, session.environ, "alpha", QUESTION, ANSWER)
    assert not os.path.exists(session.home.inbox_path("peer"))


def test_record_of_a_sent_answer_is_flushed(session, monkeypatch):
    flushed = []
    monkeypatch.setattr(session.home.disk, "flush", lambda descriptor: flushed.append(os.fstat(descriptor).st_ino))
    replying.send_reply_to_mail_question(session.home, session.environ, "alpha", QUESTION, ANSWER)
    assert os.stat(questions.reply_log_path(session.home, "h")).st_ino in flushed
