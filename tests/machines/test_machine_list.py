"""Adding, removing and installing on machines, and the stored list that the dashboard follows."""

import asyncio
import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.client.machines import adding, ssh, stored
from sot_tui.client.machines.status import LoginFailed, NotInstalledOnMachine
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.client import SendPrompt
from sot_tui.engine.machines.client import LateCommandResultNotice, RemoteEngineClient
from sot_tui.screens.machines import connections as connections_module, dialog as dialog_module
from sot_tui.screens.window_state import DashboardState
from tests.machines.scripted_ssh import ATLAS, home, play, welcome
from tests.support.screens.scenes import Scene

__all__ = ["home", "play"]
pytestmark = pytest.mark.guard


@pytest.fixture
async def connections(monkeypatch):
    """A window's connections to one stored machine, which never connects."""
    monkeypatch.setattr(RemoteEngineClient, "start", lambda _: None)
    home = get_current_comm_home()
    state = DashboardState(Scene({})).local
    stored.save_machine(home, os.environ, ATLAS)
    connections = connections_module.MachineConnections(state, home, os.environ, lambda: None)
    await connections.reload_machine_list()
    connections.state = state
    yield connections
    await asyncio.gather(*(client.close() for client in connections.clients.values()))


class CancellingDialog(dialog_module.MachinesDialog):
    """The dialog with atlas selected, and a user who cancels every question."""

    app = SimpleNamespace(is_running=False)
    is_open = True
    _selected_machine_name = "atlas"
    questions = 0

    def refresh_on_clock_tick(self):
        pass

    async def push_screen_and_await_result(self, _screen):
        self.questions += 1
        return 0


async def test_machines_stay_and_the_error_is_reported_if_their_list_is_damaged(connections):
    path = Path(stored.machines_file_path(os.environ))
    path.write_text("{")
    await connections.reload_machine_list()
    assert connections.state.dashboard.machine_list_error
    assert connections.state.dashboard.machines["atlas"].outage
    path.unlink()
    await connections.reload_machine_list()
    assert list(connections.state.dashboard.machines) == [""]


@pytest.mark.parametrize(("ran", "good"), [(True, True), (True, False), (None, True)])
async def test_draft_is_kept_unless_a_late_result_is_a_certain_success(connections, monkeypatch, ran, good):
    dropped = []

    async def drop_draft(*_):
        dropped.append(True)

    monkeypatch.setattr(connections_module, "update_drafts_after_late_success", drop_draft)
    for show in connections.clients["atlas"]._notice_listeners:
        show(LateCommandResultNotice("atlas is back", good, SendPrompt("row:api", "go on"), ran))
    await asyncio.gather(*connections._draft_tasks)
    assert bool(dropped) == bool(ran and good)


async def test_nothing_happens_if_a_machine_is_offline_or_its_removal_is_cancelled(connections):
    dialog = CancellingDialog(connections.state, connections)
    assert dialog.explain_why_action_unavailable("new_agent") == "atlas connecting"
    await dialog.action_remove.__wrapped__(dialog)
    assert stored.list_machines(connections.home, os.environ) == (ATLAS,)


@pytest.mark.parametrize("error", [NotInstalledOnMachine, LoginFailed])
async def test_cancelled_install_or_login_runs_nothing(connections, monkeypatch, error):
    attempts = []

    def add_machine(*_, install):
        attempts.append(install)
        raise error("it cannot be used")

    monkeypatch.setattr(adding, "add_machine", add_machine)
    monkeypatch.setattr(dialog_module.editor, "suspend_dashboard_and_run_program", None)
    dialog = CancellingDialog(connections.state, connections)
    await dialog._add_machine(ATLAS)
    assert (dialog.questions, attempts) == (1, [False])


@pytest.mark.parametrize("target", ["-oProxyCommand=x", "a b", "a;b", "a\nb"])
def test_machine_whose_target_or_name_is_not_plain_is_refused(target):
    with pytest.raises(UsageError):
        stored.parse_machine(target, "atlas")
    with pytest.raises(UsageError):
        stored.parse_machine("atlas", target)


@pytest.mark.usefixtures("play")
def test_nothing_is_installed_or_stored_if_the_name_belongs_to_another_machine(home):
    stored.save_machine(home, os.environ, ATLAS)
    other = ATLAS.replace(target="elsewhere")
    with pytest.raises(RefusedError, match="already stands for"):
        adding.add_machine(home, os.environ, other)
    with pytest.raises(RefusedError, match="already stands for"):
        stored.save_machine(home, os.environ, other)
    assert stored.list_machines(home, os.environ) == (ATLAS,)


def test_adding_without_an_install_only_connects_and_stores_no_odd_path(home, play):
    play(b"", f"{ssh.SERVING_BANNER}/bin/$(reboot)\n".encode() + welcome())
    adding.add_machine(home, os.environ, ATLAS)
    assert stored.list_machines(home, os.environ) == (ATLAS,)


def test_adding_this_machine_does_not_list_its_agents_twice(home, play, monkeypatch):
    monkeypatch.setattr(adding, "_query_local_engine_session_id", lambda *_: "first")
    play(b"", welcome())
    with pytest.raises(RefusedError, match="is this machine"):
        adding.add_machine(home, os.environ, ATLAS)


def test_hub_that_the_user_removed_is_not_connected_again(home, tmp_path):
    hosts = tmp_path / "hosts.toml"
    hosts.write_text('hub="atlas"\n[host.atlas]\ndaemon=true\n[host.me]\nfrontend=true\n')
    environ = {**os.environ, "SOT_HOSTS": str(hosts), "SOT_SELF_HOST": "me"}
    assert stored.remove_machine(home, environ, "atlas").is_hub
    assert not stored.list_machines(home, environ)
