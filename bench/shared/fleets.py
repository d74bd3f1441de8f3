"""Creates registries and inboxes for any number of simulated agents, and opens a dashboard on them."""

import os
import sys
import time
from pathlib import Path
from typing import Any

from bench.shared.pane import SIZE, Pane
from sot_tui.base.clock import format_timestamp
from sot_tui.base.disk import Disk
from sot_tui.comm import cursor, frames, mounts, registry
from sot_tui.comm.home import CommHome, ensure_comm_home

COMMAND = os.path.join(os.path.dirname(sys.executable), "sot-tui")
MESSAGES_PER_INBOX = 3
"""Every fifth agent has not read its messages."""
BLOCKED = {"state": "blocked", "question": "which?"}
IDLE = {"state": "idle", "question": None, "floor": None, "waiting": None, "summary": ""}
_LAST_SEEN_AHEAD_SECS = 86400
"""`last_seen` is set this far in the future, so that no agent goes offline during a benchmark."""
_STATES = ("idle", "working", "idle", "waiting", "idle")


class SimulatedAgents:
    """Agents that exist only as registry entries and inboxes, in a private folder."""

    def __init__(self, folder: Path, handles: int, disk: Disk | None = None, host: str = "box") -> None:
        self.folder = folder
        self.host = host
        for name in ("home", "config", "state", "run"):
            (folder / name).mkdir(parents=True, mode=0o700)
        self.home = CommHome(str(folder / "comm"), disk) if disk else CommHome(str(folder / "comm"))
        self.handles = [f"Project-{number:04}-{host}" for number in range(handles)]
        ensure_comm_home(self.home)
        mounts.write_lock_manager_file_if_hub(self.home, named_hub=True)
        result = registry.update_registry(self.home, self._register_agents, registry.RegistryLockTimeout.RULED)
        assert isinstance(result, registry.RegistryWriteSucceeded), result
        for number, handle in enumerate(self.handles):
            self._write_inbox(handle, read=number % 5 != 0)

    @property
    def environ(self) -> dict[str, str]:
        """Return an environment that confines sot-tui to this folder."""
        environ = {
            "PATH": f"{os.path.dirname(sys.executable)}:{os.defpath}",
            "LANG": "C.UTF-8",
            "TERM": "xterm-256color",
        }
        environ |= {"COLORTERM": "truecolor", "SOT_COMM_HOME": self.home.path, "SOT_SELF_HOST": self.host}
        environ |= {"HOME": str(self.folder / "home"), "XDG_CONFIG_HOME": str(self.folder / "config")}
        return environ | {"XDG_STATE_HOME": str(self.folder / "state"), "XDG_RUNTIME_DIR": str(self.folder / "run")}

    def open_dashboard(self, size: tuple[int, int] = SIZE) -> Pane:
        return Pane([COMMAND], self.environ, str(self.folder / "home"), size)

    def update_entries(self, changes: dict[str, dict[str, Any]]) -> None:
        """Change several registry entries in one write. A value of None removes its key."""

        def apply_changes(current: registry.Registry) -> bool:
            for handle, fields in changes.items():
                entry = current.entries_by_handle[handle] | fields
                current.entries_by_handle[handle] = {key: value for key, value in entry.items() if value is not None}
            return True

        result = registry.update_registry(self.home, apply_changes, registry.RegistryLockTimeout.RULED)
        assert isinstance(result, registry.RegistryWriteSucceeded), result

    def _register_agents(self, current: registry.Registry) -> bool:
        now = time.time()
        for number, handle in enumerate(self.handles):
            state = _STATES[number % len(_STATES)]
            fields = {"working": {"floor": "user"}, "waiting": {"waiting": "for CI"}}.get(state, {})
            current.entries_by_handle[handle] = {
                "host": self.host,
                "workspace_id": f"ws-{number:08x}",
                "repo": f"Project-{number:04}",
                "root": f"/home/person/src/Project-{number:04}",
                "expertise": ["files", "rust-backend"],
                "status": "idle",
                "joined": format_timestamp(now - 90_000),
                "last_seen": format_timestamp(now + _LAST_SEEN_AHEAD_SECS),
                "state": state,
                "summary": "rebuilding backend and its suite",
                "status_at": format_timestamp(now - 5 - 20 * number),
                "note": "rebuilding backend and its suite",
            } | fields
        return True

    def _write_inbox(self, handle: str, *, read: bool) -> None:
        line = frames.encode_frame("writer", handle, "writer", "numbers please", format_timestamp(time.time()))
        _write_file(self.home.inbox_path(handle), line * MESSAGES_PER_INBOX)
        if read:
            _write_file(
                self.home.cursor_path(handle), cursor.format_cursor(MESSAGES_PER_INBOX, line[:-1]).encode("ascii")
            )


def get_listed_name(handle: str) -> str:
    """Return the name under which the dashboard lists an agent's address."""
    return handle.removesuffix("-box")


def _write_file(path: str, data: bytes) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT, 0o600)
    os.write(descriptor, data)
    os.close(descriptor)


def add_working_agents(agents: int, current: registry.Registry, host: str = "box") -> bool:
    """Add `agents` entries in the state `working` to a registry."""
    for number in range(agents):
        current.entries_by_handle[f"project-{number}-{host}"] = {
            "host": host,
            "workspace_id": f"ws-{number:08x}",
            "repo": f"project-{number}",
            "root": f"/home/person/src/project-{number}",
            "expertise": ["files", "rust-backend"],
            "status": "idle",
            "joined": "2026-06-01T18:00:00Z",
            "last_seen": "2026-06-01T18:04:00Z",
            "state": "working",
            "summary": "rebuilding backend and its suite",
            "status_at": "2026-06-01T18:04:00Z",
            "floor": "user",
            "note": "rebuilding backend and its suite",
        }
    return True
