"""Review comments: saved as they are typed, sent together as one prompt or message, then tracked for delivery."""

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
"""Prefix of a prompt id in `Comment.sent`. Without this prefix, the field holds the digest of a message."""


class Comments:
    """The comments of one review. `by_id` holds them oldest first."""

    def __init__(self, desk: Desk, store: Review) -> None:
        self._desk, self._review = desk, store
        self.all: dict[str, Comment] = {}
        self._unsaved: dict[str, Callable[[], None]] = {}
        self._saving: asyncio.Task[None] | None = None
        self._fates: dict[str, str] = {}
        self.sending: asyncio.Task[None] | None = None

    @property
    def ready(self) -> list[Comment]:
        """The comments that are finished and not yet sent."""
        return [comment for comment in self.all.values() if not comment.sent and not comment.draft]

    @property
    def is_sending(self) -> bool:
        return self.sending is not None and not self.sending.done()

    def state(self, comment: Comment) -> str:
        """Return a comment's status label, such as "Draft", "Queued" or "Delivered"."""
        if comment.sent.startswith(_PROMPT):
            queued = {prompt.id for queue in self._desk.fleet.queues.values() for prompt in queue.prompts}
            return "Queued" if comment.sent.removeprefix(_PROMPT) in queued else "Sent"
        return (
            self._fates.get(comment.sent, "Delivered") if comment.sent else "Draft" if comment.draft else "Not sent yet"
        )

    def put(self, comment: Comment) -> None:
        """Add or replace a comment, and save it in the background."""
        self.all[comment.id] = comment
        self._queue(comment.id, partial(self._review.keep, comment))

    def saw(self, facts: Facts) -> None:
        """Record which version of the changes the user has seen, through the same save queue as comments."""
        self._queue("seen", partial(self._review.saw, facts))

    def _queue(self, key: str, write: Callable[[], None]) -> None:
        self._unsaved[key] = write
        if self._saving is None or self._saving.done():
            self._saving = asyncio.create_task(self._save())

    def drop(self, comment: Comment) -> None:
        self.put(comment._replace(text=""))
        del self.all[comment.id]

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
        """Wait for any send in progress and for all pending saves."""
        if self.sending:
            await asyncio.wait([self.sending])
        if self._saving:
            await self._saving
        await self._save()

    async def send(self, recipient: str, name: str) -> None:
        """Send the finished comments. On success, delete the comments of the previous round."""
        ready = self.ready
        text = review.message(ready)
        outcome = await send_text(self._desk, recipient, text, " ".join(comment.id for comment in ready))
        if not outcome.good:
            self._desk.refuse(f"Your comments are kept. Not sent: {outcome.sentence}")
            return
        sent = _PROMPT + outcome.id if outcome.id else review.digest(text[:HEAD_CHARS])
        for comment in list(self.all.values()):
            if comment.sent:
                self.drop(comment)
            elif comment in ready:
                self.put(comment._replace(sent=sent))
        self._desk.tell(describe_sent(outcome, show.counted(len(ready), "comment"), name))
        await self.follow(recipient)

    async def follow(self, handle: str) -> None:
        """Read the agent's inbox to update the delivery status of comments that were sent as a message."""
        if any(comment.sent and not comment.sent.startswith(_PROMPT) for comment in self.all.values()):
            page = await self._desk.client.do(OpenMail(handle))
            self._fates |= {review.digest(message.text): letters.known(message) for message in page.letters}
