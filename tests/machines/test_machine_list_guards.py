"""The dashboard adds, removes and installs on machines only when asked, and follows the stored list."""

import asyncio
import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.client import SendPrompt
from sot_tui.engine.machines.client import LateCommandResultNotice, RemoteEngineClient
from sot_tui.screens.machines import connections as connections_module, dialog as dialog_module
from sot_tui.screens.window_state import WindowState
from sot_tui.wire.machines import adding, stored
from sot_tui.wire.machines.status import LoginFailed, NotInstalledOnMachine
from tests.support.screens.scenes import Scene

pytestmark = pytest.mark.guard

ATLAS = stored.RemoteMachine("atlas", "atlas")


@pytest.fixture
async def connections(monkeypatch):
    """A window's connections to one stored machine, which never connects."""
    monkeypatch.setattr(RemoteEngineClient, "start", lambda _: None)
    home, state = get_current_comm_home(), WindowState(Scene({}))
    stored.save_machine(home, os.environ, ATLAS)
    connections = connections_module.MachineConnections(state, home, os.environ, lambda: None)
    await connections.reload_machine_list()
    connections.state = state
    yield connections
    await asyncio.gather(*(client.close() for client in connections.clients.values()))


class CancellingDialog(dialog_module.MachinesDialog):
    """The dialog with atlas selected, and a user who cancels every question."""

    app, is_open, _selected_machine_name = SimpleNamespace(is_running=False), True, "atlas"
    questions = 0

    def refresh_on_clock_tick(self):
        pass

    async def push_screen_and_await_result(self, _screen):
        self.questions += 1
        return 0


async def test_machines_when_their_list_is_damaged_then_they_stay_and_that_is_said(connections):
    path = Path(stored.machines_file_path(os.environ))
    path.write_text("{")
    await connections.reload_machine_list()
    assert connections.state.machine_list_error
    assert connections.state.machines["atlas"].outage
    path.unlink()
    await connections.reload_machine_list()
    assert list(connections.state.machines) == [""]


@pytest.mark.parametrize(("ran", "good"), [(True, True), (True, False), (None, True)])
async def test_draft_when_a_late_result_is_no_certain_success_then_it_is_kept(connections, monkeypatch, ran, good):
    dropped = []

    async def drop_draft(*_):
        dropped.append(True)

    monkeypatch.setattr(connections_module, "update_drafts_after_late_success", drop_draft)
    for show in connections.clients["atlas"]._notice_listeners:
        show(LateCommandResultNotice("atlas is back", good, SendPrompt("row:api", "go on"), ran))
    await asyncio.gather(*connections._draft_tasks)
    assert bool(dropped) == bool(ran and good)


async def test_machine_when_offline_or_its_removal_is_cancelled_then_nothing_happens(connections):
    dialog = CancellingDialog(connections.state, connections)
    assert dialog.explain_why_action_unavailable("new_agent") == "atlas connecting"
    await dialog.action_remove.__wrapped__(dialog)
    assert stored.list_machines(connections.home, os.environ) == (ATLAS,)


@pytest.mark.parametrize("error", [NotInstalledOnMachine, LoginFailed])
async def test_install_or_login_when_cancelled_then_nothing_is_run(connections, monkeypatch, error):
    attempts = []

    def add_machine(*_, install):
        attempts.append(install)
        raise error("it cannot be used")

    monkeypatch.setattr(adding, "add_machine", add_machine)
    monkeypatch.setattr(dialog_module.editor, "suspend_dashboard_and_run_program", None)
    dialog = CancellingDialog(connections.state, connections)
    await dialog._add_machine(ATLAS)
    assert (dialog.questions, attempts) == (1, [False])
