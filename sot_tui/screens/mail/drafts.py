"""Unsent messages and prompts, and the unused text of dialogs' fields (see `text_box/field_draft.py`).

The engine stores each draft on disk until its message is in the recipient's inbox, so a failed send, a closed dialog or
quitting never loses text. There is one draft for each recipient or thread (its "slot"). Writing to
the same one again reopens that draft.

All open dashboards share the drafts. Each saves its edits under its own name, so none overwrites another's, and a draft
sent from one disappears from the others. Drafts for agents on other machines are stored locally, so that losing the
connection loses no text.
"""

import asyncio
import os
import zlib
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from contextlib import nullcontext
from dataclasses import dataclass

from sot_tui.base.clock import format_timestamp
from sot_tui.base.plurals import pluralize
from sot_tui.base.text import short_hash
from sot_tui.comm.names import is_valid_handle
from sot_tui.engine.client import (
    UNSENT_PROMPT,
    BroadcastResult,
    Command,
    CommandOutcome,
    DeleteDraft,
    EngineClient,
    LoadDrafts,
    SavedDraft,
    SaveDraft,
    SendBroadcast,
    SendMessage,
)
from sot_tui.fleet.machine_keys import prefix_key_with_machine, split_machine_and_key
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.fleet.planned.conditions import NOW, StartCondition
from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for
lazy from sot_tui.comm.threads import ThreadId

BROADCAST_SLOT = "all"
"""The draft slot for a broadcast."""
FIELD_PREFIX = "field:"
"""Begins the slot of a text that is neither a message nor a prompt, such as a commit's message."""
AUTOSAVE_SECS = 0.5
"""The pause in typing after which a draft is saved. A crash loses at most this much."""


def make_draft_key_for_recipient(handle: str) -> str:
    """Return the key under which the draft to an address is stored, or "" if the address is empty."""
    return f"to:{handle}" if handle else ""


def format_address(key: str) -> str:
    """Format an address as "@api", or as "@api on atlas" if its key names another machine."""
    machine, handle = split_machine_and_key(key)
    return f"@{handle} on {machine}" if machine else f"@{handle}"


def make_draft_key_for_thread(thread: ThreadId) -> str:
    return f"re:{thread.kind.value}:{short_hash(' '.join(thread.parties))}"


def make_draft_key_for_many_recipients(handles: tuple[str, ...]) -> str:
    return f"{_SEVERAL}{zlib.crc32(' '.join(sorted(handles)).encode())}"


_SEVERAL = "several:"
_PROMPT = "prompt:"
_EDIT = "prompt-edit:"
_WINDOW_SEPARATOR = "#"
"""Separates the slot from the window id in a stored draft's name. Slot names do not contain it."""
_SENT_ELSEWHERE = "Not sent: another window has already sent or deleted it. Send again if you still want to"


