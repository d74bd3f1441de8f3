"""The engine that hosts wakes its rows: mail that is sent rings, and why a row is not woken is told everywhere."""

import asyncio
import json
import os
import time
from pathlib import Path

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.cli import dispatch
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import ReadInbox, SendMessage, YesNoUnknown
from sot_tui.engine.service import Engine
from sot_tui.engine.terminals.row import NewTerminalSpec, Row
from sot_tui.engine.terminals.terminal_values import KeyPress
from sot_tui.engine.wake import typed_notices
from sot_tui.wake.prompt import WAKE_LINE
from tests.support.polling import eventually, read_json_lines, until
from tests.terminals.rows.real_rows import RowManagerFactory, install_scripted_agents

pytestmark = pytest.mark.e2e


def _submitted(row: Row) -> list[str]:
    said = read_json_lines(Path(row.root) / "agent.log")
    return [one["submitted"] for one in said if "submitted" in one]


@pytest.mark.local_disk
async def test_mail_sent_to_a_row_wakes_it_and_the_message_shows_that(
    start_row_manager: RowManagerFactory,
    comm_home: Path,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capfd: pytest.CaptureFixture[str],
) -> None:
    """WAK-06: waking is the daemon's job. If unread mail causes no wake, the nav and `explain` say why."""
    del start_row_manager  # it ends what this test starts
    monkeypatch.setenv("SOT_SELF_HOST", "box")
    monkeypatch.setenv("PATH", f"{install_scripted_agents(tmp_path / 'bin')}:{os.environ['PATH']}")
    project = tmp_path / "api"
    project.mkdir()
    os.mkfifo(project / "orders")
    async with Engine(CommHome(str(comm_home)), os.environ) as engine:
        await eventually(lambda: engine.rows is not None and engine.fleet.operator in engine.fleet.registry_entries)
        assert engine.rows is not None
        row = await engine.rows.create_terminal(
            NewTerminalSpec("api", str(project), agent="claude", agent_name="api-box")
        )
        assert isinstance(row, Row), row
        path = comm_home / "registry.json"
        book = json.loads(path.read_text())
        book["agents"]["api-box"] = {"host": "box", "workspace_id": row.id, "last_seen": format_timestamp(time.time())}
        path.write_text(json.dumps(book))
        await eventually(
            lambda: "api-box" in engine.fleet.registry_entries and engine.fleet.rows[row.id].phase == "ready"
        )

        sent = await engine.run_command(SendMessage("api-box", "hello"))
        assert sent.succeeded, sent.message
        await eventually(lambda: _submitted(row) == [WAKE_LINE])
        page = await engine.run_command(ReadInbox("api-box", poll=False))
        assert [letter.was_woken for letter in page.messages] == [YesNoUnknown.YES]

        lane = engine.rows.get_capsule_client(row.id)
        assert lane is not None
        await eventually(lambda: engine.fleet.get_mail("api-box").unread == 0)
        assert not await lane.send_keys([KeyPress("x")])
        assert (await engine.run_command(SendMessage("api-box", "again"))).succeeded
        await eventually(lambda: engine.fleet.mail_notice_failures.get("api-box"))
        await eventually(lambda: engine.fleet.mail_notice_failures["api-box"].reason == "draft in its input box")
        page = await engine.run_command(ReadInbox("api-box", poll=False))
        assert [letter.was_woken for letter in page.messages] == [YesNoUnknown.YES, YesNoUnknown.NO]

        def explained() -> str:
            assert dispatch.main(["explain", "@api-box"]) == 0
            return capfd.readouterr().out

        # In a thread, because the command asks the engine on this loop.
        await asyncio.to_thread(until, lambda: "not notified of its messages: draft in its input box" in explained())
        monkeypatch.setattr(typed_notices, "SPANS_KEPT", 1)
        assert not await lane.send_keys([KeyPress("u", ctrl=True)])
        await eventually(lambda: _submitted(row) == [WAKE_LINE] * 2)
        await eventually(lambda: not engine.fleet.mail_notice_failures)
        page = await engine.run_command(ReadInbox("api-box", poll=False))
        assert [letter.was_woken for letter in page.messages] == [YesNoUnknown.UNKNOWN, YesNoUnknown.YES], (
            "old wakes are forgotten"
        )
