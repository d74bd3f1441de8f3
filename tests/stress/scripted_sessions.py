"""Rows of a real daemon whose scripted agents have joined: their mail, the turns that end, and what the agents tell.

The tests that live with a whole box share it; what happens in which order, and what must hold, each says itself.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
from typing import TYPE_CHECKING, Any, NamedTuple

from sot_tui.comm import inbox
from sot_tui.comm.home import CommHome
from sot_tui.wake.prompt import WAKE_LINE
from tests import preloaded
from tests.e2e.cli_sandbox import COMMAND
from tests.screens.real_engine import put_entries

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

WAKE_KEYS = WAKE_LINE + "\r"
"""All that is ever typed into a row by itself, once for a wake."""
DRAFT = "half a thought"
"""What a person has in the box while mail comes."""
ERASE_DRAFT = "\x7f" * len(DRAFT)
BUDGET_SECS = 0.25
"""The longest a hook waits for the daemon (NAK-07); one that ends sooner has had its answer."""


class AgentRun(NamedTuple):
    """What one agent process of a row told, from its start on."""

    pid: int
    typed: str
    polled: list[int]
    """How many messages its inbox had, each time when it was asked to poll."""

    @property
    def has_draft(self) -> bool:
        """Tell whether a person's draft stands in its box."""
        return self.typed.endswith(DRAFT)

    @property
    def typed_automatically(self) -> str:
        """What no person typed; a draft into which something came is left in it."""
        # Who wipes one out as its agent dies wipes in the next agent's empty box.
        return re.sub(f"{DRAFT}(?:{ERASE_DRAFT})+", "", self.typed).removesuffix(DRAFT).lstrip("\x7f")


class ScriptedSessions:
    """The sessions in the rows of one box."""

    def __init__(self, comm: Path, folder: Path, environ: Mapping[str, str]) -> None:
        self.comm, self.folder, self.environ = comm, folder, environ
        self.home = CommHome(str(comm))

    def start(self, ask: Callable[[str, dict[str, str]], dict[str, Any] | None], handle: str) -> str:
        """Make a row whose session has joined; return the row's id."""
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
        """Run the hook that tells of the end of a turn; its push says `turn NUMBER`."""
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
        """Return how much mail is unread; one that cannot be counted just now has some."""
        count = inbox.count_unread(self.home, handle)
        return count.unread if isinstance(count, inbox.UnreadCount) else 1

    def inbox(self, handle: str) -> list[str]:
        """Return what each message of an inbox says; every line must be whole."""
        path = self.comm / "inbox" / f"{handle}.jsonl"
        data = path.read_bytes() if path.exists() else b""
        assert data.endswith(b"\n") or not data, f"the last line of {path.name} is torn"
        return [json.loads(line)["msg"] for line in data.splitlines()]

    def agent_runs(self, handle: str) -> list[AgentRun]:
        """Return what the agents of a handle told, one after the other; half a line is not told yet."""
        log = self.folder / "src" / handle / "agent.log"
        runs: list[AgentRun] = []
        for line in (log.read_text() if log.exists() else "").split("\n")[:-1]:
            event = json.loads(line)
            if "began" in event:
                runs.append(AgentRun(event["began"], "", []))
            elif "got" in event:
                runs[-1] = runs[-1]._replace(typed=runs[-1].typed + event["got"])
            elif "polled" in event:
                runs[-1].polled.append(event["polled"])
        return runs
