"""The messages and prompts that are not sent yet: what a person is writing, and what was refused.

Every one of them is kept under the state root (by the engine) until its message is filed, so neither a refusal, nor a
closed window, nor the end of the dashboard loses what a person has written. There is one for each thing that is
answered, or handle that is written to; a second try takes it up again. Windows share what is not sent: each keeps what
was written in it under a name of its own, so none writes over another's, and what one has sent is gone from the rest.
"""

from __future__ import annotations

import asyncio
import os
import zlib
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from sot_tui.base.clock import stamp
from sot_tui.comm.names import is_handle
from sot_tui.engine.client import (
    UNSENT_PROMPT,
    Broadcast,
    BroadcastDone,
    DropDraft,
    KeepDraft,
    KeptDraft,
    LoadDrafts,
    Outcome,
    Send,
)
from sot_tui.screens import show

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.client import Client, Letter

TO_ALL = "all"
"""The slot of the broadcast."""


def slot_of_handle(handle: str) -> str:
    """Return the slot of what is written to a handle; the empty one is of a message whose receiver is still open."""
    return f"to:{handle}" if handle else ""


def slot_of_reply(letter: Letter) -> str:
    """Return the slot of the reply to a message."""
    return f"re:{letter.inbox}:{letter.line}:{letter.mark}"


def slot_of_several(handles: tuple[str, ...]) -> str:
    """Return the slot of what is written to several handles."""
    return f"{_SEVERAL}{zlib.crc32(' '.join(sorted(handles)).encode())}"


_SEVERAL, _PROMPT, _EDIT = "several:", "prompt:", "prompt-edit:"
_OF = "#"
"""What stands between a slot and the window that a draft was begun in; no slot has one."""
_SENT_ELSEWHERE = "Not sent: another window has already sent or deleted it. Send again if you still want to"


@dataclass(slots=True)
class Draft:
    """A message that is not filed yet."""

    slot: str
    to: str = ""
    text: str = ""
    about: str = ""
    """In one line: what a message answers, or whom a prompt was written for."""
    refused: str = ""
    """What came of the last try, a line for each receiver it failed for; empty when none was made."""
    to_all: bool = False
    """It goes to everybody."""
    left: tuple[str, ...] = ()
    """Whom a broadcast has not reached, empty before the first try; or the recipients of a prompt."""
    reached: int = 0
    """How many the last try of a broadcast reached."""
    prefill: str = ""
    """The text it began with; as long as it says nothing else, there is nothing to keep."""
    sending: bool = False
    writing: bool = False
    """Whether a person has it open: then it is not yet among what is not sent, unless it was refused."""
    at: str = ""
    """When it was last kept, as a stamp."""
    kept: KeptDraft | None = None
    """As it is kept; None while it is not."""
    name: str = ""
    """The name under which it is kept."""

    @property
    def empty(self) -> bool:
        """Tell whether there is nothing in it that a person has written."""
        return not self.text.strip() or (self.text.strip() == self.prefill.strip() and not self.refused)

    @property
    def to_several(self) -> bool:
        """Tell whether it goes to those in `left` as a message of their own, of which each is told."""
        return self.slot.startswith(_SEVERAL)

    @property
    def is_prompt(self) -> bool:
        """Tell a prompt from a message."""
        return self.slot.startswith((_PROMPT, _EDIT, UNSENT_PROMPT))

    @property
    def source(self) -> str:
        """Return what identifies this draft in every window and after a restart."""
        return self.slot.rstrip(_OF)

    def frozen(self) -> KeptDraft:
        """Return it as the engine keeps it."""
        return KeptDraft(self.name or self.slot, self.to, self.text, self.about, self.refused, self.to_all, self.left)


