"""The counts and open questions of an inbox, and why its agent has not been notified."""

from enum import Enum

from msgspec import field

from sot_tui.base.records import Record
from sot_tui.fleet.values.requests import PendingAgentRequest

MAIL_SECS = 60.0
"""How long new mail is expected to start a turn. After that it is only shown as unread."""


class MailCountStatus(Enum):
    """Whether counting an inbox's unread mail succeeded."""

    UNKNOWN = "unknown"
    COUNTED = "counted"
    BUSY = "busy"
    FAULT = "fault"

    @property
    def description(self) -> str:
        return _MAIL_COUNT_STATUS_WORDS.get(self, self.value)


_MAIL_COUNT_STATUS_WORDS = {
    MailCountStatus.UNKNOWN: "not counted yet",
    MailCountStatus.BUSY: "the inbox is being written",
    MailCountStatus.FAULT: "could not be counted",
}


class PeerQuestion(Record):
    """A question from the address `asker` to the agent `to` that has had no reply yet. Its title is untrusted."""

    id: str
    asker: str
    to: str
    title: str
    since: float

    def is_awaited_after(self, prompted_at: float) -> bool:
        """A later prompt has told the asker to go on without the answer."""
        return self.since >= int(prompted_at)  # the time of a message has whole seconds


class InboxSummary(Record):
    """The message counts and open questions of one inbox.

    `count_status` says whether the last count succeeded, and so whether the numbers are current.
    """

    count_status: MailCountStatus = field(default=MailCountStatus.UNKNOWN, name="trust")
    unread: int = 0
    """Lines past the cursor that are addressed to the handle by someone else; the last good number when not COUNTED."""
    oldest: str = ""
    """The sender's timestamp on the oldest unread message; empty if none or unknown."""
    error: str = field(default="", name="words")
    """Why counting failed; empty otherwise."""
    total: int = 0
    """Complete lines in the inbox, for any recipient; the last good number when not COUNTED."""
    waiting: int = 0
    """Messages to the user that a poll has listed but the user has not opened; 0 for other handles."""
    waiting_since: str = ""
    """The timestamp of the oldest `waiting` message. Without any, that of the oldest news, if `oldest` may not be."""
    questions: tuple[PendingAgentRequest, ...] = ()
    """The open questions to the user, oldest first; empty for other handles."""
    not_news: int = 0
    """How many of the unread and waiting messages were opened, or are questions that are answered or shown as needs."""
    asked: tuple[PeerQuestion, ...] = ()
    """The open questions to an agent, oldest first; empty for the user."""
    newest_at: float = 0.0
    """When an agent's newest unread message was sent; 0 from an engine that does not resume tasks for mail."""
    replied_at: float = 0.0
    """`newest_at`, if that message is the reply to a question, or a notice from sot-tui."""

    @property
    def unseen_count(self) -> int:
        """The number of messages that the recipient has not seen, including those listed by `poll` but not opened."""
        return max(0, self.unread + self.waiting - self.not_news)

    @property
    def oldest_unseen_at(self) -> str:
        """The timestamp of the oldest message that the recipient has not seen.

        Messages that `poll` has listed but that were not opened count too, and are always older than the unread ones.
        """
        return self.waiting_since or self.oldest


class MailNoticeFailure(Record):
    """Why an agent with unread mail has not been notified of it or has not read it, and since when."""

    reason: str
    since: float
    """Seconds since the epoch."""