@dataclass(slots=True)
class Draft:
    """A message or prompt that has not been delivered yet."""

    slot: str
    to: str = ""
    text: str = ""
    about: str = ""
    """One line of context: the message being replied to, or the agent that a prompt was written for."""
    send_error: str = ""
    """Errors from the last send attempt, one line per failed recipient. Empty before the first attempt."""
    to_all: bool = False
    recipients: tuple[str, ...] = ()
    """A prompt's recipients, or the handles that a broadcast has not reached (empty before the first attempt)."""
    reached: int = 0
    """How many recipients the last broadcast attempt reached."""
    prefill: str = ""
    """The initial text. The draft is not saved until its text differs from this."""
    sending: bool = False
    is_editing: bool = False
    """Whether the draft is open for editing. An open draft is listed as unsent only if sending it failed."""
    close_box: Callable[[], None] | None = None
    """Closes the prompt box that shows this draft, without saving it."""
    saved_at: str = ""
    """Timestamp of the last save."""
    stored: SavedDraft | None = None
    """The version on disk, or None if the draft has not been saved."""
    name: str = ""
    """The name under which the draft is stored."""
    stored_on: str = ""
    """The other machine that holds it, for a prompt that its engine could not deliver."""
    when: StartCondition = NOW
    """What a prompt is to wait for."""
    merge_batch: str | None = None
    """As in `SavedDraft`."""

    @property
    def sending_machine_name(self) -> str:
        """The name of the machine through which the message is sent; empty for the local machine."""
        return split_machine_and_key(self.slot)[0]

    @property
    def is_empty(self) -> bool:
        """Whether the draft has no text that the user wrote."""
        return not self.text.strip() or (self.text.strip() == self.prefill.strip() and not self.send_error)

    @property
    def is_sent_separately_to_many(self) -> bool:
        """Whether the draft is sent as a separate direct message to each address in `recipients`."""
        return self.slot.startswith(_SEVERAL)

    @property
    def is_prompt(self) -> bool:
        return self.slot.startswith((_PROMPT, _EDIT, UNSENT_PROMPT))

    @property
    def is_field(self) -> bool:
        return self.slot.startswith(FIELD_PREFIX)

    @property
    def id_shared_across_dashboards(self) -> str:
        """An id for this draft that is the same in every window and after a restart."""
        return self.slot.rstrip(_WINDOW_SEPARATOR)

    def to_saved_draft(self) -> SavedDraft:
        """Return the immutable record that the engine stores."""
        return SavedDraft(
            self.name or self.slot,
            self.to,
            self.text,
            self.about,
            self.send_error,
            self.to_all,
            self.recipients,
            when=self.when if self.when.kind else None,
            merge_batch=self.merge_batch,
        )


