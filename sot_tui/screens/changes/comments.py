"""The comments of one review: saved as they are typed, sent as one message, and followed until that is read."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from textual.message import Message

from sot_tui.base.errors import told_by
from sot_tui.engine.client import HEAD_CHARS, OpenMail, Send
from sot_tui.screens import show
from sot_tui.screens.changes.git_watch import off_loop
from sot_tui.screens.messages import letters
from sot_tui.screens.messages.compose import Writing
from sot_tui.screens.terminal_driver import key_for_row
from sot_tui.work import review

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.events import Key

    from sot_tui.screens.desk import Desk
    from sot_tui.work.changes import Facts
    from sot_tui.work.review import Comment, Review


class CommentField(Writing):
    """The text of the comment that is being written."""

    class Ended(Message):
        """A key ended the writing."""

        def __init__(self, how: str) -> None:
            super().__init__()
            self.how = how

    async def _on_key(self, event: Key) -> None:
        key = key_for_row(event)  # Textual takes Alt+Enter for Enter
        if event.key == "ctrl+j" or (key and key.name == "enter" and (key.alt or key.shift)):
            self.insert("\n")
        elif how := {"enter": "keep", "escape": "back", "ctrl+s": "send"}.get(event.key):
            self.post_message(self.Ended(how))
        elif event.key != "tab":
            return
        event.stop()
        event.prevent_default()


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

    async def send(self, handle: str, name: str) -> None:
        """Send those that are ready. They take the place of the last round's, which stay in the agent's messages."""
        ready = self.ready
        text = review.message(ready)
        outcome = await self._desk.client.do(Send(handle, text))
        if not outcome.good:
            self._desk.refuse(f"Your comments are kept. {outcome.sentence}")
            return
        for one in list(self.all.values()):
            if one.sent:
                self.drop(one)
            elif one in ready:
                self.put(one._replace(sent=review.digest(text[:HEAD_CHARS])))
        self._desk.tell(f"Sent {show.counted(len(ready), 'comment')} to {name}")
        await self.follow(handle)

    async def follow(self, handle: str) -> None:
        """Find out whether the agent was told of the message, and has read it."""
        if any(one.sent for one in self.all.values()):
            page = await self._desk.client.do(OpenMail(handle))
            self._fates |= {review.digest(letter.text): letters.known(letter) for letter in page.letters}
