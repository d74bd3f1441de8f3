"""Commands for messages and drafts."""

import re
from enum import Enum
from typing import Self

from msgspec import field

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.records import Record
from sot_tui.client.command import READS, WRITES, Command, CommandOutcome, CommandResult, ResultWithErrorField
from sot_tui.comm import threads
from sot_tui.fleet.planned.conditions import StartCondition
lazy from sot_tui.comm import questions


class SendMessage(Command[CommandOutcome], name="send", access=WRITES, if_refused="nothing was sent"):
    """Send a message from the user's address. The result's text is a status line such as `filed -> @name`."""

    to: str
    text: str

    def is_user_only(self) -> bool:
        """Return whether only the user may send this message, because it answers an agent's question.

        Such a message contains a `[question ID` or `[answer ID` tag.
        """
        return bool(re.search(r"\[(question|answer) [0-9a-f]{8}", self.text))

    def build_failure(self, reason: str) -> CommandOutcome:
        """Return a failure result whose text is the mail protocol's `FAILED ...` line."""
        return CommandOutcome.failure(f"FAILED -> @{self.to}: {reason}")


class MessageKind(Enum):
    """Whether an inbox line is addressed to the inbox's owner, is a broadcast, or is neither (FRM-11, FRM-12)."""

    DIRECTED = "directed"
    BROADCAST = "broadcast"
    OTHER = "other"
    """Addressed to another handle or to nobody, or sent by the handle itself. Shown, but never counted."""
    UNPARSED = "unparsed"
    """A line that is not a strict JSON object."""


class YesNoUnknown(Enum):
    """A yes-or-no property of a message that may also be unknown. Unknown is never shown as "no"."""

    YES = "yes"
    NO = "no"
    UNKNOWN = "unknown"


class InboxMessage(Record):
    """One complete line of an inbox. All of its text is untrusted."""

    line: int
    """The line number in the inbox, starting at 1."""
    kind: MessageKind
    sender: str
    to: str
    repo: str
    text: str
    """The first `HEAD_CHARS` characters; `ReadMessage` returns more."""
    at: str
    """The timestamp that the sender wrote."""
    read: bool
    """Whether its recipient had read this message when the page was read."""
    inbox: str = ""
    """The handle whose inbox contains the message."""
    mark: str = ""
    """`<crc>-<len>` of the line. Needed because a new or truncated inbox reuses line numbers."""
    chars: int = 0
    """The length of the whole text."""
    opened: bool = False
    """Whether the user has opened the message. Only the dashboard tracks this; sessions do not see it."""
    was_woken: YesNoUnknown = field(default=YesNoUnknown.UNKNOWN, name="rung")
    """Whether the wake line was typed into the recipient's terminal for this message."""
    was_skipped: bool = False
    """Whether it will never be read, because a new agent got the address of its recipient."""

    @property
    def is_complete(self) -> bool:
        """Return whether `text` is the whole message."""
        return self.chars <= len(self.text)

    @property
    def key(self) -> str:
        """Identifies the message, whatever its flags say and however much of its text is loaded."""
        return f"{self.inbox}/{self.line}/{self.mark}"

    @property
    def sent_at(self) -> float:
        """0 if the timestamp is not valid."""
        return parse_timestamp(self.at) or 0.0

    @property
    def thread(self) -> threads.ThreadId:
        return threads.identify_thread(self.sender, self.inbox, is_broadcast=self.kind is MessageKind.BROADCAST)

    @property
    def as_copy(self) -> threads.BroadcastCopy:
        return threads.BroadcastCopy((self.sender, self.chars, self.text), self.sent_at, self.inbox)

    @property
    def preview(self) -> str:
        """The first line of the sender's own words."""
        _, _, words = questions.split_message(self.text)
        return threads.extract_first_unquoted_line(words)


HEAD_CHARS = 4000
"""How many characters of each message an inbox page includes; most messages are shorter."""
BODY_CHARS = 100_000
"""The most characters of a message that a screen shows. An editor gets the full text."""


class MessagePage(CommandResult):
    """Some lines of one inbox, oldest first."""

    handle: str
    messages: tuple[InboxMessage, ...] = field(default=(), name="letters")
    total: int = 0
    """The number of complete lines in the inbox."""
    batch: int = 0
    """Identifies the batch that a poll read, for `MarkMessageBatchRead`; 0 after a peek or if nothing was new."""
    notes: tuple[str, ...] = ()
    """Warnings for the reader, such as a cursor that was moved back or a lock error."""
    busy: bool = False
    """The inbox is being written: try again, nothing was skipped."""
    error: str = field(default="", name="fault")
    """Why the inbox could not be read; empty on success."""
    waiting: tuple[int, ...] = ()
    """Line numbers of messages to the user that an earlier poll listed and that are still unopened, oldest first."""


