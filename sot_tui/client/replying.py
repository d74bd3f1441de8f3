"""Sends the reply to a question exactly once.

Under a lock, it first delivers the reply and then marks the question as answered. A crash between the two steps leaves
the question open. The next attempt then finds the reply already in the asker's inbox, and marks the question as
answered without sending again.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress

from sot_tui.base import paths
from sot_tui.base.clock import wait_until
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.client import routes
from sot_tui.comm import questions
from sot_tui.comm.questions import AgentToAgentQuestion, QuestionReply
lazy from sot_tui.comm.home import CommHome

LOCK_SECS = 20.0


class ReplyNotDelivered(RefusedError):
    """The asker could not be reached, so the question is still open."""


class SentAnswer(Record):
    """The parts of the confirmation that an agent's question or request was answered."""

    choice: str
    recipient: str
    subject: str

    @property
    def message(self) -> str:
        """The confirmation for commands and the log."""
        return f"sent {self.choice} to {self.recipient} ({self.subject})"

    @property
    def around_name(self) -> tuple[str, str]:
        """The confirmation for a dashboard, before and after the recipient."""
        return f"Sent {self.choice} to ", f" ({self.subject})"


def send_reply_to_mail_question(
    home: CommHome,
    environ: Mapping[str, str],
    repo: str,
    question: AgentToAgentQuestion,
    reply: QuestionReply,
    *,
    is_prompt_copy: bool = False,
) -> SentAnswer:
    """Send `reply` to whoever asked `question`, and return what was sent.

    The reply's sender is the address that the question was sent to. Raises RefusedError or UnreadableError.
    """
    if not reply.text.strip() or len(reply.text) > questions.MAX_TEXT_CHARS:
        raise RefusedError(f"an answer has 1 to {questions.MAX_TEXT_CHARS:,} characters")
    final_kinds = (questions.ANSWER, reply.kind)
    too_late = RefusedError(f"question {question.id} is already answered or closed; nothing was sent")
    with _lock_question_state_file(home, question.to) as reply_log:
        if question.id in questions.read_replied_question_ids(home, question.to, final_kinds):
            raise too_late
        # An earlier attempt may have delivered its reply and crashed before it could record that.
        effective_reply = questions.find_reply(home, question)
        if effective_reply is None or effective_reply.kind not in final_kinds:
            effective_reply = reply
            sent = routes.send_message(
                home,
                question.to,
                repo,
                question.asker,
                reply.format_body(question),
                is_prompt_copy=is_prompt_copy,
                environ=environ,
            )
            if isinstance(sent, routes.SendFailure):
                raise ReplyNotDelivered(f"{sent.message}; question {question.id} stays open")
        with suppress(OSError):  # the reply is delivered, and the next attempt adds the mark
            _record_reply(home, reply_log, effective_reply.kind, question)
    if effective_reply is not reply:
        raise too_late
    return SentAnswer(
        f"“{reply.text}”" if reply.choice else "your words", f"@{question.asker}", question.one_line_title
    )


def close_without_reply(home: CommHome, question: AgentToAgentQuestion) -> None:
    """Record a question as answered, although its asker is told nothing. Raises RefusedError."""
    with _lock_question_state_file(home, question.to) as reply_log:
        _record_reply(home, reply_log, questions.ANSWER, question)


def _record_reply(home: CommHome, reply_log: int, kind: str, question: AgentToAgentQuestion) -> None:
    home.disk.write(reply_log, f"{kind} {question.id}\n".encode())
    home.disk.flush(reply_log)


@contextmanager
def _lock_question_state_file(home: CommHome, handle: str) -> Iterator[int]:
    path = questions.reply_log_path(home, handle)
    reply_log = None
    try:
        paths.make_folder(home.disk, home.state_folder)
        reply_log = home.disk.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND)
        if not wait_until(home.clock, lambda: home.disk.try_lock(reply_log), LOCK_SECS, 0.02):
            raise RefusedError(f"another answer of @{handle} is still being sent; try again")
        yield reply_log
    except OSError as error:
        raise RefusedError(f"{path} could not be written: {error.strerror}") from error
    finally:
        if reply_log is not None:
            home.disk.close(reply_log)
