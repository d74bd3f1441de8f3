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
    """Send a message as the operator; the sentence is the one result line."""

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
    """A fact about a message that may not be known; what is not known is never shown as a no."""

    YES = "yes"
    NO = "no"
    UNKNOWN = "not known"


@dataclass(frozen=True, slots=True)
class Letter:
    """One whole line of an inbox: it is filed, or it would not be there. All of its text is foreign."""

    line: int
    """Its number in the inbox, from 1."""
    kind: Kind
    sender: str
    to: str
    repo: str
    text: str
    """Its beginning, at most `HEAD_CHARS` of it; `ReadLetter` brings more."""
    at: str
    """The stamp its sender wrote."""
    read: bool
    """Whether the reader's cursor had passed it when it was looked at."""
    inbox: str = ""
    """The handle whose inbox it lies in."""
    mark: str = ""
    """`<crc>-<len>` of its line: the same number in a new or cut-back inbox is another message."""
    chars: int = 0
    """Characters of the whole text."""
    opened: bool = False
    """Whether the person has opened it: a mark of our own, which no session sees."""
    rung: Known = Known.UNKNOWN
    """Whether a wake was typed for it."""

    @property
    def whole(self) -> bool:
        """Tell whether `text` is all of it."""
        return self.chars <= len(self.text)


HEAD_CHARS = 4000
"""Characters of a message that come with a page; most messages are shorter."""
BODY_CHARS = 100_000
"""Characters of a message that are brought to a screen at all; an editor gets it whole."""


@frozen
class Page(Result):
    """Some lines of one inbox, oldest first."""

    handle: str
    letters: tuple[Letter, ...] = ()
    total: int = 0
    """Whole lines in the inbox."""
    batch: int = 0
    """Names the batch that a poll read, for `Listed`; 0 when this was a peek or there was nothing new."""
    notes: tuple[str, ...] = ()
    """What the reader must be told: a stepped-back cursor, a lock fault."""
    busy: bool = False
    """The inbox is being written: try again, nothing was skipped."""
    fault: str = ""
    """Why nothing could be read; empty when something was."""
    waiting: tuple[int, ...] = ()
    """Lines of messages to the person that a poll has listed before and nobody has opened, oldest first."""


@frozen
class OpenMail(Command[Page], name="open_mail", access=READS):
    """Read an inbox. A peek moves no cursor; a poll, which only the operator's own inbox gets, names its batch."""

    handle: str
    newest: int = 500
    poll: bool = False
    before: int = 0
    """Peek at the lines before this one, instead of the newest of all."""

    def failed(self, why: str) -> Page:
        """Return an empty page of that inbox."""
        return Page(self.handle, fault=why)


@frozen
class Body(FaultResult):
    """The text of one message."""

    text: str = ""
    """At most `BODY_CHARS` of it."""
    chars: int = 0
    """Characters of the whole."""
    fault: str = ""
    """Why there is no text; empty when there is."""


@frozen
class ReadLetter(Command[Body], name="read_letter", access=READS):
    """Bring the text of a message of which only the beginning is known."""

    letter: Letter


@frozen
class MarkOpened(Command[Outcome], name="mark_opened", access=WRITES):
    """The person has opened this message: our own mark, under the state root."""

    letter: Letter

    def refused(self, why: str) -> Outcome:  # noqa: ARG002
        """Report no error: a screen sends this by itself, not because the user asked."""
        return Outcome(good=True)


@frozen
class Spot:
    """How far a search has come: the inboxes that are left, the first of them up to a byte."""

    left: tuple[str, ...]
    end: int | None = None
    """Where the next look into the first inbox ends; None is its end."""
    seen: int = 0
    """Inboxes that were looked through."""
    hits: int = 0
    """Messages found in the first inbox so far."""


