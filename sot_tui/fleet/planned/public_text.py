"""What a commit or a pull request may say of an agent's task without showing it to the user first.

That is only what the user planned. Never read it from a conversation, whose prompts, title and answers may be private.
"""

from __future__ import annotations

from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.task_text import make_commit_subject
from sot_tui.fleet.planned.task_file import read_task_file

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.agent_view import AgentView


class PublicText(NamedTuple):
    """A planned task as a commit's subject and body. Both are empty for any other agent."""

    subject: str = ""
    body: str = ""


def read_public_texts(home: CommHome, environ: Mapping[str, str], agents: Iterable[AgentView]) -> dict[str, PublicText]:
    """Return the text of each agent by its id. Blocks."""
    try:
        contents = read_task_file(home, environ)
        texts = {stored.task.id: stored.own_text for stored in (*contents.finished, *contents.tasks)}
    except SotError:
        texts = {}  # a shorter message is no reason to refuse a merge
    return {agent.id: _describe_task(agent, texts) for agent in agents}


def _describe_task(agent: AgentView, texts: Mapping[str, str]) -> PublicText:
    if agent.task is None or agent.row is None:
        return PublicText()
    # Of a task that finished under an earlier release, only the first line is left.
    body = texts.get(agent.task.id) or agent.row.task_first_line
    return PublicText(make_commit_subject(agent.row.title, body), body)