class DraftStore:
    """Loads, saves and sends the drafts of one dashboard window."""

    def __init__(
        self,
        client: EngineClient,
        report: Callable[[CommandOutcome], None],
        on_filed: Callable[[str], None] = lambda _: None,
        reachable: Callable[[], Mapping[str, EngineClient]] = dict,
    ) -> None:
        """Create an empty store.

        `report` shows a command's result to the user. `on_filed` is called with the recipient of each delivered
        message. `reachable` returns the engine client of each connected machine, by machine name.
        """
        self._client = client
        self._reachable = reachable
        self._report = report
        self._filed_callback = on_filed
        self._by_slot: dict[str, Draft] = {}
        self._window_id = os.urandom(4).hex()
        self._storage_lock = asyncio.Lock()
        """Serializes saving, deleting and checking drafts, because commands on the socket can overtake each other."""
        self._deleting: set[str] = set()
        self._sync_tasks: set[asyncio.Task[None]] = set()
        self.send_tasks: set[asyncio.Task[bool]] = set()
        self.send_locks: defaultdict[tuple[str, ...], asyncio.Lock] = defaultdict(asyncio.Lock)
        """One for each set of recipients, so that their prompts arrive in order."""

    async def _run_command_on_machine[T](self, machine: str, command: Command[T]) -> T:
        client = self._reachable().get(machine) if machine else self._client
        return await client.run_command(command) if client else command.build_refusal(f"{machine} is not connected")

    def get(self, slot: str) -> Draft | None:
        return self._by_slot.get(slot)

    def get_or_add_draft(self, fresh: Draft) -> Draft:
        """Return the stored draft for the same recipient or reply (`slot`) as the new draft `fresh`.

        If there is none, store `fresh` and return it.
        """
        fresh.name = f"{fresh.slot}{_WINDOW_SEPARATOR}{self._window_id}"
        return self._by_slot.setdefault(fresh.slot, fresh)

    def get_or_create_prompt_draft(self, recipients: tuple[str, ...], refresh: Callable[[str], str] = str) -> Draft:
        """Return the newest unsent prompt for exactly these recipients, or else a new, empty one.

        An agent's recipient id can change when it restarts, so `refresh` converts each stored id to the current one
        before they are compared.
        """
        for draft in self.list_unsent():
            is_pending_edit = draft.slot.startswith(_EDIT) and not draft.send_error
            if draft.is_prompt and not is_pending_edit and set(map(refresh, draft.recipients)) == set(recipients):
                return draft
        return self._create_prompt_draft(recipients)

    def get_or_create_queued_prompt_edit(self, prompt_id: str, recipient: str, text: str) -> Draft:
        """Return the draft for editing an agent's queued prompt. If there is none, create it from `text`."""
        return self.get_or_add_draft(Draft(f"{_EDIT}{prompt_id}", text=text, prefill=text, recipients=(recipient,)))

    async def convert_to_prompt(self, draft: Draft, recipient: str) -> Draft:
        """Return a prompt draft for `recipient` with this draft's text.

        The old draft is deleted once the new one is saved.
        """
        if draft.is_prompt and draft.recipients == (recipient,):
            return draft
        prompt = self._create_prompt_draft((recipient,))
        prompt.text = draft.text
        await self.save(prompt)
        # If saving failed, the old draft is the only stored copy of the text.
        if prompt.stored is not None:
            await self.delete(draft)
        return prompt

    def _create_prompt_draft(self, recipients: tuple[str, ...]) -> Draft:
        # The random slot goes into the prompt's id, so the same text can be sent again as a new prompt.
        return self.get_or_add_draft(Draft(f"{_PROMPT}{os.urandom(8).hex()}", recipients=recipients))

    def list_unsent(self) -> list[Draft]:
        """Return the unsent drafts: failed ones first, then unfinished ones, each newest first."""
        written = (
            draft for draft in self._by_slot.values() if not draft.is_empty and not (draft.is_prompt and draft.sending)
        )
        listed = [draft for draft in written if draft.send_error or not draft.is_editing]
        return sorted(listed, key=lambda draft: (bool(draft.send_error), draft.saved_at), reverse=True)

    def list_unsaved(self) -> list[Draft]:
        """Return the drafts whose text is only in this window."""
        written = (draft for draft in self._by_slot.values() if not draft.is_empty)
        return [draft for draft in written if draft.stored != draft.to_saved_draft()]

    # -- storage -------------------------------------------------------------------------------------------------------

    async def load_stored_drafts(self, *, reload: bool = False, machine: str = "") -> None:
        """Load the drafts saved by any dashboard. With `reload`, also drop those that another one has sent or deleted.

        If `machine` names a remote machine, load only the prompts that its engine failed to deliver.
        """

        def list_drafts_stored_on_machine() -> list[Draft]:
            return [draft for draft in self._by_slot.values() if draft.stored_on == machine]

        idle = {
            draft.name: draft.stored
            for draft in list_drafts_stored_on_machine()
            if not (draft.is_editing or draft.sending)
        }
        # A draft that is sent during the request may still be in the response, and must not reappear.
        names = self._deleting | {draft.name for draft in list_drafts_stored_on_machine()}
        loaded = await self._run_command_on_machine(machine, LoadDrafts())
        names |= {draft.name for draft in list_drafts_stored_on_machine()}
        for stored in loaded.drafts:
            if stored.slot not in names and (not machine or stored.slot.startswith(UNSENT_PROMPT)):
                self._add_stored_draft(stored, machine)
        if not reload:
            for error in loaded.errors:
                self._report(CommandOutcome(succeeded=False, message=error))
        # Drop nothing after a failed read: an unreadable draft has not been sent or deleted.
        elif not loaded.errors:
            stored_names = {stored.slot for stored in loaded.drafts}
            for draft in list_drafts_stored_on_machine():
                # A draft that was edited or saved during the request is newer than the response.
                is_unchanged = (
                    draft.stored is not None
                    and not draft.is_editing
                    and draft.stored is idle.get(draft.name)
                    and draft.stored == draft.to_saved_draft()
                )
                if is_unchanged and draft.name not in stored_names:
                    del self._by_slot[draft.slot]

    def _add_stored_draft(self, stored: SavedDraft, machine: str) -> None:
        slot = stored.slot.partition(_WINDOW_SEPARATOR)[0]
        while slot in self._by_slot:  # another draft already has this slot
            slot += _WINDOW_SEPARATOR
        to = stored.to if is_valid_handle(stored.to) else ""
        text = show.sanitize_for_editing(stored.text)
        recipients = tuple(prefix_key_with_machine(machine, key) for key in stored.left)
        draft = Draft(
            slot,
            to=to,
            text=text,
            about=stored.about,
            send_error=stored.refused,
            to_all=stored.to_all,
            recipients=recipients,
            name=stored.slot,
            when=stored.when or NOW,
            merge_batch=stored.merge_batch,
        )
        draft.saved_at = stored.at
        draft.stored = stored.replace(at="", left=recipients)
        draft.stored_on = machine
        self._by_slot[slot] = draft

    async def save(self, draft: Draft) -> None:
        """Save a draft, unless it is unchanged, empty or already sent."""
        record = draft.to_saved_draft()
        if record == draft.stored or draft.is_empty or self._by_slot.get(draft.slot) is not draft:
            return
        previous_name = (
            "" if draft.stored is None or draft.name.endswith(f"{_WINDOW_SEPARATOR}{self._window_id}") else draft.name
        )
        previous_machine = draft.stored_on
        draft.stored_on = ""
        if previous_name:  # another window's draft was edited here: store it under this window's name
            draft.name = f"{draft.slot}{_WINDOW_SEPARATOR}{self._window_id}"
            record = draft.to_saved_draft()
        draft.stored = record
        draft.saved_at = format_timestamp(self._client.now())
        try:
            async with self._storage_lock:
                outcome = await self._client.run_command(SaveDraft(record))
        except asyncio.CancelledError:
            # Quitting cancels the app's workers, and `save_all` must not take this version for saved.
            draft.stored = record.replace(text="")
            raise
        if outcome.succeeded and previous_name:
            outcome = await self._delete_stored_draft(previous_name, previous_machine)
        if not outcome.succeeded:
            draft.stored = None
            self._report(outcome)

    async def delete(self, draft: Draft) -> None:
        if self._by_slot.get(draft.slot) is draft:
            del self._by_slot[draft.slot]
        await self._delete_stored_copy(draft)

    def sync_later(self, draft: Draft) -> None:
        """Save a draft in the background, or delete its file if it is empty. Quitting waits for that."""
        task = asyncio.create_task(self._sync(draft))
        self._sync_tasks.add(task)
        task.add_done_callback(self._sync_tasks.discard)

    async def _sync(self, draft: Draft) -> None:
        if not draft.is_empty:
            await self.save(draft)
        elif draft.is_editing:  # the user may type on, so it keeps its slot
            await self._delete_stored_copy(draft)
        else:
            await self.delete(draft)

    def discard_used_messages(self, merges: Collection[MergeQueueEntry]) -> None:
        """Delete the commit messages that these merges have committed."""
        for draft in self._by_slot.values():
            if not draft.merge_batch:
                continue
            own = (merge for merge in merges if merge.batch == draft.merge_batch and merge.agent_id in draft.recipients)
            if any(merge.state is MergeState.MERGED for merge in own):
                self.discard(draft)

    def discard(self, draft: Draft) -> None:
        """Make a draft count as empty, although its field may still show the text."""
        draft.prefill = draft.text
        draft.send_error = ""
        draft.merge_batch = None
        self.sync_later(draft)

    async def _delete_stored_copy(self, draft: Draft) -> None:
        if draft.stored is not None:
            draft.stored = None
            self._report(await self._delete_stored_draft(draft.name, draft.stored_on))

    async def _delete_stored_draft(self, name: str, machine: str) -> CommandOutcome:
        self._deleting.add(name)
        try:
            if machine:  # without the lock: saving must not wait for the network
                return await self._run_command_on_machine(machine, DeleteDraft(name))
            async with self._storage_lock:
                return await self._client.run_command(DeleteDraft(name))
        finally:
            self._deleting.discard(name)

    async def save_all(self) -> None:
        """Wait for the prompts that are being sent, then save all unsaved drafts. Called when the dashboard exits."""
        if self.send_tasks:
            await asyncio.wait(self.send_tasks)
        if self._sync_tasks:
            await asyncio.wait(self._sync_tasks)
        for draft in list(self._by_slot.values()):
            await self._sync(draft)

    # -- sending -----------------------------------------------------------------------------------------------------

    async def send_draft(self, draft: Draft) -> bool:
        """Send a draft and return whether it reached the inbox. On failure the draft stays stored."""
        if draft.sending:
            return False
        draft.sending = True
        try:
            if await self.was_sent_or_deleted_elsewhere(draft):
                self._report(CommandOutcome(succeeded=False, message=draft.send_error))
                return False
            sent_text = draft.text
            draft.send_error = ""
            if draft.to_all:
                succeeded, summary, errors = await self._send_as_broadcast(draft)
            else:
                succeeded, summary, errors = await self._send_to_one_recipient(draft)
        finally:
            draft.sending = False
        # Text that was typed during the send has not been delivered, so such a draft is kept.
        if succeeded and draft.text == sent_text:
            await self.delete(draft)
        else:
            draft.send_error = "\n".join(errors)
            await self.save(draft)
        # A partly delivered broadcast counts as a success. The draft keeps the recipients it did not reach.
        is_partial = draft.to_all and not succeeded and draft.reached > 0
        if is_partial:
            summary = f"{summary} Press {key_label_for('drafts')} for those it did not reach."
        self._report(CommandOutcome(succeeded or is_partial, summary))
        return succeeded

    async def was_sent_or_deleted_elsewhere(self, draft: Draft) -> bool:
        """Return whether another dashboard window has already sent or deleted the draft.

        If so, set the draft's send error and mark it as unsaved. The next call then returns False, so the user can
        still send the draft by trying again.
        """
        if draft.stored is None:
            return False
        async with nullcontext() if draft.stored_on else self._storage_lock:
            loaded = await self._run_command_on_machine(draft.stored_on, LoadDrafts())
        # Drafts that cannot be read prove nothing, so the send goes ahead.
        if loaded.errors or draft.name in {stored.slot for stored in loaded.drafts}:
            return False
        draft.stored = None
        draft.send_error = _SENT_ELSEWHERE
        return True

    async def _send_to_one_recipient(self, draft: Draft) -> tuple[bool, str, list[str]]:
        outcome = await self._run_command_on_machine(draft.sending_machine_name, SendMessage(draft.to, draft.text))
        if outcome.succeeded:
            recipient = prefix_key_with_machine(draft.sending_machine_name, draft.to)
            self._filed_callback(recipient)
            return True, f"Delivered to {format_address(recipient)}", []
        return False, outcome.message, [outcome.message]

    async def _send_as_broadcast(self, draft: Draft) -> tuple[bool, str, list[str]]:
        if draft.is_sent_separately_to_many:
            result = await self._send_to_each_recipient(draft)
        else:
            command = SendBroadcast(draft.text, draft.recipients)
            result = await self._run_command_on_machine(draft.sending_machine_name, command)
        draft.recipients = result.left
        draft.reached = result.reached
        tried = result.reached + len(result.failed)
        summary = f"Delivered to {result.reached} of {pluralize(tried, 'agent')}." if tried else result.message
        return result.succeeded, summary, [] if result.succeeded else [summary, *result.failed]

    async def _send_to_each_recipient(self, draft: Draft) -> BroadcastResult:
        text = draft.text
        recipients = draft.recipients
        failed = {}
        for recipient in recipients:
            machine, handle = split_machine_and_key(recipient)
            outcome = await self._run_command_on_machine(machine, SendMessage(handle, text))
            if not outcome.succeeded:
                failed[recipient] = outcome.message
        reached = len(recipients) - len(failed)
        return BroadcastResult(not failed, "", tuple(failed.values()), tuple(failed) or recipients, reached)
