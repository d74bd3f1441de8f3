"""Review comments: saved as they are typed, sent together as one prompt or message, then tracked for delivery."""

import asyncio
from collections.abc import Iterable
from contextlib import suppress

from sot_tui.base.errors import UnreadableError
from sot_tui.base.plurals import pluralize
from sot_tui.base.text import short_hash
from sot_tui.engine.client import (
    HEAD_CHARS,
    Command,
    CommandOutcome,
    MarkChangesReviewed,
    MarkFileViewed,
    ReadInbox,
    SaveReviewComment,
)
from sot_tui.git.reviews.comments import format_comments, move_comment
from sot_tui.screens.mail import fate
from sot_tui.screens.prompts.sending import describe_successful_send, send_to_agent
from sot_tui.screens.reviews.threads import run_in_daemon_thread
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.git.reviews.values import ReviewComment, ReviewedVersion
lazy from sot_tui.screens.reviews.loading import DiffLoader, LoadedDiff
lazy from sot_tui.screens.window_state import MachineState

_PROMPT_PREFIX = "prompt:"
"""Prefix of a prompt id in `ReviewComment.sent`. Without this prefix, the field holds the digest of a message."""


class ReviewComments:
    """The user's comments and viewed-file marks on one agent's diff. `by_id` holds the comments oldest first."""

    def __init__(self, machine_state: MachineState, folder: str) -> None:
        self._machine_state = machine_state
        self._folder = folder
        self.by_id: dict[str, ReviewComment] = {}
        self.viewed: set[str] = set()
        """The fingerprints of the file changes that are marked as viewed."""
        self._unsaved: dict[str, Command[CommandOutcome]] = {}
        self._changed: set[str] = set()
        self._save_task: asyncio.Task[None] | None = None
        self._delivery_status: dict[str, str] = {}
        self.send_task: asyncio.Task[bool] | None = None

    @property
    def comments_ready_to_send(self) -> list[ReviewComment]:
        """The comments that are finished and not yet sent."""
        return [comment for comment in self.by_id.values() if not comment.sent and not comment.draft]

    @property
    def is_sending(self) -> bool:
        return self.send_task is not None and not self.send_task.done()

    def get_delivery_status_label(self, comment: ReviewComment) -> str:
        """Return a comment's status label, such as "Draft", "Queued" or "Delivered"."""
        # A comment with an author is a reviewer's finding. `sent` names the prompt or message that carried a comment.
        if comment.author and not comment.sent:
            return "Draft" if comment.draft else "Kept, not sent yet"
        if comment.sent.startswith(_PROMPT_PREFIX):
            queued = {prompt.id for queue in self._machine_state.fleet.queues.values() for prompt in queue.prompts}
            return "Queued" if comment.sent.removeprefix(_PROMPT_PREFIX) in queued else "Sent"
        if comment.sent:
            return self._delivery_status.get(comment.sent, "Delivered")
        return "Draft" if comment.draft else "Not sent yet"

    def merge_stored(self, stored: Iterable[ReviewComment]) -> None:
        """Take in the saved comments, but keep what the user has written, kept or deleted on this screen."""
        own = {key: comment for key, comment in self.by_id.items() if key in self._changed or not comment.is_undecided}
        self.by_id = {comment.id: comment for comment in stored if comment.id not in self._changed} | own

    def save_comment(self, comment: ReviewComment) -> None:
        """Add or replace a comment, and save it in the background."""
        self.by_id[comment.id] = comment
        self._changed.add(comment.id)
        self._queue_comment_save_command(comment.id, SaveReviewComment(self._folder, comment))

    def mark_diff_version_seen(self, version: ReviewedVersion) -> None:
        """Record which version of the diff the user has seen, and save that in the background."""
        self._queue_comment_save_command("seen", MarkChangesReviewed(self._folder, version))

    def toggle_file_viewed_mark(self, fingerprint: str) -> None:
        """Set or clear the viewed mark of a file's change, and save it in the background."""
        self.viewed ^= {fingerprint}
        command = MarkFileViewed(self._folder, fingerprint, fingerprint in self.viewed)
        self._queue_comment_save_command(f"viewed {fingerprint}", command)

    def _queue_comment_save_command(self, key: str, write: Command[CommandOutcome]) -> None:
        self._unsaved[key] = write
        if self._save_task is None or self._save_task.done():
            self._save_task = asyncio.create_task(self._save_unsaved_review_changes())

    def delete_comment(self, comment: ReviewComment) -> None:
        self.save_comment(comment.replace(text=""))
        del self.by_id[comment.id]

    async def _save_unsaved_review_changes(self) -> None:
        while self._unsaved:
            key = min(self._unsaved)  # comments first
            write = self._unsaved[key]
            outcome = await self._machine_state.client.run_command(write)
            if not outcome.succeeded:
                self._machine_state.show_error(
                    f"Not saved: {outcome.message}. Send or copy your comments before you leave"
                )
                return
            # The user may have typed on during the save. That newer command stays queued.
            if self._unsaved[key] is write:
                del self._unsaved[key]

    async def save_pending_comments(self) -> None:
        """Wait for any send in progress and for all pending saves."""
        if self.send_task:
            await asyncio.wait([self.send_task])
        if self._save_task:
            await self._save_task
        await self._save_unsaved_review_changes()

    async def send(self, line: AgentListEntry) -> bool:
        """Send the finished comments to the agent, and return whether that worked. Those sent before are deleted."""
        ready = self.comments_ready_to_send
        text = format_comments(ready)
        outcome = await send_to_agent(self._machine_state, line, text, " ".join(comment.id for comment in ready))
        if not outcome.succeeded:
            self._machine_state.show_error(f"Your comments are kept. Not sent: {outcome.message}")
            return False
        sent = _PROMPT_PREFIX + outcome.id if outcome.id else short_hash(text[:HEAD_CHARS])
        for comment in list(self.by_id.values()):
            # A reviewer's summary describes the work as it was before these comments, so it goes too.
            is_summary = comment.is_undecided and not comment.severity
            if comment.sent or is_summary:
                self.delete_comment(comment)
            elif comment in ready:
                self.save_comment(comment.replace(sent=sent))
        self._machine_state.show_success(
            describe_successful_send(outcome, pluralize(len(ready), "comment"), line.caption)
        )
        await self.update_delivery_status(line.agent.address)
        return True

    async def update_delivery_status(self, handle: str) -> None:
        """Read the agent's inbox to update the delivery status of comments that were sent as a message."""
        if handle and any(
            comment.sent and not comment.sent.startswith(_PROMPT_PREFIX) for comment in self.by_id.values()
        ):
            page = await self._machine_state.client.run_command(ReadInbox(handle))
            self._delivery_status |= {
                short_hash(message.text): fate.describe_delivery(message) for message in page.messages
            }


async def move_comments_with_their_lines(comments: ReviewComments, loaded: LoadedDiff, loader: DiffLoader) -> None:
    """Keep the line numbers of unsent comments true while the agent goes on changing their files."""
    files = {path: entry.file for entry in loaded.diff.files for path in (entry.file.old_path, entry.file.path)}
    for comment in list(comments.by_id.values()):
        if not comment.first or comment.sent or comment.removed:
            continue
        file = files.get(comment.path)
        # git gives a deleted file a blob id of all zeros.
        if file is None or not file.blobs[1].strip("0") or (file.path, file.blobs[1]) == (comment.path, comment.blob):
            continue
        with suppress(UnreadableError):
            lines = await loader.load_file_lines(file.blobs[1], 0, 0)
            earlier: tuple[str, ...] = ()
            with suppress(UnreadableError):  # git may have dropped that version
                earlier = await loader.load_file_lines(comment.blob, 0, 0) if comment.blob else ()
            moved = await run_in_daemon_thread(move_comment, comment, earlier, lines)
            current = comments.by_id.get(comment.id)  # its text may have been edited meanwhile
            if moved and current:
                comments.save_comment(
                    current.replace(path=file.path, blob=file.blobs[1], first=moved[0], last=moved[1])
                )
