"""Writes the logs of the simulated Claude Code and Codex, and Claude Code's session file, in the real formats."""

import json
import os
import re
import time
import uuid
from pathlib import Path

VERSION = "2.1.361"
MODEL = "claude-opus-5-6"
CODEX_VERSION = "0.183.0"
CODEX_MODEL = "gpt-6.3-astra"
TOOL_REJECTED_TEXT = "The user doesn't want to proceed with this tool use. The tool use was rejected."
_SCRIPT_HEADER = "Script completed\nWall time 0.1 seconds\nOutput:\n"


def _format_timestamp(seconds: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds)) + f".{int(seconds % 1 * 1000):03}Z"


def _append_record(path: Path, record: dict[str, object]) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a", encoding="utf-8") as file:
        print(json.dumps(record, separators=(",", ":")), file=file)


class TranscriptWriter:
    """Appends records to the log of one conversation of Claude Code."""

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
        _append_record(self.path, {"type": "ai-title", "aiTitle": title, "sessionId": self.session_id})

    def add_tool_call(self, tool: str, **arguments: str) -> str:
        """Record a tool call, and return its id."""
        call_id = f"toolu_{uuid.uuid4().hex}"
        block = {"type": "tool_use", "id": call_id, "name": tool, "input": arguments}
        self._append_message("assistant", {"model": MODEL, "content": [block], "stop_reason": "tool_use"})
        return call_id

    def add_command(self, command: str) -> str:
        return self.add_tool_call("Bash", command=command)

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
        timestamp = _format_timestamp(time.time() - self.seconds_ago)
        record = {"parentUuid": parent, "isSidechain": False, "type": role, "message": {"role": role, **message}}
        metadata = {"userType": "external", "entrypoint": "cli", "cwd": str(self.folder), "sessionId": self.session_id}
        _append_record(
            self.path,
            {
                **record,
                "uuid": self._parent,
                "timestamp": timestamp,
                **metadata,
                "version": VERSION,
                "gitBranch": "main",
            },
        )


class RolloutWriter:
    """Appends records to the log of one thread of Codex. As there, the first turn creates the file."""

    def __init__(self, home: Path, folder: Path, thread_id: str) -> None:
        self._folder = folder
        self._thread_id = thread_id
        self._turn_id = ""
        self._commands: dict[str, str] = {}
        """The running commands, by the id of their script's call."""
        sessions = home / ".codex/sessions"
        new_path = sessions / time.strftime(f"%Y/%m/%d/rollout-%Y-%m-%dT%H-%M-%S-{thread_id}.jsonl")
        self.path = next(sessions.glob(f"*/*/*/rollout-*-{thread_id}.jsonl"), new_path)

    def add_prompt(self, text: str) -> None:
        folder = str(self._folder)
        if not self.path.exists():
            self._append("session_meta", id=self._thread_id, cwd=folder, cli_version=CODEX_VERSION, source="vscode")
        self._turn_id = str(uuid.uuid4())
        self._append("event_msg", type="task_started", turn_id=self._turn_id)
        self._append("turn_context", turn_id=self._turn_id, cwd=folder, approval_policy="on-request", model=CODEX_MODEL)
        self._append("response_item", type="message", role="user", content=[{"type": "input_text", "text": text}])
        self._append_item(type="UserMessage", id=str(uuid.uuid4()), content=[{"type": "text", "text": text}])

    def add_command(self, command: str) -> str:
        """Record a script that runs one command, and return the id of its call."""
        call_id = f"call_{uuid.uuid4().hex}"
        self._commands[call_id] = command
        script = f"text((await tools.exec_command({json.dumps({'cmd': command})})).output);"
        self._append("response_item", type="custom_tool_call", call_id=call_id, name="exec", input=script)
        return call_id

    def add_tool_result(self, call_id: str, output: str) -> None:
        """Record the command, which Codex does only once it has ended, and then what its script printed."""
        self._append_item(
            type="CommandExecution",
            id=f"exec-{uuid.uuid4()}",
            command=["/bin/bash", "-lc", self._commands.pop(call_id)],
            cwd=self._folder.as_uri(),
            status="completed",
            aggregated_output=output,
            exit_code=0,
        )
        parts = [{"type": "input_text", "text": text} for text in (_SCRIPT_HEADER, output)]
        self._append("response_item", type="custom_tool_call_output", call_id=call_id, output=parts)

    def add_answer(self, text: str) -> None:
        """Record the answer that ends a turn."""
        self._append_item(type="AgentMessage", id=str(uuid.uuid4()), content=[{"type": "Text", "text": text}])
        self._append("response_item", type="message", role="assistant", content=[{"type": "output_text", "text": text}])
        self._append("event_msg", type="task_complete", turn_id=self._turn_id, last_agent_message=text)

    def _append_item(self, **item: object) -> None:
        self._append("event_msg", type="item_completed", thread_id=self._thread_id, turn_id=self._turn_id, item=item)

    def _append(self, kind: str, **payload: object) -> None:
        _append_record(self.path, {"timestamp": _format_timestamp(time.time()), "type": kind, "payload": payload})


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