class ReadInbox(Command[MessagePage], name="open_mail", access=READS):
    """Return a page of an inbox's messages, without marking any as read.

    If `poll` is set, the result also records which messages are new, so that `MarkMessageBatchRead` can mark them as
    read later. `poll` is allowed only on the user's own inbox.
    """

    handle: str
    newest: int = 500
    poll: bool = False
    before: int = 0
    """Peek at the lines before this one, instead of the newest."""

    def build_failure(self, reason: str) -> MessagePage:
        return MessagePage(self.handle, error=reason)


class MessageBody(ResultWithErrorField):
    """The text of one message, or the error that prevented reading it."""

    text: str = ""
    """At most `BODY_CHARS` characters."""
    chars: int = 0
    """The length of the whole text."""
    error: str = ""
    """The error message; empty on success."""


class ReadMessage(Command[MessageBody], name="read_letter", access=READS):
    """Return the text of a message that was truncated in its inbox page."""

    message: InboxMessage = field(name="letter")


class MarkMessageOpened(Command[CommandOutcome], name="mark_opened", access=WRITES):
    """Record in sot-tui's state directory that the user has opened this message."""

    message: InboxMessage = field(name="letter")

    def build_refusal(self, reason: str) -> CommandOutcome:  # noqa: ARG002
        """Report success even when the engine refuses to run this command.

        The dashboard sends it automatically, so the user should not see an error.
        """
        return CommandOutcome(succeeded=True)


MAX_THREADS = 2000
"""The most threads that a screen lists for one machine."""


class ThreadSummary(Record):
    thread: threads.ThreadId
    latest: InboxMessage
    """Its text may be no more than its preview."""
    unread: int = 0
    """The thread's share of `InboxSummary.unseen_count` for the user."""
    has_unshown: bool = False
    """Whether it has anything that the user was not shown, even if that does not count, such as a broadcast."""


class ThreadList(ResultWithErrorField):
    """The threads with unread messages for the user, and then the others, each newest first."""

    threads: tuple[ThreadSummary, ...] = ()
    left_out: int = 0
    notes: tuple[str, ...] = ()
    """Inboxes that could not be read."""
    error: str = ""
    code: str = ""
    """As in `CommandOutcome`."""


class ListThreads(Command[ThreadList], name="list_threads", access=READS):
    party: str = ""
    """If set, only the threads in which this address has sent or received something."""
    limit: int = MAX_THREADS


class ThreadStart(Enum):
    FIRST = "first"
    LAST = "last"
    NEW = "new"
    """The first message that the user has not been shown, or else the last."""


class ThreadPage(ResultWithErrorField):
    """A part of a thread, oldest first. `opened` is false only for a message to the user that is new to them."""

    messages: tuple[InboxMessage, ...] = ()
    earlier: int = 0
    later: int = 0
    """How many messages the thread has before and after these."""
    notes: tuple[str, ...] = ()
    """Inboxes that could not be read."""
    error: str = ""
    code: str = ""
    """As in `CommandOutcome`."""


class ReadThread(Command[ThreadPage], name="read_thread", access=READS):
    """Return the message `around`, or else the one at `start`, with up to `reach` messages on each side."""

    thread: threads.ThreadId
    around: InboxMessage | None = None
    start: ThreadStart = ThreadStart.NEW
    reach: int = 40


class MarkMessagesShown(Command[CommandOutcome], name="mark_shown", access=WRITES):
    """Record that the user has seen these messages of theirs, and move their cursor as far as all lines were shown."""

    messages: tuple[InboxMessage, ...]


class MailSearchPosition(Record):
    """Where a mail search continues: the inboxes still to search, and an offset in the first of them."""

    left: tuple[str, ...]
    end: int | None = None
    """The byte offset at which the next read of the first inbox ends; None is the end of the file."""
    seen: int = 0
    """How many inboxes have been searched."""
    hits: int = 0
    """Messages found in the first inbox so far."""


class MailSearchResult(CommandResult):
    """The messages that one `SearchMail` call found, newest first within each inbox."""

    messages: tuple[InboxMessage, ...] = field(default=(), name="letters")
    next: MailSearchPosition | None = None
    """Where the search continues; None when it is complete."""
    notes: tuple[str, ...] = ()
    """Inboxes that could not be read, or that hold more than is shown."""

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls(notes=(reason,))


