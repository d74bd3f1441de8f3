"""Finds the last conversation of a Gemini CLI, pi or opencode process. These agents do not report new conversations.

Each agent prints the conversation's id when it exits. After a crash or reboot there is no such output, and the id that
was stored for the terminal counts. The folder's newest conversation never does, since it may be another terminal's.
The agents' files are never modified.
"""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, suppress
from glob import escape, glob
from itertools import islice
from typing import Any
lazy import sqlite3
lazy from urllib.parse import quote

from sot_tui.agents import conversations, gemini, opencode, pi
from sot_tui.agents.sessions.session import READ_BYTES, get_nested_text, parse_json_object
from sot_tui.base import paths
from sot_tui.base.records import Record
lazy from sot_tui.agents.definition import AgentDefinition

_FIRST_RECORDS = 50


class _ConversationCandidate(Record):
    id: str
    is_empty: bool = False


def find_last_conversation(
    definition: AgentDefinition, environ: Mapping[str, str], folder: str, stored_id: str, screen: Sequence[str]
) -> str | None:
    """Return the id of an exited agent's last conversation, "" if that conversation is empty, or None if none is found.

    `stored_id` is the last one that its terminal was known to have, and `screen` is its final screen.
    """
    saved = list(_READERS[definition.key](definition, environ, os.path.realpath(folder)))
    printed_ids = re.findall(definition.farewell, "\n".join(screen))[-1:]
    for conversation in (*printed_ids, stored_id):
        logs = [candidate for candidate in saved if candidate.id == conversation]
        if logs and conversations.is_valid_conversation_id(conversation):
            return "" if all(log.is_empty for log in logs) else conversation
    return None


def _read_first_log_records(pattern: str) -> Iterator[list[dict[str, Any]]]:
    """Yield the first few records of each log file that matches the glob `pattern`."""
    for path in filter(os.path.isfile, glob(pattern)):
        with suppress(OSError), open(path, "rb") as file:
            lines = islice(iter(lambda: file.readline(READ_BYTES), b""), _FIRST_RECORDS)
            # The extra record gives even an empty file a first record.
            yield [*map(parse_json_object, lines), {}]


def _list_gemini_conversations(
    definition: AgentDefinition, environ: Mapping[str, str], folder: str
) -> Iterator[_ConversationCandidate]:
    for marker in filter(
        os.path.isfile, glob(os.path.join(escape(definition.config_folder(environ)), "tmp/*/.project_root"))
    ):
        with suppress(OSError), open(marker, "rb") as file:
            if os.fsdecode(file.read(8192)).strip() != folder:
                continue
            for head, *records in _read_first_log_records(f"{escape(os.path.dirname(marker))}/chats/session-*.jsonl"):
                if get_nested_text(head, "kind") in {"main", ""}:
                    is_empty = not any(map(_is_gemini_message, records))
                    yield _ConversationCandidate(get_nested_text(head, "sessionId"), is_empty)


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
    for head, *_ in _read_first_log_records(f"{escape(sessions)}/*.jsonl"):
        if get_nested_text(head, "cwd") == folder:
            yield _ConversationCandidate(get_nested_text(head, "id"))


def _list_opencode_conversations(
    _table: AgentDefinition, environ: Mapping[str, str], folder: str
) -> Iterator[_ConversationCandidate]:
    data = environ.get("XDG_DATA_HOME") or f"{paths.home_folder(environ)}/.local/share"
    path = os.path.join(data, "opencode", environ.get("OPENCODE_DB", "opencode.db"))
    for table in ("session_v2", "session"):  # opencode 2, then opencode 1
        query = f"SELECT id FROM {table} WHERE directory = ? AND parent_id IS NULL"  # noqa: S608
        with suppress(sqlite3.Error), closing(sqlite3.connect(f"file:{quote(path)}?mode=ro", uri=True)) as database:
            for (name,) in database.execute(query, (folder,)).fetchall():
                yield _ConversationCandidate(str(name))


_READERS = {
    gemini.TABLE.key: _list_gemini_conversations,
    pi.TABLE.key: _list_pi_conversations,
    opencode.TABLE.key: _list_opencode_conversations,
}
