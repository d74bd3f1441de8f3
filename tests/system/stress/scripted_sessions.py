"""Scripted agents in a real daemon's terminals, with access to their mail, end-of-turn hooks and logs.

The whole-machine stress tests share this. Each test defines its own sequence of events and its own assertions.
"""

import json
import os
import re
import subprocess
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from sot_tui.comm import inbox
from sot_tui.comm.home import CommHome
from sot_tui.wake.prompt import WAKE_LINE
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.forking import preloaded
from tests.support.polling import read_json_lines
from tests.support.screens.real_engine import put_entries

WAKE_KEYS = WAKE_LINE + "\r"
"""The only input that sot-tui ever types unprompted, once for each wake."""
DRAFT = "half a thought"
"""The unsent text that a user has in the agent's input box while mail arrives."""
ERASE_DRAFT = "\x7f" * len(DRAFT)
BUDGET_SECS = 0.25
"""The longest that a hook waits for the daemon (NAK-07). A hook that exits sooner has had a reply."""


class AgentRun(NamedTuple):
    """What one agent process has logged since it started."""

    pid: int
    typed: str
    polled: list[int]
    """The number of messages in its inbox at each poll."""

    @property
    def has_draft(self) -> bool:
        """Whether the user's draft is in its input box."""
        return self.typed.endswith(DRAFT)

    @property
    def typed_automatically(self) -> str:
        """The input that the user did not type. A draft that other input interrupted is kept in it."""
        # If the agent dies while a draft is being erased, the backspaces reach the next agent's empty input box.
        return re.sub(f"{DRAFT}(?:{ERASE_DRAFT})+", "", self.typed).removesuffix(DRAFT).lstrip("\x7f")


class ScriptedSessions:
    """The scripted agents on one machine."""

    def __init__(self, comm: Path, folder: Path, environ: Mapping[str, str]) -> None:
        self.comm = comm
        self.folder = folder
        self.environ = environ
        self.home = CommHome(str(comm))

    def start(self, ask: Callable[[str, dict[str, str]], dict[str, Any] | None], handle: str) -> str:
        """Start a terminal with a registered agent, and return the terminal's id."""
        root = self.folder / "src" / handle
        if not root.exists():
            root.mkdir(parents=True)
            os.mkfifo(root / "orders")
        request = {"label": handle, "project_root": str(root), "agent": "claude", "agent_name": handle}
        created = ask("workspace.create", request)
        assert created is not None
        assert "workspace_id" in created, created
        put_entries(self.comm, **{handle: {"state": "idle", "workspace_id": created["workspace_id"]}})
        return str(created["workspace_id"])

    def end_turn(self, number: int) -> subprocess.Popen[bytes]:
        """Start the end-of-turn notification hook. Its push contains `turn NUMBER`."""
        event = {
            "schema_version": 1,
            "harness": "pi",
            "message": "do it",
            "hook_event_name": "TurnComplete",
            "session_id": f"s{number % 7}",
            "completion_id": f"c{number}",
            "cwd": str(self.folder),
            "last_assistant_message": f"turn {number} is done",
        }
        process = preloaded.popen(
            [COMMAND, "notify", "--harness", "pi"],
            env=self.environ,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        assert process.stdin is not None
        with process.stdin as stdin:
            stdin.write(json.dumps(event).encode())
        return process

    def unread(self, handle: str) -> int:
        """Return the number of unread messages, or 1 if the inbox cannot be counted right now."""
        count = inbox.count_unread(self.home, handle)
        return count.unread if isinstance(count, inbox.UnreadCount) else 1

    def inbox(self, handle: str) -> list[str]:
        """Return the text of each message in an inbox, and assert that its last line is complete."""
        path = self.comm / "inbox" / f"{handle}.jsonl"
        data = path.read_bytes() if path.exists() else b""
        assert data.endswith(b"\n") or not data, f"the last line of {path.name} is torn"
        return [json.loads(line)["msg"] for line in data.splitlines()]

    def agent_runs(self, handle: str) -> list[AgentRun]:
        """Parse an agent's log into one `AgentRun` for each process, ignoring an incomplete last line."""
        log = self.folder / "src" / handle / "agent.log"
        runs: list[AgentRun] = []
        for event in read_json_lines(log):
            if "began" in event:
                runs.append(AgentRun(event["began"], "", []))
            elif "got" in event:
                runs[-1] = runs[-1]._replace(typed=runs[-1].typed + event["got"])
            elif "polled" in event:
                runs[-1].polled.append(event["polled"])
        return runs
