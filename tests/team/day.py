"""A few agents in real repositories, of which one calls our tools."""

import json
import os
import time
from pathlib import Path

import pytest

from sot_tui.agents import catalog, permission_modes
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.talk.tool_calls import parse_tool_call
from sot_tui.base import paths
from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import SotError
from sot_tui.comm import frames, questions
from sot_tui.comm.home import CommHome
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.hooks.approval import addressees, decision
from tests.planned.night import git


class Day:
    """The caller is `ann` in the project `shop`. `bob` works in a worktree of it, and `far` in another project."""

    def __init__(self, comm_home, folder, monkeypatch):
        self.home = CommHome(str(comm_home))
        os.makedirs(self.home.inbox_folder)
        self.shop = folder / "shop"
        for name in ("shop", "other"):
            git(folder, "init", "-q", name)
        git(self.shop, "-c", "user.name=A", "-c", "user.email=a@b", "commit", "--allow-empty", "-m", "First")
        git(self.shop, "worktree", "add", "-q", "../tax")
        monkeypatch.setenv("SOT_WORKSPACE_ID", "ws-ann")
        monkeypatch.setenv("SOT_WORKSPACE_ROOT", str(self.shop))
        monkeypatch.setattr(addressees, "read_fleet", lambda *_, **__: self.fleet)
        self.fleet = Fleet(host="box", idle_exchanges=())
        for name, root in (("ann", "shop"), ("bob", "tax"), ("far", "other")):
            self.add_agent(name, folder / root)

    def add_agent(self, name, root, agent="claude", host="box", **fields):
        row = RowSnapshot(f"ws-{name}", name, name, str(root), agent, "ready", name, is_agent=True, started_at=1.0)
        entry = RegistryEntry(name, host=host, root=str(root), workspace_id=row.id)
        fleet = self.fleet
        self.fleet = fleet.replace(
            registry_entries={**fleet.registry_entries, name: entry},
            rows={**fleet.rows, row.id: row.replace(**fields)},
            sessions={**fleet.sessions, make_terminal_agent_id(row.id): Session(agent, name, row=row.id)},
        )
        entries = {
            handle: {"host": entry.host, "workspace_id": entry.workspace_id, "last_seen": format_timestamp(time.time())}
            for handle, entry in self.fleet.registry_entries.items()
        }
        Path(self.home.registry_path).write_text(json.dumps({"protocol_version": 1, "agents": entries}))
        self.show_mode(name, "default")

    def show_mode(self, name, mode):
        row_folder = paths.row_folder(os.environ, f"ws-{name}")
        os.makedirs(row_folder, exist_ok=True)
        permission_modes.store_permission_mode(self.home.disk, row_folder, catalog.DEFAULT, mode)

    def get_question(self, asker):
        question = questions.AgentToAgentQuestion("3fa9c210", asker, "ann", "Which name?", ())
        frame = frames.encode_frame(asker, "ann", "shop", question.body, "2026-01-01T00:00:00Z")
        Path(self.home.inbox_path("ann")).write_bytes(frame)

    def refusal(self, tool, *, program="claude", is_planning=False, **values):
        """Return what the model would read of a refusal, or "" if the call may run."""
        try:
            decision.check_call(self.home, os.environ, program, parse_tool_call(tool, values), is_planning=is_planning)
        except SotError as error:
            return error.message
        return ""

    def may_write(self, to="@bob", **options):
        return not self.refusal("send", to=to, text="hello", **options)


@pytest.fixture
def day(comm_home, tmp_path, monkeypatch):
    return Day(comm_home, tmp_path, monkeypatch)
