"""What sot-tui can do with an agent. Facts that need no code are in its `AgentDefinition`."""

# ruff: noqa: ARG002  (the defaults ignore their arguments)

from __future__ import annotations

from sot_tui.agents.report import NO_REPORT
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.agents.report import StatusReport
    from sot_tui.agents.sessions.session import CachedFileReader
    from sot_tui.agents.transcripts.events import TranscriptFormat


class AgentAdapter:
    """An agent's capabilities. Each default stands for an agent that lacks the capability.

    Adapters keep no state, and their methods may block. `folder` is always a config folder of the agent.
    """

    def load_transcript_format(self) -> TranscriptFormat | None:
        """Return how to find and search past conversations."""
        return None

    def read_conversation_names(self, files: CachedFileReader, folder: str) -> dict[str, str]:
        """Return the names that are stored outside the transcripts, by conversation id."""
        return {}

    def read_status(self, files: CachedFileReader, folder: str, pid: int) -> StatusReport:
        """Read what one process is doing now, without a scan of all sessions."""
        return NO_REPORT
