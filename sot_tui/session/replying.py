"""Sends the reply to a question exactly once: under a lock, it files the reply and then marks the question.

A crash between the two steps leaves the question open. The next attempt finds the reply in the asker's inbox and only
adds the mark.
"""

from __future__ import annotations

import fcntl
import os
from contextlib import contextmanager, suppress

from sot_tui.base import paths
from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import questions
from sot_tui.session import routes

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from sot_tui.comm.home import Home
    from sot_tui.comm.questions import Question, Reply

LOCK_SECS = 20.0


def send(home: Home, environ: Mapping[str, str], repo: str, question: Question, reply: Reply) -> str:
    """Reply from the handle that was asked, and return a confirmation. Raises RefusedError or UnreadableError."""
    if not reply.text.strip() or len(reply.text) > questions.TEXT_CHARS:
        raise Refused(f"an answer has 1 to {questions.TEXT_CHARS:,} characters")
    final_kinds = (questions.ANSWER, reply.kind)
    too_late = Refused(f"question {question.id} is already answered; nothing was sent")
    with _marks(home, question.to) as marks:
        if question.id in questions.marked(home, question.to, final_kinds):
            raise too_late
        effective_reply = questions.reply_to(home, question)
        if effective_reply is None or effective_reply.kind not in final_kinds:
            effective_reply, sent = (
                reply,
                routes.send(home, question.to, repo, question.asker, reply.body(question), environ=environ),
            )
            if isinstance(sent, routes.Failed):
                raise Refused(f"{sent.sentence}; question {question.id} stays open")
        with suppress(OSError):  # the reply is delivered, and the next attempt adds the mark
            home.disk.write(marks, f"{effective_reply.kind} {question.id}\n".encode())
            home.disk.flush(marks)
    if effective_reply is not reply:
        raise too_late
    return f"sent {f'“{reply.text}”' if reply.choice else 'your words'} to @{question.asker} ({question.title})"


@contextmanager
def _marks(home: Home, handle: str) -> Iterator[int]:
    path, deadline = questions.marks_file(home, handle), home.clock.monotonic() + LOCK_SECS
    marks = None
    try:
        paths.make_folder(home.disk, home.scratch)
        marks = home.disk.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND)
        while home.clock.monotonic() < deadline:
            with suppress(BlockingIOError):
                home.disk.lock(marks, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            home.clock.sleep(0.02)
        else:
            raise Refused(f"another answer of @{handle} is still being sent; try again")
        yield marks
    except OSError as error:
        raise Refused(f"{path} could not be written: {error.strerror}") from error
    finally:
        if marks is not None:
            home.disk.close(marks)
