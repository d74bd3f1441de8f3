"""Finds the last conversation of a Gemini CLI, pi or opencode process. These agents do not report new conversations.

Each agent prints the conversation's id when it exits. After a crash or reboot there is no such output. The fallback is
the conversation that was written last in the agent's working directory while the agent ran. The agents' files are never
modified.
"""

from __future__ import annotations

import os
import re
from contextlib import closing, suppress
from glob import escape, glob
from itertools import islice

from sot_tui.agents import conversations, gemini, opencode, pi
from sot_tui.agents.sessions.session import READ_BYTES, get_nested_text, parse_json_object, parse_timestamp
from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from typing import Any

    from sot_tui.agents.definition import AgentDefinition

_SLACK_SECS = 1.0
"""Some of the agents' times are read in whole seconds."""
_FIRST_RECORDS = 50


class _ConversationCandidate(NamedTuple):
    id: str
    created: float
    written: float
    is_empty: bool = False


def find_last_conversation(
    definition: AgentDefinition,
    environ: Mapping[str, str],
    folder: str,
    span: tuple[float, float] | None,
    screen: Sequence[str],
) -> str | None:
    """Return the id of an exited agent's last conversation, "" if that conversation is empty, or None if none is found.

    `span` holds the times at which the agent started and ended, and `screen` is its final screen. Without a span,
    only an id on that screen counts.
    """
    ended = span[1] + _SLACK_SECS if span else float("inf")
    stored = list(_READERS[definition.key](definition, environ, os.path.realpath(folder)))
    printed_ids = re.findall(definition.farewell, "\n".join(screen))[-1:]
    candidates = [candidate for candidate in stored if candidate.id in printed_ids]
    if span and not candidates:
        began = span[0] - _SLACK_SECS
        candidates = [
            candidate
            for candidate in stored
            if began <= candidate.written <= ended or began <= candidate.created <= ended
        ]
    # A write after this agent had ended was another process's, so it must not decide.
    newest = max(candidates, key=lambda candidate: (min(candidate.written, ended), candidate.created), default=None)
    if newest is None or not conversations.is_valid_conversation_id(newest.id):
        return None
    return "" if newest.is_empty else newest.id


def _read_first_log_records(pattern: str) -> Iterator[tuple[list[dict[str, Any]], float]]:
    """Yield (first few records, modification time) for each log file that matches the glob `pattern`."""
    for path in filter(os.path.isfile, glob(pattern)):
        with suppress(OSError), open(path, "rb") as file:
            lines = islice(iter(lambda: file.readline(READ_BYTES), b""), _FIRST_RECORDS)
            # The extra record gives even an empty file a first record.
            yield [*map(parse_json_object, lines), {}], os.fstat(file.fileno()).st_mtime


def _list_gemini_conversations(
    definition: AgentDefinition, environ: Mapping[str, str], folder: str
) -> Iterator[_ConversationCandidate]:
    for marker in filter(
        os.path.isfile, glob(os.path.join(escape(definition.config_folder(environ)), "tmp/*/.project_root"))
    ):
        with suppress(OSError), open(marker, "rb") as file:
            if os.fsdecode(file.read(8192)).strip() != folder:
                continue
            for (head, *records), written in _read_first_log_records(
                f"{escape(os.path.dirname(marker))}/chats/session-*.jsonl"
            ):
                if get_nested_text(head, "kind") in {"main", ""}:
                    is_empty = not any(map(_is_gemini_message, records))
                    yield _ConversationCandidate(
                        get_nested_text(head, "sessionId"), parse_timestamp(head.get("startTime")), written, is_empty
                    )


def _is_gemini_message(record: dict[str, Any]) -> bool:
    """Return whether a Gemini CLI record is a prompt or an answer.

    Slash commands do not count, nor does the session context with which every log starts.
    """
    content = record.get("content")
    message = get_nested_text(content[0], "text") if isinstance(content, list) and content else get_nested_text(content)
    kind = get_nested_text(record, "type")
    return kind == "gemini" or (kind == "user" and not message.startswith(("<session_context>", "/")))


def _list_pi_conversations(
    definition: AgentDefinition, environ: Mapping[str, str], folder: str
) -> Iterator[_ConversationCandidate]:
    name = re.sub(r"[/\\:]", "-", folder.removeprefix("/"))
    sessions = environ.get("PI_CODING_AGENT_SESSION_DIR") or f"{definition.config_folder(environ)}/sessions/--{name}--"
    for (head, *_), written in _read_first_log_records(f"{escape(sessions)}/*.jsonl"):
        if get_nested_text(head, "cwd") == folder:
            yield _ConversationCandidate(get_nested_text(head, "id"), parse_timestamp(head.get("timestamp")), written)


def _list_opencode_conversations(
    _table: AgentDefinition, environ: Mapping[str, str], folder: str
) -> Iterator[_ConversationCandidate]:
    import sqlite3  # noqa: PLC0415  (only this agent needs it)
    from urllib.parse import quote  # noqa: PLC0415  (as above)

    data = environ.get("XDG_DATA_HOME") or f"{paths.home_folder(environ)}/.local/share"
    path = os.path.join(data, "opencode", environ.get("OPENCODE_DB", "opencode.db"))
    for table in ("session_v2", "session"):  # opencode 2, then opencode 1
        query = f"SELECT id, time_created, time_updated FROM {table} WHERE directory = ? AND parent_id IS NULL"  # noqa: S608
        with suppress(sqlite3.Error), closing(sqlite3.connect(f"file:{quote(path)}?mode=ro", uri=True)) as database:
            for name, created, written in database.execute(query, (folder,)).fetchall():
                yield _ConversationCandidate(str(name), parse_timestamp(created, 1000), parse_timestamp(written, 1000))


_READERS = {
    gemini.TABLE.key: _list_gemini_conversations,
    pi.TABLE.key: _list_pi_conversations,
    opencode.TABLE.key: _list_opencode_conversations,
}
