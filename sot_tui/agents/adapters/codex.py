"""The adapter of Codex."""

# ruff: noqa: PLC0415  (hooks load this module, so a capability imports its own code)

from __future__ import annotations

from sot_tui.agents.adapters.interface import AgentAdapter
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import CachedFileReader
    from sot_tui.agents.transcripts.events import TranscriptFormat


class CodexAdapter(AgentAdapter):
    def load_transcript_format(self) -> TranscriptFormat:
        from sot_tui.agents.transcripts.codex_records import FORMAT

        return FORMAT

    def read_conversation_names(self, files: CachedFileReader, folder: str) -> dict[str, str]:
        from sot_tui.agents.sessions import codex_files

        return codex_files.read_thread_names(files, folder)
