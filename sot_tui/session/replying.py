"""Replying to a question, once: under the lock of the marks the reply is filed first and marked after.

A process that dies in between leaves the question open. The next one finds the reply in the asker's inbox, and only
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


def send(home: Home, environ: Mapping[str, str], repo: str, asked: Question, reply: Reply) -> str:
    """Reply as the handle that was asked, and say so; raises Refused or Unreadable if nothing was sent."""
    if not reply.text.strip() or len(reply.text) > questions.TEXT_CHARS:
        raise Refused(f"an answer has 1 to {questions.TEXT_CHARS:,} characters")
    final = (questions.ANSWER, reply.kind)
    too_late = Refused(f"question {asked.id} is already answered; nothing was sent")
    with _marks(home, asked.to) as marks:
        if asked.id in questions.marked(home, asked.to, final):
            raise too_late
        counts = questions.reply_to(home, asked)
        if counts is None or counts.kind not in final:
            counts, sent = reply, routes.send(home, asked.to, repo, asked.asker, reply.body(asked), environ=environ)
            if isinstance(sent, routes.Failed):
                raise Refused(f"{sent.sentence}; question {asked.id} stays open")
        with suppress(OSError):  # it is delivered, and the next try adds the mark
            home.disk.write(marks, f"{counts.kind} {asked.id}\n".encode())
            home.disk.flush(marks)
    if counts is not reply:
        raise too_late
    return f"sent {f'“{reply.text}”' if reply.choice else 'your words'} to @{asked.asker} ({asked.title})"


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
