"""Keeps what is typed into a dialog's field as a draft, however the dialog or the dashboard closes.

Never give one to a field that holds a secret.
"""

import asyncio
from typing import Self

from sot_tui.base.text import short_hash
from sot_tui.screens.mail.drafts import AUTOSAVE_SECS, FIELD_PREFIX, Draft, DraftStore
lazy from sot_tui.screens.window_state import MachineState


class FieldDraft:
    """The draft of one field. Pass it to the field's `keep_as`, and call `discard` once the text has been used."""

    def __init__(self, store: DraftStore, fresh: Draft) -> None:
        """`fresh` is used if its slot has no draft yet. Its `prefill` is a suggestion, which is not stored."""
        self._store = store
        self._draft = store.get_or_add_draft(fresh)
        self.was_restored = not self._draft.is_empty
        self._draft.prefill = fresh.prefill
        if not self.was_restored:
            self._draft.text = fresh.prefill
        self._draft.is_editing = True
        self._timer: asyncio.TimerHandle | None = None

    @classmethod
    def open(cls, machine: MachineState, field: str, owner: str, *, about: str, suggestion: str = "") -> Self:
        """Return the draft of a `field` for its `owner`, such as a folder. `about` names it in the list of drafts."""
        slot = f"{FIELD_PREFIX}{field}:{short_hash(machine.prefix_key_with_machine(owner))}"
        fresh = Draft(slot, about=machine.prefix_title_with_machine(about), prefill=suggestion)
        return cls(machine.dashboard.drafts, fresh)

    @property
    def text(self) -> str:
        return self._draft.text

    @property
    def is_edited(self) -> bool:
        return self._draft.text != self._draft.prefill

    def suggest(self, text: str) -> None:
        """Replace the suggestion, but never what the user has written."""
        if not self.is_edited:
            self._draft.text = text
        self._draft.prefill = text

    def record(self, text: str) -> None:
        """Take the field's text, and store it at the next pause in typing."""
        if text == self._draft.text:
            return
        if self._store.get(self._draft.slot) is None:  # an earlier dialog has closed late, and dropped it as empty
            self._store.get_or_add_draft(self._draft)
        self._draft.text = text
        self._draft.merge_batch = None
        self._stop_timer()
        self._timer = asyncio.get_running_loop().call_later(AUTOSAVE_SECS, self._store.sync_later, self._draft)

    async def save_now(self) -> None:
        if not self._draft.is_empty:
            await self._store.save(self._draft)

    def mark_failed(self, error: str) -> None:
        self._draft.send_error = error
        self._store.sync_later(self._draft)

    def discard(self) -> None:
        self._store.discard(self._draft)

    def discard_once_merged(self, batch: str, agent_id: str) -> None:
        """Keep a commit's message until the queue has used it, which may be after the dashboard has closed."""
        self._draft.merge_batch = batch
        self._draft.recipients = (agent_id,)
        self._store.sync_later(self._draft)

    def close(self, text: str) -> None:
        self.record(text)
        self._stop_timer()
        self._draft.is_editing = False
        self._store.sync_later(self._draft)

    def _stop_timer(self) -> None:
        if self._timer:
            self._timer.cancel()


def note_restored(title: str, *drafts: FieldDraft) -> str:
    """Say in a dialog's title that it shows earlier typing, which could otherwise pass for the saved values."""
    return f"{title} (from your draft)" if any(draft.was_restored for draft in drafts) else title
