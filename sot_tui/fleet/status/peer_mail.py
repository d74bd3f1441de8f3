"""The mail between agents, as far as it concerns their tasks: what is unread, and which questions are open."""

from collections import Counter
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.errors import UnreadableError
from sot_tui.base.plurals import pluralize
from sot_tui.comm.names import NOTICE_SENDER
from sot_tui.fleet.identity_cache import cache_last_result
from sot_tui.fleet.values.mail import InboxSummary, PeerQuestion
lazy from sot_tui.comm import frames, inbox_pages, questions
lazy from sot_tui.comm.frames import ParsedInboxMessage
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView

_TAIL_LINES = 20


def read_peer_mail(home: CommHome, handle: str, mail: InboxSummary) -> InboxSummary:
    """Return an agent's inbox summary with its open questions and the time of its newest unread message."""
    if mail.unread:
        newest = _read_newest_message(home, handle)
        sent_at = parse_timestamp(newest.ts if newest else "") or parse_timestamp(mail.oldest) or 0.0
        kind, _, _ = questions.split_message(newest.msg if newest else "")
        is_notice = newest is not None and newest.sender == NOTICE_SENDER  # such as the outcome of a proposal
        is_reply = is_notice or kind in {questions.ANSWER, questions.UNANSWERED}
        mail = mail.replace(newest_at=sent_at, replied_at=sent_at if is_reply else 0.0)
    with suppress(UnreadableError):  # counting reports an inbox that cannot be read
        asked = questions.read_open_questions(home, handle) if mail.total else []
        mail = mail.replace(
            asked=tuple(
                PeerQuestion(question.id, question.asker, handle, question.one_line_title, question.since)
                for question in asked
            )
        )
    return mail


def _read_newest_message(home: CommHome, handle: str) -> ParsedInboxMessage | None:
    page = inbox_pages.read_inbox_page_without_marking_read(home, handle, _TAIL_LINES, max_bytes=1 << 16)
    for entry in reversed(page.lines) if isinstance(page, inbox_pages.InboxPage) else ():
        frame = frames.parse_inbox_line(entry.line)
        if frame and frames.is_message_addressed_to(entry.line, handle):
            return frame
    return None


@cache_last_result
def group_questions_by_asker(mail: Mapping[str, InboxSummary]) -> Mapping[str, list[PeerQuestion]]:
    by_asker: dict[str, list[PeerQuestion]] = {}
    for summary in mail.values():
        for question in summary.asked:
            by_asker.setdefault(question.asker, []).append(question)
    return by_asker


def describe_open_mail(agent: AgentView) -> str:
    """Say what is left open in an agent's inbox, as in "2 unread messages and 1 open question"."""
    counts = ((agent.mail.unread, "unread message"), (len(agent.mail.asked), "open question"))
    return " and ".join(pluralize(count, noun) for count, noun in counts if count)


def format_mail_notes(agent: AgentView, *, narrow: bool) -> str:
    """Return short notes on open mail for a task's line. A `narrow` line has room only for the most pressing part."""
    notes = []
    if agent.mail.asked:
        notes.append(f"{len(agent.mail.asked)} to answer")
    if agent.mail.unread:
        notes.append(f"{agent.mail.unread} unread")
    if agent.task and agent.task.ended_exchanges:
        notes.append("thread ended")
    return ", ".join(notes[:1] if narrow else notes)


def count_senders(home: CommHome, agent: AgentView, lines: int) -> Counter[str]:
    """Count who has sent the directed messages among the newest lines that the fleet knows of."""
    page = inbox_pages.read_inbox_page_without_marking_read(home, agent.address, lines, agent.mail.total + 1)
    entries = page.lines if isinstance(page, inbox_pages.InboxPage) else []
    directed = (entry.line for entry in entries if frames.is_message_addressed_to(entry.line, agent.address))
    parsed = map(frames.parse_inbox_line, directed)
    return Counter(frame.sender for frame in parsed if frame and frame.sender != NOTICE_SENDER)
