"""Reads and words the messages that a task has sent and got, for its page."""

from collections.abc import Sequence

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.program import NAME
from sot_tui.comm.names import NOTICE_SENDER
from sot_tui.engine.client import EngineClient, InboxMessage, MessageKind, SearchMail
from sot_tui.fleet import labels
from sot_tui.fleet.overview import quote_title
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.comm import questions
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_MAX_SEARCHES = 20
"""Each covers about a megabyte of inboxes, the most recently changed first."""
_MAX_SHOWN = 20
_MAX_CHARS = 600


async def read_task_messages(client: EngineClient, agent: AgentView) -> list[InboxMessage]:
    """Return the directed messages to and from a task, oldest first."""
    if not agent.address:
        return []
    found: list[InboxMessage] = []
    position = None
    for _ in range(_MAX_SEARCHES):
        result = await client.run_command(SearchMail(owner=agent.address, position=position))
        found += result.messages
        position = result.next
        if position is None:
            break
    # An earlier task may have had the same address. Its messages are left out, except unread ones, which this task will
    # get.
    since = int(agent.task.planned_at) if agent.task and agent.task.planned_at else 0
    own = (
        message
        for message in found
        if message.kind is MessageKind.DIRECTED
        and agent.address in {message.sender, message.inbox}
        and ((parse_timestamp(message.at) or 0.0) >= since or _is_unread_by(agent, message))
    )
    return sorted(own, key=lambda message: (message.at, message.line))


def describe_messages(fleet: Fleet, agent: AgentView, messages: Sequence[InboxMessage]) -> str:
    lines = [_describe_message(fleet, agent, message) for message in messages[-_MAX_SHOWN:]]
    if len(messages) > _MAX_SHOWN:
        lines.insert(0, f"({len(messages) - _MAX_SHOWN} earlier ones are left out)")
    ended = agent.task.ended_exchanges if agent.task else ()
    lines += [f"Its thread with {_name_agent(fleet, other)} was ended: neither changed a file." for other in ended]
    return "\n".join(lines)


def _describe_message(fleet: Fleet, agent: AgentView, message: InboxMessage) -> str:
    """Return one line such as "Asked @bob (open): …", from the point of view of `agent`."""
    is_received = message.inbox == agent.address
    kind, question_id, text = questions.split_message(message.text)
    other = _name_agent(fleet, message.sender if is_received else message.inbox, message.sent_at)
    if kind == questions.QUESTION:
        opening = f"Asked by {other}" if is_received else f"Asked {other}"
    elif kind == questions.ANSWER:
        opening = f"Answer from {other}" if is_received else f"Answer to {other}"
    else:
        opening = f"From {other}" if is_received else f"To {other}"
    inbox = fleet.get_mail(message.inbox)
    open_ids = {question.id for question in inbox.asked} | {question.id for question in inbox.questions}
    if not message.read and message.inbox != fleet.operator:
        opening += " (unread)"
    elif kind == questions.QUESTION and question_id in open_ids:
        opening += " (open)"
    text = " ".join(text.split())
    return f"{opening}: {text[:_MAX_CHARS]}…" if len(text) > _MAX_CHARS else f"{opening}: {text}"


def _is_unread_by(agent: AgentView, message: InboxMessage) -> bool:
    return message.inbox == agent.address and not message.read


def _name_agent(fleet: Fleet, address: str, at: float = 0.0) -> str:
    if address == fleet.operator:
        return "you"
    if address == NOTICE_SENDER:
        return NAME
    agent = get_roster(fleet).at_address(address)
    if labels.is_before_agent(agent, at):
        return f"@{address}"
    title = labels.build_agent_label_from_unique_name(agent, "", "").title if agent.row else ""
    name = quote_title(title) if title else f"@{address}"
    return f"{labels.find_program_at_address(fleet, address)} {name}".lstrip()
