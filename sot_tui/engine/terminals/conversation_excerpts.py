"""Reads an excerpt of an agent's current conversation, also after the agent has ended."""

from collections.abc import Collection, Mapping
from contextlib import suppress

from sot_tui.agents.transcripts.reading import logs
from sot_tui.agents.transcripts.reading.entries import PROMPT, ConversationExcerpt, TranscriptEntry, read_excerpt
from sot_tui.base import paths
from sot_tui.fleet.queries.agent_log import find_transcript
from sot_tui.history.removed_agents import HAND_OVER_FOLDER
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

TASK_FILE = "task.txt"


def hand_over_folder(environ: Mapping[str, str], row: str) -> str:
    return f"{paths.row_folder(environ, row)}/{HAND_OVER_FOLDER}"


def read_agent_conversation(
    core: EngineCore, agent: AgentView, kinds: Collection[str], max_chars: int
) -> ConversationExcerpt:
    """Return the excerpt, which is empty if the agent has no log that we can read. Blocks, and raises OSError."""
    kind, path, conversation = find_transcript(core.home, core.environ, agent)
    if not path:
        return ConversationExcerpt()
    try:
        excerpt = read_excerpt(logs.open_transcript(kind, path, conversation), kinds, max_chars)
    except FileNotFoundError:  # an agent creates its log at the first prompt
        return ConversationExcerpt()
    if not agent.row:
        return excerpt
    folder = hand_over_folder(core.environ, agent.row.id)
    if folder in excerpt.first_prompt:
        # A successor's first prompt only points to the task.
        with suppress(FileNotFoundError), open(f"{folder}/{TASK_FILE}", encoding="utf-8", errors="replace") as task:
            newest = (TranscriptEntry(PROMPT, excerpt.first_prompt), *excerpt.newest)
            return excerpt.replace(first_prompt=task.read(max_chars), newest=newest)
    return excerpt


def read_prompts_since(core: EngineCore, agent: AgentView, since: float) -> list[str] | None:
    """Return the prompts logged in or after that second, or None if no log is known. Blocks, and raises OSError."""
    kind, path, conversation = find_transcript(core.home, core.environ, agent)
    if not path:
        return None
    log = logs.open_transcript(kind, path, conversation)
    position = None
    prompts: list[str] = []
    while True:
        page = log.read_page_before(position)
        prompts += (entry.text for entry in page.entries if entry.kind == PROMPT and entry.at >= int(since))
        if not page.has_more or any(entry.at < int(since) for entry in page.entries):
            return prompts
        position = page.start
