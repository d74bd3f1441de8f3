"""A dashboard's client for another machine, against a real daemon."""

import asyncio

from sot_tui.client.machines.status import ConnectionState
from sot_tui.engine.client import CreateRow, KeyPress, SetAwayMode, StopAgentTerminal, TerminalUnavailable
from sot_tui.fleet.values.engine import EngineRole
from tests.support.machine import DEADLINE_SECS
from tests.support.polling import eventually


async def wait_for_text(viewer, text):
    changed = asyncio.Event()
    viewer.on_changed(changed.set)
    async with asyncio.timeout(DEADLINE_SECS):
        while not any(
            text in "".join(cell.data for cell in row) for row in (await viewer.fetch_screen_snapshot()).screen.rows
        ):
            await changed.wait()
            changed.clear()


async def test_client_starts_a_missing_remote_daemon_and_uses_its_terminals(atlas, other_machines):
    async with atlas.client() as client:
        assert client.status.state is ConnectionState.CONNECTED, client.status
        assert client.fleet.host == "atlas"
        made = await client.run_command(CreateRow("", str(atlas.project), "none", command=("cat",)))
        await eventually(lambda: client.fleet.rows.get(made.row) and client.fleet.rows[made.row].phase == "ready")
        viewers = [await client.open_viewer(made.row) for _ in range(12)]  # more than sshd's MaxSessions
        for letter in "every key arrives in order, with more screens than are ever unacknowledged":
            assert not await viewers[0].send_keys([KeyPress("space" if letter == " " else letter)])
        for viewer in viewers:
            await wait_for_text(viewer, "every key arrives in order")
        assert (await viewers[0].read_scrollback(0, 10)).total == 0
        assert (await client.run_command(StopAgentTerminal(made.row, remove=False))).succeeded
        await eventually(lambda: all(viewer.close_reason for viewer in viewers))
        ended = await client.open_viewer(made.row)
        assert isinstance(ended, TerminalUnavailable)
        assert "every key" in "".join(cell.data for cell in ended.screen.rows[0])
    assert len(other_machines.calls()) == 1


async def test_client_with_a_cut_link_keeps_the_agents_refuses_commands_and_reconnects(atlas):
    row = atlas.start_row("cat")
    async with atlas.client() as client:
        states = []
        client.subscribe_to_changes(lambda: states.append(client.status.state))
        viewer = await client.open_viewer(row)
        atlas.disconnect()
        await eventually(lambda: "No route to host" in client.status.reason)
        assert (client.status.state, client.fleet.role) == (ConnectionState.LOST, EngineRole.VIEWER)
        assert row in client.fleet.rows
        assert viewer.close_reason
        refused = await client.run_command(SetAwayMode(away=True))
        assert not refused.succeeded
        assert "atlas is not connected" in refused.message
        atlas.reconnect()
        client.reconnect_now()
        await eventually(lambda: client.status.is_connected)
        assert not client.fleet.is_away
        assert client.fleet.role is EngineRole.HOST
        assert ConnectionState.LOST in states
        assert states[-1] is ConnectionState.CONNECTED
