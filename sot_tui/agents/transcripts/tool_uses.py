"""Reads what Claude Code or Codex has given its tools and got back, to tell which files it has used.

Unlike the readers for display, this keeps each call's folder and follows sub-agents. All text is untrusted.
"""

import errno
import os
from collections.abc import Iterator
from glob import escape, glob
from typing import Any
lazy from urllib.parse import unquote

from sot_tui.agents import claude, codex
from sot_tui.agents.channels.request_form import list_or_empty
from sot_tui.agents.conversations import is_valid_conversation_id
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value, search_log_backwards
from sot_tui.agents.transcripts import claude_records, codex_items, codex_records, events
from sot_tui.base.jsonline import get_str
from sot_tui.base.records import Record

_PATH_KEYS = ("file_path", "notebook_path", "path")


class ToolUse(Record):
    """A call that has ended, or a file that was attached to a prompt."""

    folder: str
    command: str = ""
    path: str = ""
    """The file or folder of a tool that takes one."""
    output: str = ""
    was_blocked: bool = False
    """A rule, the mode or the user has kept it from running."""
    is_recent: bool = False
    """It came after the user's last prompt."""


def iter_tool_uses(agent: str, transcript: str, *, only_recent: bool) -> Iterator[ToolUse]:
    """Yield the tool uses of a conversation and of its sub-agents. Raises OSError."""
    if agent not in _READERS or not (os.path.isfile(transcript) and os.access(transcript, os.R_OK)):
        raise OSError(errno.EIO, "the conversation cannot be read")
    reader = _READERS[agent](transcript)
    prompted_at = ""
    for log in reader.logs:  # the list grows during the loop
        for record in search_log_backwards(log, b'"timestamp"'):
            at = get_str(record, "timestamp")  # all have one format and zone, so they compare as text
            if log == transcript and not prompted_at and events.USER in dict(reader.format.events(record)):
                prompted_at = at
            is_recent = at >= prompted_at
            if only_recent and at and not is_recent:
                break
            yield from (use.replace(is_recent=is_recent) for use in reader.parse(record))


def _get_path(arguments: object) -> str:
    return next(filter(None, (get_nested_text(arguments, key) for key in _PATH_KEYS)), "")


class _ClaudeReader:
    """Parses records that come newest first, so that a result is seen before its call."""

    format = claude_records.FORMAT

    def __init__(self, transcript: str) -> None:
        subagents = f"{escape(transcript.removesuffix('.jsonl'))}/subagents/**/*.jsonl"
        self.logs = [transcript, *glob(subagents, recursive=True)]
        self._results: dict[str, ToolUse] = {}

    def parse(self, record: dict[str, Any]) -> Iterator[ToolUse]:
        folder = get_str(record, "cwd")
        if attached := get_nested_text(record, "attachment", "filename"):
            yield ToolUse(folder, path=attached)
        for block in list_or_empty(get_nested_value(record, "message", "content")):
            match block:
                case {"type": "tool_result", "tool_use_id": str(call_id)}:
                    output = "\n".join(events.extract_message_texts(block.get("content")))
                    decision = get_nested_value(record, "permissionDecision", "decision")
                    was_blocked = decision == "reject" or "toolDenialKind" in record
                    self._results[call_id] = ToolUse(folder, output=output, was_blocked=was_blocked)
                case {"type": "tool_use", "id": str(call_id), "name": str(tool), "input": dict(arguments)}:
                    result = self._results.pop(call_id, None)
                    # A refused edit says nothing about what it may read.
                    if result and not (result.was_blocked and tool.endswith(("Edit", "Write"))):
                        command = get_str(arguments, "command")
                        yield result.replace(folder=folder, command=command, path=_get_path(arguments))


class _CodexReader:
    """Parses the item that Codex logs for each call, whether or not a script has made it."""

    format = codex_records.FORMAT

    def __init__(self, transcript: str) -> None:
        self.logs = [transcript]
        self._account = transcript.rpartition("/sessions/")[0]

    def parse(self, record: dict[str, Any]) -> Iterator[ToolUse]:
        payload = record.get("payload")
        item = codex_items.get_item(payload)
        # A fork's log does not repeat the history that it starts from.
        self._follow(get_nested_text(payload, "history_base", "thread_id"))
        self._follow(get_nested_text(item, "agent_thread_id"))
        for thread in list_or_empty(item.get("receiver_thread_ids")):
            self._follow(get_nested_text(thread))
        script = list_or_empty(item.get("command"))[-1:]  # it follows `bash -lc`
        path = _parse_file_url(_get_path(item) or _get_path(item.get("arguments")))
        if script or path:
            yield ToolUse(
                folder=_parse_file_url(get_str(item, "cwd")),
                command="".join(map(str, script)),
                path=path,
                output=get_str(item, "aggregated_output"),
                was_blocked=item.get("status") == "declined",
            )

    def _follow(self, thread: str) -> None:
        if thread and is_valid_conversation_id(thread):
            for tree, depth in self.format.trees:
                logs = glob(f"{escape(self._account)}/{tree}/{'*/' * depth}rollout-*{thread}*.jsonl")
                self.logs += [log for log in logs if log not in self.logs]


def _parse_file_url(text: str) -> str:
    return unquote(text.removeprefix("file://")) if text.startswith("file://") else text


_READERS: dict[str, type[_ClaudeReader | _CodexReader]] = {
    claude.TABLE.key: _ClaudeReader,
    codex.TABLE.key: _CodexReader,
}
