"""Commands for messages and drafts."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import Enum
from typing import Self

from sot_tui.engine.asks.command import READS, WRITES, Command, FaultResult, Outcome, Result
from sot_tui.engine.asks.frozen_dataclass import frozen


@frozen
class Send(Command[Outcome], name="send", access=WRITES, if_refused="nothing was sent"):
    """Send a message as the operator. The outcome's sentence is the protocol's result line."""

    to: str
    text: str

    def is_user_only(self) -> bool:
        """Tell whether the text could count as the answer to a question."""
        return bool(re.search(r"\[(question|answer) [0-9a-f]{8}", self.text))

    def failed(self, why: str) -> Outcome:
        """Return the protocol's FAILED line."""
        return Outcome.failure(f"FAILED -> @{self.to}: {why}")


class Kind(Enum):
    """How an inbox line relates to the inbox's handle (FRM-11, FRM-12)."""

    DIRECTED = "to you"
    BROADCAST = "to all"
    OTHER = "not counted"
    """To another handle, to nobody, or from the handle itself: shown, never counted."""
    UNPARSED = "no message"
    """A line that is no strict JSON object."""


class Known(Enum):
    """A fact about a message that may be unknown. Unknown is never shown as "no"."""

    YES = "yes"
    NO = "no"
    UNKNOWN = "not known"


@dataclass(frozen=True, slots=True)
class Letter:
    """One complete line of an inbox. All of its text is untrusted."""

    line: int
    """Its number in the inbox, from 1."""
    kind: Kind
    sender: str
    to: str
    repo: str
    text: str
    """The first `HEAD_CHARS` characters; `ReadLetter` returns more."""
    at: str
    """The timestamp that its sender wrote."""
    read: bool
    """Whether the reader's cursor had passed it when the page was read."""
    inbox: str = ""
    """The handle whose inbox holds it."""
    mark: str = ""
    """`<crc>-<len>` of its line. In a new or cut-back inbox, the same line number is another message."""
    chars: int = 0
    """The length of the whole text."""
    opened: bool = False
    """Whether the user has opened it. This is our own mark, which no session sees."""
    rung: Known = Known.UNKNOWN
    """Whether a wake was typed for it."""

    @property
    def whole(self) -> bool:
        """Tell whether `text` is the whole message."""
        return self.chars <= len(self.text)


HEAD_CHARS = 4000
"""Characters of a message that come with a page; most messages are shorter."""
BODY_CHARS = 100_000
"""The most characters of a message that a screen shows; an editor gets all of it."""


@frozen
class Page(Result):
    """Some lines of one inbox, oldest first."""

    handle: str
    letters: tuple[Letter, ...] = ()
    total: int = 0
    """The number of complete lines in the inbox."""
    batch: int = 0
    """Identifies the batch that a poll read, for `Listed`; 0 after a peek or if nothing was new."""
    notes: tuple[str, ...] = ()
    """Warnings for the reader, such as a cursor that was moved back or a lock error."""
    busy: bool = False
    """The inbox is being written: try again, nothing was skipped."""
    fault: str = ""
    """Why the inbox could not be read; empty on success."""
    waiting: tuple[int, ...] = ()
    """Line numbers of messages to the user that an earlier poll listed and that are still unopened, oldest first."""


@frozen
class OpenMail(Command[Page], name="open_mail", access=READS):
    """Read an inbox. A peek moves no cursor. A poll, only of the operator's own inbox, also identifies its batch."""

    handle: str
    newest: int = 500
    poll: bool = False
    before: int = 0
    """Peek at the lines before this one, instead of the newest."""

    def failed(self, why: str) -> Page:
        """Return an empty page of that inbox."""
        return Page(self.handle, fault=why)


@frozen
class Body(FaultResult):
    """The text of one message."""

    text: str = ""
    """At most `BODY_CHARS` of it."""
    chars: int = 0
    """The length of the whole text."""
    fault: str = ""
    """Why it could not be read; empty on success."""


@frozen
class ReadLetter(Command[Body], name="read_letter", access=READS):
    """Return the text of a message that a page has cut short."""

    letter: Letter


@frozen
class MarkOpened(Command[Outcome], name="mark_opened", access=WRITES):
    """Record under the state root that the user has opened this message."""

    letter: Letter

    def refused(self, why: str) -> Outcome:  # noqa: ARG002
        """Report no error: a screen sends this by itself, not because the user asked."""
        return Outcome(good=True)


