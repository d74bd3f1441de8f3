"""The tab and the clipboard of the terminal around the dashboard are used only while they are ours."""

from types import SimpleNamespace

import pytest

from sot_tui.fleet.values.registry import RegistryReadResult
from sot_tui.screens import alerts, clipboard, terminal_tab
from sot_tui.screens.machines.status import MachineOutage
from sot_tui.screens.window_state import DashboardState
from tests.support.screens.fleets import NOW
from tests.support.screens.scenes import Scene

pytestmark = pytest.mark.guard


async def test_tab_does_not_say_idle_while_a_machine_cannot_be_seen():
    state = DashboardState(Scene({"api": "o"})).local

    def read_state():
        return terminal_tab.build_terminal_tab_title_and_status(state).status.state

    assert read_state() == "idle"
    state.dashboard.is_loading_machines = True
    assert read_state() == "clear"
    state.dashboard.is_loading_machines = False
    seen = state.client.fleet
    state.client.fleet = seen.replace(registry=RegistryReadResult())
    assert read_state() == "clear"
    state.client.fleet = seen
    state.dashboard.add_machine("atlas", Scene({})).outage = MachineOutage("at\x07las", "offline", "", NOW, NOW)
    assert read_state() == "clear"
    assert terminal_tab.build_terminal_tab_title_and_status(state).title.isprintable()


def test_tab_is_restored_and_left_alone_while_another_program_has_the_terminal():
    written = []
    tab = terminal_tab.TerminalTabUpdater(written.append, {})
    tab.set_title_and_status(terminal_tab.TabTitleAndStatus("1 needs you", terminal_tab.TabStatusReport("blocked")))
    assert not written
    tab.take_over_title_and_status()
    tab.restore_original_title_and_status()
    assert "state=clear" in written[-2]
    assert written[-1].endswith("\x1b[23;0t")


@pytest.mark.parametrize(
    ("variables", "programs"),
    [({}, ["osascript", "pbcopy"]), ({"SSH_TTY": "pts"}, []), ({"TEXTUAL_DRIVER": "web", "DISPLAY": ":0"}, [])],
)
def test_clipboard_of_this_machine_is_not_used_if_the_user_sits_elsewhere(monkeypatch, variables, programs):
    run = []

    def run_program(command, *_, **__):
        run.append(command[0])
        return SimpleNamespace(code=1, stdout=b"PNGf" + b"a password".hex().encode())

    monkeypatch.setattr(clipboard, "os", SimpleNamespace(environ=variables))
    monkeypatch.setattr(clipboard, "sys", SimpleNamespace(platform="darwin"))
    monkeypatch.setattr(clipboard.runner, "run_program", run_program)
    assert clipboard.read_image() == b""
    assert run + [writer.name for writer in clipboard.list_writers(variables)] == programs


async def test_tab_status_is_cut_if_an_agent_name_is_long():
    state = DashboardState(Scene({"a" * 200: "? make"})).local
    message = terminal_tab.build_terminal_tab_title_and_status(state).status.message
    assert len(message) <= alerts.MAX_NOTIFICATION_CHARS
