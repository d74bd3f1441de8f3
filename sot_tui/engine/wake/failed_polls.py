"""Finds out from an agent's log why it has not read the mail of which it was notified."""

import re
from collections.abc import Iterable

from sot_tui.agents.transcripts.reading import logs
from sot_tui.agents.transcripts.reading.entries import CALL, NOTE, RAN, RESULT, TranscriptEntry
from sot_tui.base.clock import parse_timestamp
from sot_tui.base.text import sanitize_line
from sot_tui.fleet.queries.agent_log import find_transcript
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

ERROR_CHARS = 300
_POLL = re.compile(r"\bsot-tui'? poll\b|\bcomm-poll\.sh\b")
_EXIT_CODE = re.compile(r"\AExit code \d+\s+(?=\S)")
"""Claude Code puts this before the output of a failed command."""


def read_poll_error(core: EngineCore, agent: AgentView) -> str | None:
    """Return the untrusted error of the last poll for the unread mail, or None if the log shows none. Blocks."""
    try:
        kind, path, conversation = find_transcript(core.home, core.environ, agent)
        if not path:
            return None
        page = logs.open_transcript(kind, path, conversation).read_page_before(None)
    except OSError:
        return None
    sent_at = parse_timestamp(agent.mail.oldest) or 0.0
    error = _find_last_poll_error(entry for entry in page.entries if entry.at >= sent_at)
    if not error:
        return None
    return sanitize_line(" ".join(_EXIT_CODE.sub("", error).split()), ERROR_CHARS)


def _find_last_poll_error(entries: Iterable[TranscriptEntry]) -> str | None:
    poll_ids = set()
    error = None
    for entry in entries:
        if entry.kind == CALL and entry.verb == RAN and _POLL.search(entry.text):
            poll_ids.add(entry.id)
        elif entry.kind == RESULT and entry.id in poll_ids:
            error = entry.text if entry.failed else None
        elif entry.kind == NOTE and entry.failed and _POLL.search(entry.text):  # Codex logs no call that it rejects
            error = entry.text
    return error