@frozen
class Spot:
    """The position of a search: the remaining inboxes, and an offset in the first of them."""

    left: tuple[str, ...]
    end: int | None = None
    """The byte at which the next read of the first inbox ends; None is the end of the file."""
    seen: int = 0
    """How many inboxes have been searched."""
    hits: int = 0
    """Messages found in the first inbox so far."""


@frozen
class Found(Result):
    """The hits of one step of a search, newest first within an inbox."""

    letters: tuple[Letter, ...] = ()
    next: Spot | None = None
    """Where the search continues; None when it is complete."""
    notes: tuple[str, ...] = ()
    """Inboxes that could not be read, or that hold more than is shown."""

    @classmethod
    def failure(cls, why: str) -> Self:
        """Return no hits, with the reason as a note."""
        return cls(notes=(why,))


@frozen
class Search(Command[Found], name="search", access=READS):
    """Run one step of a search through all inboxes; repeat with `Found.next` to continue. No cursor moves."""

    words: tuple[str, ...] = ()
    """Each must occur in the message, its sender, recipient or project, in any case."""
    sender: str = ""
    """Only messages of this sender."""
    owner: str = ""
    """Only messages in this handle's inbox, or sent by it."""
    spot: Spot | None = None


@frozen
class BroadcastDone(Result):
    """The result of a broadcast."""

    good: bool
    sentence: str
    """How many it reached, or why it was not tried."""
    failed: tuple[str, ...] = ()
    """The FAILED line of each handle that has no copy."""
    left: tuple[str, ...] = ()
    """Those handles, in the same order, for another try."""
    reached: int = 0
    """How many have a copy now."""


@frozen
class Broadcast(Command[BroadcastDone], name="broadcast", access=WRITES, if_refused="nothing was sent"):
    """Send a copy to every other handle, as the operator."""

    text: str
    only: tuple[str, ...] = ()
    """The handles that an earlier try did not reach; empty means all."""

    def failed(self, why: str) -> BroadcastDone:
        """Return the protocol's FAILED line, and keep the recipients for another try."""
        return BroadcastDone(good=False, sentence=f"FAILED -> --broadcast: {why}", left=self.only)


@frozen
class KeptDraft:
    """An unsent message, as stored under the state root."""

    slot: str
    """Identifies the draft; a slot holds at most one."""
    to: str
    text: str
    about: str = ""
    """The message that it replies to, in one line; empty if it is no reply."""
    refused: str = ""
    """The result of the last try; empty when none was made."""
    to_all: bool = False
    """It is a broadcast."""
    left: tuple[str, ...] = ()
    """The handles that a broadcast has not reached; empty before the first try."""
    at: str = ""
    """The timestamp of its last change."""


@frozen
class Drafts(Result):
    """All saved drafts, oldest first."""

    drafts: tuple[KeptDraft, ...] = ()
    faults: tuple[str, ...] = ()
    """Errors in reading them."""

    @classmethod
    def failure(cls, why: str) -> Self:
        """Return no drafts, with the reason."""
        return cls(faults=(why,))


@frozen
class LoadDrafts(Command[Drafts], name="load_drafts", access=READS):
    """Return the saved drafts."""


@frozen
class KeepDraft(Command[Outcome], name="keep_draft", access=WRITES):
    """Save a draft, replacing the one in its slot."""

    draft: KeptDraft


@frozen
class DropDraft(Command[Outcome], name="drop_draft", access=WRITES):
    """Remove the draft of a slot."""

    slot: str


@frozen
class Sheet(FaultResult):
    """A private file to open in an editor."""

    path: str = ""
    fault: str = ""
    """Why it could not be written; empty on success."""


@frozen
class LayOut(Command[Sheet], name="lay_out", access=WRITES, if_refused="no file was made"):
    """Write a text, or the whole of a message, to a private file."""

    text: str = ""
    letter: Letter | None = None


@frozen
class TakeUp(Command[Body], name="take_up", access=WRITES, if_refused=""):
    """Read the file that an editor has saved, and remove it."""

    sheet: Sheet


@frozen
class Listed(Command[Outcome], name="listed", access=WRITES):
    """Move the cursor past a poll's batch, now that all of it is on screen. The batch's own bytes determine it."""

    batch: int

    def refused(self, why: str) -> Outcome:  # noqa: ARG002
        """Report no error: a screen sends this by itself, not because the user asked."""
        return Outcome(good=True)
