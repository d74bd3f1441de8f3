"""The comments of one review: saved as they are typed, sent as one prompt or message, and followed from there."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base.errors import told_by
from sot_tui.engine.client import HEAD_CHARS, OpenMail
from sot_tui.screens import show
from sot_tui.screens.changes.git_watch import off_loop
from sot_tui.screens.messages import letters
from sot_tui.screens.prompts.sending import describe_sent, send_text
from sot_tui.work import review

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.screens.desk import Desk
    from sot_tui.work.changes import Facts
    from sot_tui.work.review import Comment, Review

_PROMPT = "prompt:"
"""In `Comment.sent`, the prefix of a prompt's id. Without it, that field is the digest of a message."""


class Comments:
    """`all` holds them by their ids, the oldest first."""

    def __init__(self, desk: Desk, kept: Review) -> None:
        self._desk, self._review = desk, kept
        self.all: dict[str, Comment] = {}
        self._unsaved: dict[str, Callable[[], None]] = {}
        self._saving: asyncio.Task[None] | None = None
        self._fates: dict[str, str] = {}
        self.sending: asyncio.Task[None] | None = None

    @property
    def ready(self) -> list[Comment]:
        """Return those that the next message carries."""
        return [one for one in self.all.values() if not one.sent and not one.draft]

    @property
    def is_sending(self) -> bool:
        """Tell whether a message is on its way."""
        return self.sending is not None and not self.sending.done()

    def state(self, one: Comment) -> str:
        """Say how far a comment has come."""
        if one.sent.startswith(_PROMPT):
            queued = {prompt.id for queue in self._desk.fleet.queues.values() for prompt in queue.prompts}
            return "Queued" if one.sent.removeprefix(_PROMPT) in queued else "Sent"
        return self._fates.get(one.sent, "Delivered") if one.sent else "Draft" if one.draft else "Not sent yet"

    def put(self, one: Comment) -> None:
        """Take a new or changed comment, and save it."""
        self.all[one.id] = one
        self._queue(one.id, partial(self._review.keep, one))

    def saw(self, facts: Facts) -> None:
        """Save what the person has seen, as surely as a comment."""
        self._queue("seen", partial(self._review.saw, facts))

    def _queue(self, key: str, write: Callable[[], None]) -> None:
        self._unsaved[key] = write
        if self._saving is None or self._saving.done():
            self._saving = asyncio.create_task(self._save())

    def drop(self, one: Comment) -> None:
        """Delete a comment."""
        self.put(one._replace(text=""))
        del self.all[one.id]

    async def _save(self) -> None:
        while self._unsaved:
            key = min(self._unsaved)  # comments first
            write = self._unsaved[key]
            try:
                await off_loop(write)
            except OSError as error:
                self._desk.refuse(f"Not saved: {told_by(error)}. Send or copy your comments before you leave")
                return
            if self._unsaved[key] is write:
                del self._unsaved[key]

    async def settle(self) -> None:
        """Wait until all is sent and saved."""
        if self.sending:
            await asyncio.wait([self.sending])
        if self._saving:
            await self._saving
        await self._save()

    async def send(self, recipient: str, name: str) -> None:
        """Send those that are ready. They take the place of the last round's."""
        ready = self.ready
        text = review.message(ready)
        outcome = await send_text(self._desk, recipient, text, " ".join(one.id for one in ready))
        if not outcome.good:
            self._desk.refuse(f"Your comments are kept. Not sent: {outcome.sentence}")
            return
        sent = _PROMPT + outcome.id if outcome.id else review.digest(text[:HEAD_CHARS])
        for one in list(self.all.values()):
            if one.sent:
                self.drop(one)
            elif one in ready:
                self.put(one._replace(sent=sent))
        self._desk.tell(describe_sent(outcome, show.counted(len(ready), "comment"), name))
        await self.follow(recipient)

    async def follow(self, handle: str) -> None:
        """Find out whether the agent was told of the message, and has read it."""
        if any(one.sent and not one.sent.startswith(_PROMPT) for one in self.all.values()):
            page = await self._desk.client.do(OpenMail(handle))
            self._fates |= {review.digest(letter.text): letters.known(letter) for letter in page.letters}