class SearchMail(Command[MailSearchResult], name="search", access=READS):
    """Search the next part of all inboxes. To continue, pass `MailSearchResult.next`. Nothing is marked as read."""

    words: tuple[str, ...] = ()
    """Each must occur in the message, its sender, recipient or project, in any case."""
    sender: str = ""
    """Only messages from this sender."""
    owner: str = ""
    """Only messages in this handle's inbox, or sent by it."""
    position: MailSearchPosition | None = field(default=None, name="spot")


class BroadcastResult(CommandResult):
    """Whom a broadcast has reached. `succeeded` means that every recipient has a copy."""

    succeeded: bool = field(name="good")
    message: str = field(name="sentence")
    """How many handles the broadcast reached, or why it was not attempted."""
    failed: tuple[str, ...] = ()
    """The FAILED line for each handle that did not get a copy."""
    left: tuple[str, ...] = ()
    """The handles that did not get a copy, in the same order, for a retry."""
    reached: int = 0
    """How many handles have a copy now."""


class SendBroadcast(Command[BroadcastResult], name="broadcast", access=WRITES, if_refused="nothing was sent"):
    """Send a copy of a message from the user to every other address."""

    text: str
    only: tuple[str, ...] = ()
    """The handles that an earlier attempt did not reach; empty means all."""

    def build_failure(self, reason: str) -> BroadcastResult:
        """Return a failure result with the mail protocol's `FAILED ...` line, and keep the recipients for a retry."""
        return BroadcastResult(succeeded=False, message=f"FAILED -> --broadcast: {reason}", left=self.only)


class SavedDraft(Record):
    """An unsent message, as stored in sot-tui's state directory."""

    slot: str
    """Identifies the draft; a slot holds at most one."""
    to: str
    text: str
    about: str = ""
    """A one-line summary of the message being replied to; empty if the draft is not a reply."""
    refused: str = ""
    """The result of the last attempt to send; empty if there was none."""
    to_all: bool = False
    """Whether the draft is a broadcast."""
    left: tuple[str, ...] = ()
    """The handles that a broadcast has not reached; empty before the first attempt."""
    at: str = ""
    """The timestamp of the last change."""
    when: StartCondition | None = None
    """What a prompt is to wait for."""
    merge_batch: str | None = None
    """For a commit's message, the queued merge that is to use it. `left` then holds the agent's id."""


class SavedDraftList(CommandResult):
    """All saved drafts, oldest first."""

    drafts: tuple[SavedDraft, ...] = ()
    errors: tuple[str, ...] = field(default=(), name="faults")
    """Errors that occurred while reading the drafts."""

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls(errors=(reason,))


class LoadDrafts(Command[SavedDraftList], name="load_drafts", access=READS):
    """Return the saved drafts."""


class SaveDraft(Command[CommandOutcome], name="keep_draft", access=WRITES):
    """Save an unsent message as a draft, replacing any earlier draft with the same `slot` key."""

    draft: SavedDraft


class DeleteDraft(Command[CommandOutcome], name="drop_draft", access=WRITES):
    slot: str


class EditorTempFile(ResultWithErrorField):
    """The path of a private file in which the user can edit text with an external editor, or an error."""

    path: str = ""
    error: str = ""
    """The error message; empty on success."""


class CreateTempFileForEditor(Command[EditorTempFile], name="lay_out", access=WRITES, if_refused="no file was made"):
    """Write `text`, or the full text of an inbox message, to a private file that the user can open in an editor."""

    text: str = ""
    message: InboxMessage | None = field(default=None, name="letter")


class ReadAndDeleteEditorFile(Command[MessageBody], name="take_up", access=WRITES, if_refused=""):
    """Read the file that an editor has saved, and remove it."""

    path: EditorTempFile = field(name="sheet")


class MarkMessageBatchRead(Command[CommandOutcome], name="listed", access=WRITES):
    """Mark a batch of messages that `ReadInbox` returned as read.

    The inbox's cursor moves to the end of that batch, so messages that arrived later stay unread.
    """

    batch: int

    def build_refusal(self, reason: str) -> CommandOutcome:  # noqa: ARG002
        """Report success even when the engine refuses to run this command.

        The dashboard sends it automatically, so the user should not see an error.
        """
        return CommandOutcome(succeeded=True)
