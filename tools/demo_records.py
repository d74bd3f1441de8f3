"""The files of a pretend Claude Code session, in the real formats: its transcript and its session file."""

from __future__ import annotations

import json
import os
import re
import time
import uuid
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path

VERSION, MODEL = "2.1.358", "claude-opus-5-6"
REFUSED = "The user doesn't want to proceed with this tool use. The tool use was rejected."


class Transcript:
    """Appends to one conversation."""

    def __init__(self, home: Path, folder: Path, session_id: str = "") -> None:
        self.folder, self.session_id = folder, session_id or str(uuid.uuid4())
        self.path = home / ".claude/projects" / re.sub("[^A-Za-z0-9]", "-", str(folder)) / f"{self.session_id}.jsonl"
        self.seconds_ago = 0.0
        """How far records are dated back."""
        self._parent: str | None = None

    def prompt(self, text: str) -> None:
        """Record a prompt of the user's."""
        self._message("user", {"content": text})

    def title(self, title: str) -> None:
        """Record the title that Claude Code has the model write."""
        self._append({"type": "ai-title", "aiTitle": title, "sessionId": self.session_id})

    def call(self, tool: str, **arguments: str) -> str:
        """Record a tool call, and return its id."""
        call_id = f"toolu_{uuid.uuid4().hex}"
        block = {"type": "tool_use", "id": call_id, "name": tool, "input": arguments}
        self._message("assistant", {"model": MODEL, "content": [block], "stop_reason": "tool_use"})
        return call_id

    def result(self, call_id: str, output: str) -> None:
        """Record what a tool call returned."""
        block = {"tool_use_id": call_id, "type": "tool_result", "content": output, "is_error": output == REFUSED}
        self._message("user", {"content": [block]})

    def answer(self, text: str) -> None:
        """Record the answer that ends a turn."""
        content = [{"type": "text", "text": text}]
        self._message("assistant", {"model": MODEL, "content": content, "stop_reason": "end_turn"})

    def _message(self, role: str, message: dict[str, object]) -> None:
        parent, self._parent, now = self._parent, str(uuid.uuid4()), time.time() - self.seconds_ago
        timestamp = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(now)) + f".{int(now % 1 * 1000):03}Z"
        record = {"parentUuid": parent, "isSidechain": False, "type": role, "message": {"role": role, **message}}
        about = {"userType": "external", "entrypoint": "cli", "cwd": str(self.folder), "sessionId": self.session_id}
        self._append(
            {**record, "uuid": self._parent, "timestamp": timestamp, **about, "version": VERSION, "gitBranch": "main"}
        )

    def _append(self, record: dict[str, object]) -> None:
        self.path.parent.mkdir(parents=True, exist_ok=True)
        with self.path.open("a", encoding="utf-8") as file:
            print(json.dumps(record, separators=(",", ":")), file=file)


class SessionFile:
    """`sessions/<pid>.json` of this process."""

    def __init__(self, home: Path, transcript: Transcript, kind: str = "interactive") -> None:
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

    def write(self, status: str) -> None:
        """Record that the session is `idle`, `busy` or `waiting`."""
        if status == self._status:
            return
        self._status = status
        fields = {**self._fields, "status": status, "statusUpdatedAt": int(time.time() * 1000)}
        if status == "waiting":
            fields["waitingFor"] = "permission prompt"
        draft = self._path.with_suffix(".tmp")
        draft.write_text(json.dumps(fields), encoding="utf-8")
        draft.replace(self._path)
