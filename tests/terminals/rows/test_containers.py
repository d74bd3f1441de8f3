"""A row whose agent writes its session file from another pid namespace."""

import json
import os
import time
from pathlib import Path

import pytest

from sot_tui.agents import conversations
from sot_tui.base import paths
from sot_tui.comm.home import CommHome
from sot_tui.engine.service import Engine
from sot_tui.engine.terminals.row import NewTerminalSpec
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from tests.support.polling import eventually

pytestmark = pytest.mark.e2e


@pytest.mark.usefixtures("start_row_manager")
async def test_row_stays_one_line_and_resumes_the_new_conversation_after_a_container_clears_it(comm_home):
    project = comm_home.parent / "api"
    script = comm_home.parent / "in-container"
    project.mkdir()
    script.write_text("#!/bin/sh\nprintf '\\033]7501;state=idle:app=claude-code\\007'; exec cat\n")
    script.chmod(0o755)
    agents = Path(paths.config_folder(os.environ), "agents")
    sessions = Path.home() / ".claude/sessions"
    for folder in (agents, sessions):
        folder.mkdir(parents=True, exist_ok=True)
    (agents / "claude.toml").write_text(f'program = "{script}"\n')
    home = CommHome(str(comm_home))
    async with Engine(home, os.environ) as engine:
        await eventually(lambda: engine.rows is not None)
        row = await engine.rows.create_terminal(NewTerminalSpec("api", str(project), agent="claude"))
        await eventually(lambda: engine.fleet.rows[row.id].report.state)

        def recorded():
            return conversations.read_conversation_id(home, paths.row_folder(os.environ, row.id), "claude")

        async def write_session(conversation):
            fields = {"sessionId": conversation, "cwd": str(project), "pidDomain": "linux:other:pid:[1]"}
            status = {"status": "idle", "statusUpdatedAt": time.time() * 1000}
            (sessions / "2.json").write_text(json.dumps(fields | status))
            await eventually(lambda: [session.id for session in engine.fleet.sessions.values()] == [conversation])
            assert list(engine.fleet.sessions) == [make_terminal_agent_id(row.id)]

        await write_session(recorded())
        await write_session("cleared")
        await eventually(lambda: recorded() == "cleared")
