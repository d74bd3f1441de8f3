"""Tells a log whose format has changed from one in which nothing has been said yet.

Agents log their settings before the first prompt, and often add new kinds of record. So neither a log without messages
nor an unknown record proves anything alone.
"""

import os
import re
from functools import lru_cache

from sot_tui.agents import claude, codex, copilot, gemini, pi
from sot_tui.agents.sessions.session import get_nested_text, parse_json_object
from sot_tui.agents.transcripts.reading import logs
from sot_tui.agents.transcripts.reading.entries import PROMPT

_KNOWN_TYPES = {
    claude.TABLE.key: "user|assistant|system|attachment|summary|progress|mode|[a-z]+(?:-[a-z]+)+",
    codex.TABLE.key: "session_meta|turn_context|world_state|response_item|event_msg|token_usage_record|compacted",
    copilot.TABLE.key: r"abort|(?:session|system|user|assistant|tool|hook|permission|subagent)\..+",
    gemini.TABLE.key: "|user|gemini|info|warning|error",
    pi.TABLE.key: r"session|session_info|message|compaction|custom|label|\w+_change",
}
"""Each fully matches the `type` of an agent's records. Claude Code has many for its own notes, such as `ai-title`."""
_REPLY = re.compile(rb'": ?"assistant"')
"""The role that marks a model's reply in nearly every format. Inside a message's text, the quotes would be escaped."""
_HIDDEN_REPLY = re.compile(rb'"<synthetic>"|"isSidechain": ?true')
"""A reply that the agent has made up itself, or that of a sub-agent."""
_MIN_UNKNOWN_RECORDS = 2
_CACHED_LOGS = 256


def has_unknown_format(agent: str, path: str, *, is_mid_turn: bool = False) -> bool:
    """Return whether the end of a log holds a conversation that we cannot show. False if it cannot be opened."""
    if agent not in _KNOWN_TYPES:
        return False
    try:
        status = os.stat(path)
        return _check_log(agent, path, (status.st_ino, status.st_size, status.st_mtime_ns), is_mid_turn=is_mid_turn)
    except OSError, ValueError:
        return False


@lru_cache(maxsize=_CACHED_LOGS)
def _check_log(agent: str, path: str, _version: tuple[int, int, int], *, is_mid_turn: bool) -> bool:
    """Go back from the end of the log, to the last output of the agent that we can show."""
    lines = logs.read_last_lines(path)
    unknown_records = 0
    has_prompt = False
    has_unshown_reply = False
    for line in reversed(lines):
        record = parse_json_object(line.decode("utf-8", "replace").encode())
        kinds = {entry.kind for entry in logs.PARSERS[agent](record) if entry.text or entry.verb}
        if kinds - {PROMPT}:
            return False
        has_prompt |= PROMPT in kinds
        is_known = bool(record and re.fullmatch(_KNOWN_TYPES[agent], get_nested_text(record, "type")))
        if not is_known:
            unknown_records += 1
        # A line that is no JSON may have been cut off by a crash.
        if record and _REPLY.search(line) and not _HIDDEN_REPLY.search(line):
            if not is_known:  # also if older replies can be read, as in a conversation resumed after an upgrade
                return True
            has_unshown_reply = True
    if has_unshown_reply and not is_mid_turn:  # during a turn, the reply so far may be only thoughts
        return True
    return not has_prompt and unknown_records >= max(_MIN_UNKNOWN_RECORDS, len(lines) / 2)
