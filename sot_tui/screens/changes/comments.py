"""Review comments: saved as they are typed, sent together as one prompt or message, then tracked for delivery."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base.errors import describe_error
from sot_tui.engine.client import HEAD_CHARS, ReadInbox
from sot_tui.screens import show
from sot_tui.screens.changes.git_watch import run_in_daemon_thread
from sot_tui.screens.messages import message_list
from sot_tui.screens.prompts.sending import describe_successful_send, send_text
from sot_tui.work import review

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.screens.window_state import WindowState
    from sot_tui.work.changes import GitSnapshot
    from sot_tui.work.review import CodeReview, ReviewComment

_PROMPT_PREFIX = "prompt:"
"""Prefix of a prompt id in `ReviewComment.sent`. Without this prefix, the field holds the digest of a message."""


class ReviewComments:
    """The user's comments on one agent's diff. `by_id` holds them oldest first."""

    def __init__(self, window_state: WindowState, store: CodeReview) -> None:
        self._window_state, self._review = window_state, store
        self.by_id: dict[str, ReviewComment] = {}
        self._unsaved: dict[str, Callable[[], None]] = {}
        self._save_task: asyncio.Task[None] | None = None
        self._delivery_status: dict[str, str] = {}
        self.send_task: asyncio.Task[None] | None = None

    @property
    def ready_to_send(self) -> list[ReviewComment]:
        """The comments that are finished and not yet sent."""
        return [comment for comment in self.by_id.values() if not comment.sent and not comment.draft]

    @property
    def is_sending(self) -> bool:
        return self.send_task is not None and not self.send_task.done()

    def status_label(self, comment: ReviewComment) -> str:
        """Return a comment's status label, such as "Draft", "Queued" or "Delivered"."""
        if comment.sent.startswith(_PROMPT_PREFIX):
            queued = {prompt.id for queue in self._window_state.fleet.queues.values() for prompt in queue.prompts}
            return "Queued" if comment.sent.removeprefix(_PROMPT_PREFIX) in queued else "Sent"
        return (
            self._delivery_status.get(comment.sent, "Delivered")
            if comment.sent
            else "Draft"
            if comment.draft
            else "Not sent yet"
        )

    def save_comment(self, comment: ReviewComment) -> None:
        """Add or replace a comment, and save it in the background."""
        self.by_id[comment.id] = comment
        self._queue_review_write(comment.id, partial(self._review.save_comment, comment))

    def mark_seen(self, facts: GitSnapshot) -> None:
        """Record which version of the diff the user has seen. The write is queued with the comment saves."""
        self._queue_review_write("seen", partial(self._review.mark_seen, facts))

    def _queue_review_write(self, key: str, write: Callable[[], None]) -> None:
        self._unsaved[key] = write
        if self._save_task is None or self._save_task.done():
            self._save_task = asyncio.create_task(self._flush_review_writes())

    def delete_comment(self, comment: ReviewComment) -> None:
        self.save_comment(comment._replace(text=""))
        del self.by_id[comment.id]

    async def _flush_review_writes(self) -> None:
        while self._unsaved:
            key = min(self._unsaved)  # comments first
            write = self._unsaved[key]
            try:
                await run_in_daemon_thread(write)
            except OSError as error:
                self._window_state.show_error(
                    f"Not saved: {describe_error(error)}. Send or copy your comments before you leave"
                )
                return
            if self._unsaved[key] is write:
                del self._unsaved[key]

    async def flush(self) -> None:
        """Wait for any send in progress and for all pending saves."""
        if self.send_task:
            await asyncio.wait([self.send_task])
        if self._save_task:
            await self._save_task
        await self._flush_review_writes()

    async def send(self, recipient: str, name: str) -> None:
        """Send the finished comments to the agent. On success, delete the comments that were sent earlier."""
        ready = self.ready_to_send
        text = review.format_comments(ready)
        outcome = await send_text(self._window_state, recipient, text, " ".join(comment.id for comment in ready))
        if not outcome.good:
            self._window_state.show_error(f"Your comments are kept. Not sent: {outcome.sentence}")
            return
        sent = _PROMPT_PREFIX + outcome.id if outcome.id else review.short_hash(text[:HEAD_CHARS])
        for comment in list(self.by_id.values()):
            if comment.sent:
                self.delete_comment(comment)
            elif comment in ready:
                self.save_comment(comment._replace(sent=sent))
        self._window_state.show_success(describe_successful_send(outcome, show.pluralize(len(ready), "comment"), name))
        await self.update_delivery_status(recipient)

    async def update_delivery_status(self, handle: str) -> None:
        """Read the agent's inbox to update the delivery status of comments that were sent as a message."""
        if any(comment.sent and not comment.sent.startswith(_PROMPT_PREFIX) for comment in self.by_id.values()):
            page = await self._window_state.client.run_command(ReadInbox(handle))
            self._delivery_status |= {
                review.short_hash(message.text): message_list.describe_delivery(message) for message in page.letters
            }