class DraftBox:
    """All drafts of one dashboard."""

    def __init__(
        self, client: Client, say: Callable[[Outcome], None], filed: Callable[[str], None] = lambda _: None
    ) -> None:
        """`filed` is told to whom a message was filed."""
        self._client = client
        self._say, self._filed = say, filed
        self._by_slot: dict[str, Draft] = {}
        self._window = os.urandom(4).hex()
        self._in_order = asyncio.Lock()
        """Held while a draft is written, removed or looked for: over the socket, commands can overtake each other."""
        self._dropping: set[str] = set()

    def get(self, slot: str) -> Draft | None:
        """Return the draft of a slot, if there is one."""
        return self._by_slot.get(slot)

    def open(self, fresh: Draft) -> Draft:
        """Return the draft of a slot as it was left, else the fresh one, which then is the draft of its slot."""
        fresh.name = f"{fresh.slot}{_OF}{self._window}"
        return self._by_slot.setdefault(fresh.slot, fresh)

    def open_prompt(self, recipients: tuple[str, ...]) -> Draft:
        """Return the newest unsent prompt for exactly these recipients, else an empty one."""
        for draft in self.unsent():
            is_pending_edit = draft.slot.startswith(_EDIT) and not draft.refused
            if draft.is_prompt and draft.left == recipients and not is_pending_edit:
                return draft
        return self._new_prompt(recipients)

    def open_edit(self, prompt_id: str, recipient: str, text: str) -> Draft:
        """Return the unfinished edit of a queued prompt, else a new one that starts with its text."""
        return self.open(Draft(f"{_EDIT}{prompt_id}", text=text, prefill=text, left=(recipient,)))

    async def readdress(self, draft: Draft, recipient: str) -> Draft:
        """Turn any draft into a prompt for one recipient. The old one is removed once the new one is on disk."""
        if draft.is_prompt and draft.left == (recipient,):
            return draft
        prompt = self._new_prompt((recipient,))
        prompt.text = draft.text
        await self.keep(prompt)
        if prompt.kept is not None:
            await self.drop(draft)
        return prompt

    def _new_prompt(self, recipients: tuple[str, ...]) -> Draft:
        # The random slot goes into the prompt's id, so the same words can be sent again as a new prompt.
        return self.open(Draft(f"{_PROMPT}{os.urandom(8).hex()}", left=recipients))

    def unsent(self) -> list[Draft]:
        """Return what is not sent: what was refused first, then what was only begun, each with the newest first."""
        written = (one for one in self._by_slot.values() if not one.empty and not (one.is_prompt and one.sending))
        found = [one for one in written if one.refused or not one.writing]
        return sorted(found, key=lambda draft: (bool(draft.refused), draft.at), reverse=True)

    # -- keeping -----------------------------------------------------------------------------------------------------

    async def load(self, *, again: bool = False) -> None:
        """Take up what other windows keep, or kept; `again` also forgets what one of them has sent or deleted."""
        idle = {one.name: one.kept for one in self._by_slot.values() if not (one.writing or one.sending)}
        # A draft that is sent meanwhile may still be in the answer, and must not come back.
        names = self._dropping | {draft.name for draft in self._by_slot.values()}
        loaded = await self._client.do(LoadDrafts())
        names |= {draft.name for draft in self._by_slot.values()}
        for kept in loaded.drafts:
            if kept.slot not in names:
                slot = kept.slot.partition(_OF)[0]
                while slot in self._by_slot:  # there is another one for the same thing
                    slot += _OF
                to = kept.to if is_handle(kept.to) else ""
                text = show.written(kept.text)
                draft = Draft(slot, to, text, kept.about, kept.refused, kept.to_all, kept.left, name=kept.slot)
                draft.at, draft.kept = kept.at, replace(kept, at="")
                self._by_slot[slot] = draft
        if not again:
            for fault in loaded.faults:
                self._say(Outcome(good=False, sentence=fault))
        elif not loaded.faults:
            there = {kept.slot for kept in loaded.drafts}
            for draft in list(self._by_slot.values()):
                as_kept = draft.kept is not None and draft.kept is idle.get(draft.name) and draft.kept == draft.frozen()
                if as_kept and draft.name not in there:
                    del self._by_slot[draft.slot]

    async def keep(self, draft: Draft) -> None:
        """Keep a draft as it is now; one that a person wrote nothing into, or that is filed, is not kept."""
        now = draft.frozen()
        if now == draft.kept or draft.empty or self._by_slot.get(draft.slot) is not draft:
            return
        taken = "" if draft.kept is None or draft.name.endswith(f"{_OF}{self._window}") else draft.name
        if taken:  # written on here, it is this window's: the one it was taken from goes on with its own
            draft.name = f"{draft.slot}{_OF}{self._window}"
            now = draft.frozen()
        draft.kept, draft.at = now, stamp(self._client.now())
        async with self._in_order:
            outcome = await self._client.do(KeepDraft(now))
        if outcome.good and taken:
            outcome = await self._remove(taken)
        if not outcome.good:
            draft.kept = None
            self._say(outcome)

    async def drop(self, draft: Draft) -> None:
        """Remove a draft."""
        if self._by_slot.get(draft.slot) is draft:
            del self._by_slot[draft.slot]
        if draft.kept is not None:
            draft.kept = None
            self._say(await self._remove(draft.name))

    async def _remove(self, name: str) -> Outcome:
        self._dropping.add(name)
        try:
            async with self._in_order:
                return await self._client.do(DropDraft(name))
        finally:
            self._dropping.discard(name)

    async def settle(self) -> None:
        """Keep what is not kept yet: the dashboard ends."""
        for draft in list(self._by_slot.values()):
            await self.keep(draft)

    # -- sending -----------------------------------------------------------------------------------------------------

    async def send(self, draft: Draft) -> bool:
        """Send a draft, once, and tell whether its message is filed; it is kept until it is."""
        if draft.sending:
            return False
        if await self.was_handled_elsewhere(draft):
            self._say(Outcome(good=False, sentence=draft.refused))
            return False
        sent, draft.sending, draft.refused = draft.text, True, ""
        try:
            good, sentence, lines = await (self._send_to_all(draft) if draft.to_all else self._send(draft))
        finally:
            draft.sending = False
        if good and draft.text == sent:
            await self.drop(draft)
        else:
            draft.refused = "\n".join(lines)
            await self.keep(draft)
        # A broadcast that has reached some is no failure; whom it did not reach is kept, and named there.
        some = draft.to_all and not good and draft.reached > 0
        self._say(Outcome(good or some, f"{sentence} Press u for those it did not reach." if some else sentence))
        return good

    async def was_handled_elsewhere(self, draft: Draft) -> bool:
        """Tell whether another window has sent or deleted a draft. If so it is marked as refused, once."""
        if draft.kept is None:
            return False
        async with self._in_order:
            loaded = await self._client.do(LoadDrafts())
        if loaded.faults or draft.name in {kept.slot for kept in loaded.drafts}:
            return False
        draft.kept, draft.refused = None, _SENT_ELSEWHERE
        return True

    async def _send(self, draft: Draft) -> tuple[bool, str, list[str]]:
        outcome = await self._client.do(Send(draft.to, draft.text))
        if outcome.good:
            self._filed(draft.to)
            return True, f"Delivered to @{draft.to}", []
        return False, outcome.sentence, [outcome.sentence]

    async def _send_to_all(self, draft: Draft) -> tuple[bool, str, list[str]]:
        done = await (
            self._send_to_each(draft) if draft.to_several else self._client.do(Broadcast(draft.text, draft.left))
        )
        draft.left, draft.reached = done.left, done.reached
        tried = done.reached + len(done.failed)
        words = f"Delivered to {done.reached} of {show.counted(tried, 'agent')}." if tried else done.sentence
        return done.good, words, [] if done.good else [words, *done.failed]

    async def _send_to_each(self, draft: Draft) -> BroadcastDone:
        text, wanted, failed = draft.text, draft.left, {}
        for handle in wanted:
            outcome = await self._client.do(Send(handle, text))
            if not outcome.good:
                failed[handle] = outcome.sentence
        reached = len(wanted) - len(failed)
        return BroadcastDone(not failed, "", tuple(failed.values()), tuple(failed) or wanted, reached)
