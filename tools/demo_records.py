"""Writes the transcript and the session file of a simulated Claude Code session, in the real formats."""

from __future__ import annotations

import json
import os
import re
import time
import uuid
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path

VERSION = "2.1.358"
MODEL = "claude-opus-5-6"
TOOL_REJECTED_TEXT = "The user doesn't want to proceed with this tool use. The tool use was rejected."


class TranscriptWriter:
    """Appends records to one conversation's log."""

    def __init__(self, home: Path, folder: Path, session_id: str = "") -> None:
        self.folder = folder
        self.session_id = session_id or str(uuid.uuid4())
        self.path = home / ".claude/projects" / re.sub("[^A-Za-z0-9]", "-", str(folder)) / f"{self.session_id}.jsonl"
        self.seconds_ago = 0.0
        """How far records are dated back."""
        self._parent: str | None = None

    def add_prompt(self, text: str) -> None:
        self._append_message("user", {"content": text})

    def add_title(self, title: str) -> None:
        """Record the title that Claude Code generates for a conversation."""
        self._append({"type": "ai-title", "aiTitle": title, "sessionId": self.session_id})

    def add_tool_call(self, tool: str, **arguments: str) -> str:
        """Record a tool call, and return its id."""
        call_id = f"toolu_{uuid.uuid4().hex}"
        block = {"type": "tool_use", "id": call_id, "name": tool, "input": arguments}
        self._append_message("assistant", {"model": MODEL, "content": [block], "stop_reason": "tool_use"})
        return call_id

    def add_tool_result(self, call_id: str, output: str) -> None:
        block = {
            "tool_use_id": call_id,
            "type": "tool_result",
            "content": output,
            "is_error": output == TOOL_REJECTED_TEXT,
        }
        self._append_message("user", {"content": [block]})

    def add_answer(self, text: str) -> None:
        """Record the answer that ends a turn."""
        content = [{"type": "text", "text": text}]
        self._append_message("assistant", {"model": MODEL, "content": content, "stop_reason": "end_turn"})

    def _append_message(self, role: str, message: dict[str, object]) -> None:
        parent = self._parent
        self._parent = str(uuid.uuid4())
        now = time.time() - self.seconds_ago
        timestamp = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(now)) + f".{int(now % 1 * 1000):03}Z"
        record = {"parentUuid": parent, "isSidechain": False, "type": role, "message": {"role": role, **message}}
        metadata = {"userType": "external", "entrypoint": "cli", "cwd": str(self.folder), "sessionId": self.session_id}
        self._append(
            {
                **record,
                "uuid": self._parent,
                "timestamp": timestamp,
                **metadata,
                "version": VERSION,
                "gitBranch": "main",
            }
        )

    def _append(self, record: dict[str, object]) -> None:
        self.path.parent.mkdir(parents=True, exist_ok=True)
        with self.path.open("a", encoding="utf-8") as file:
            print(json.dumps(record, separators=(",", ":")), file=file)


class SessionFileWriter:
    """`sessions/<pid>.json` of this process."""

    def __init__(self, home: Path, transcript: TranscriptWriter, kind: str = "interactive") -> None:
        self._path = home / f".claude/sessions/{os.getpid()}.json"
        self._path.parent.mkdir(exist_ok=True)
        self._status = ""
        self._fields = {
            "pid": os.getpid(),
            "sessionId": transcript.session_id,
            "cwd": str(transcript.folder),
            "startedAt": int((time.time() - transcript.seconds_ago) * 1000),
            "version": VERSION,
            "kind": kind,
            "entrypoint": "cli",
            "name": f"{transcript.folder.name}-{transcript.session_id[:2]}",
            "nameSource": "derived",
        }

    def write_status(self, status: str) -> None:
        """Record that the session is `idle`, `busy` or `waiting`."""
        if status == self._status:
            return
        self._status = status
        fields = {**self._fields, "status": status, "statusUpdatedAt": int(time.time() * 1000)}
        if status == "waiting":
            fields["waitingFor"] = "permission prompt"
        temporary = self._path.with_suffix(".tmp")
        temporary.write_text(json.dumps(fields), encoding="utf-8")
        temporary.replace(self._path)