@frozen
class Found(Result):
    """What a part of a search has found, newest first inside an inbox."""

    letters: tuple[Letter, ...] = ()
    next: Spot | None = None
    """Where the search goes on; None when every inbox was looked through."""
    notes: tuple[str, ...] = ()
    """Inboxes that could not be read, or that hold more than is shown."""

    @classmethod
    def failure(cls, why: str) -> Self:
        """Return no hits, with the reason as a note."""
        return cls(notes=(why,))


@frozen
class Search(Command[Found], name="search", access=READS):
    """Look through a part of all inboxes; the same again with `Found.next` goes on. It moves nothing."""

    words: tuple[str, ...] = ()
    """Each of them stands somewhere in the message, its sender, receiver or project; case does not matter."""
    sender: str = ""
    """Only messages of this sender."""
    owner: str = ""
    """Only messages that lie in this handle's inbox, or that it sent."""
    spot: Spot | None = None


@frozen
class BroadcastDone(Result):
    """What came of a broadcast."""

    good: bool
    sentence: str
    """How many it reached, or why it was not tried."""
    failed: tuple[str, ...] = ()
    """The FAILED line of each handle that has no copy."""
    left: tuple[str, ...] = ()
    """Those handles, in the same order; sending again is for them."""
    reached: int = 0
    """How many have a copy now."""


@frozen
class Broadcast(Command[BroadcastDone], name="broadcast", access=WRITES, if_refused="nothing was sent"):
    """Send a copy to every other handle, as the operator."""

    text: str
    only: tuple[str, ...] = ()
    """Those that an earlier try did not reach; empty means all."""

    def failed(self, why: str) -> BroadcastDone:
        """Return the protocol's FAILED line, and keep the recipients for another try."""
        return BroadcastDone(good=False, sentence=f"FAILED -> --broadcast: {why}", left=self.only)


@frozen
class KeptDraft:
    """A message that is not filed yet, as it is kept under the state root."""

    slot: str
    """What it is the draft of; there is one for each."""
    to: str
    text: str
    about: str = ""
    """What it answers, in one line; empty when it answers nothing."""
    refused: str = ""
    """The result of the last try; empty when none was made."""
    to_all: bool = False
    """It is a broadcast."""
    left: tuple[str, ...] = ()
    """The handles that a broadcast has not reached; empty before the first try."""
    at: str = ""
    """When it was last changed, as a stamp."""


@frozen
class Drafts(Result):
    """Every draft that is kept, the oldest first."""

    drafts: tuple[KeptDraft, ...] = ()
    faults: tuple[str, ...] = ()
    """What could not be read."""

    @classmethod
    def failure(cls, why: str) -> Self:
        """Return no drafts, with the reason."""
        return cls(faults=(why,))


@frozen
class LoadDrafts(Command[Drafts], name="load_drafts", access=READS):
    """Bring the drafts that are kept."""


@frozen
class KeepDraft(Command[Outcome], name="keep_draft", access=WRITES):
    """Keep a draft, in the place of the one of its slot."""

    draft: KeptDraft


@frozen
class DropDraft(Command[Outcome], name="drop_draft", access=WRITES):
    """Remove the draft of a slot."""

    slot: str


@frozen
class Sheet(FaultResult):
    """A private file that an editor is to be opened with."""

    path: str = ""
    fault: str = ""
    """Why there is none; empty when there is."""


@frozen
class LayOut(Command[Sheet], name="lay_out", access=WRITES, if_refused="no file was made"):
    """Write a text, or the whole of a message, to a private file."""

    text: str = ""
    letter: Letter | None = None


@frozen
class TakeUp(Command[Body], name="take_up", access=WRITES, if_refused=""):
    """Read a sheet as the editor left it, and remove it."""

    sheet: Sheet


@frozen
class Listed(Command[Outcome], name="listed", access=WRITES):
    """The whole batch of a poll stands on the screen: write the cursor, from the batch's own bytes."""

    batch: int

    def refused(self, why: str) -> Outcome:  # noqa: ARG002
        """Report no error: a screen sends this by itself, not because the user asked."""
        return Outcome(good=True)
