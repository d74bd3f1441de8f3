"""Values passed between the conversation view and its worker thread. This module imports no Markdown parser."""

from collections.abc import Mapping

lazy from rich.style import Style
lazy from textual.strip import Strip

from sot_tui.agents import catalog
from sot_tui.base.records import Record
lazy from sot_tui.agents.transcripts.reading import logs
lazy from sot_tui.agents.transcripts.reading.entries import TranscriptEntry
lazy from sot_tui.engine.client import EngineClient
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import DashboardState, MachineState

SEARCHING = "Searching …"
NO_MORE_MATCHES = "No more matches"
NOT_FOUND = "Not found; tool output is not searched"
NOT_SEARCHED = "The conversation could not be searched"


class Transcript(Record):
    """Identifies a conversation to show, and the position to open it at."""

    agent: str
    path: str = ""
    id: str = ""
    excerpt: tuple[TranscriptEntry, ...] = ()
    """Entries to show, from the top, instead of reading a log file."""
    line: int = 0
    """The line of the log file to open at, or 0 for the end."""
    search_terms: tuple[str, ...] = ()
    """Lowercase words to highlight."""
    remote_client: EngineClient | None = None
    """The engine that reads the log, if it is on another machine. `path` is then never opened here."""
    has_unknown_format: bool = False
    """The engine has found that it does not understand the log."""

    @property
    def agent_display_name(self) -> str:
        """The agent's display name, shown above its answers."""
        return catalog.get_agent_definition(self.agent).name


def get_client_if_machine_is_remote(machine: MachineState) -> EngineClient | None:
    """Return the client through which a machine's conversation logs are read, or None if they are on this disk."""
    return machine.client if machine.name else None


def transcript_for_agent(dashboard: DashboardState, line: AgentListEntry | None) -> Transcript | None:
    """Return an agent's conversation, or None if it has no log in a supported format."""
    machine = dashboard.get_machine(line)
    session = line.agent.session if line else None
    if line is None or session is None or not session.transcript:
        return None
    if not logs.has_transcript_reader(session.agent):
        return None
    warning = machine.fleet.format_warnings.get(line.agent.id)
    return Transcript(
        session.agent,
        session.transcript,
        session.id,
        remote_client=get_client_if_machine_is_remote(machine),
        has_unknown_format=warning is not None and warning.is_about_log,
    )


class RenderOptions(Record):
    """The size and styles that a conversation is rendered for."""

    width: int
    height: int
    styles: Mapping[str, Style]


class VisibleConversationLines(Record):
    """The rendered lines that are currently visible, with the scroll and search state."""

    lines: tuple[Strip, ...] = ()
    at_end: bool = True
    answer: str = ""
    """The Markdown source of the last visible answer."""
    search_terms: tuple[str, ...] = ()
    match_line: int | None = None
    """Index of the line with the current search match."""
    search_state: str = ""
    is_partial: bool = False
    """Whether rendering ran out of time, in which case the view should request another frame."""
