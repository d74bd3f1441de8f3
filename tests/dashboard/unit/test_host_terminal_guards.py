"""Keys arrive in order, and the user's tab and clipboard are used only where and when they are ours."""

import asyncio
from types import SimpleNamespace

import pytest

from sot_tui.fleet.values import RegistryReadResult
from sot_tui.screens import alerts, clipboard, key_queue, terminal_tab
from sot_tui.screens.machines.status import MachineOutage
from sot_tui.screens.window_state import WindowState
from tests.answers.inline_engine import inline_core
from tests.support.screens.fleets import NOW
from tests.support.screens.scenes import Scene

__all__ = ["inline_core"]
pytestmark = pytest.mark.guard


async def test_key_when_the_one_before_opens_a_screen_then_it_waits_for_that_but_not_forever(core, monkeypatch):
    monkeypatch.setattr(key_queue, "has_unprocessed_messages", lambda _: False)
    monkeypatch.setattr(key_queue, "monotonic", core.home.clock.monotonic)
    calls, handled, delivered, blockers = asyncio.Queue(), asyncio.Event(), [], []

    async def run_calls():
        while True:
            function, *arguments = await calls.get()
            if result := function(*arguments):
                await result

    async def deliver(key):
        delivered.append(key)
        await handled.wait()
        blockers.append("a screen that is opening")

    class App:
        screen = SimpleNamespace(walk_children=lambda **_: [])
        screen_stack = (screen,)

        def call_later(self, *call):
            calls.put_nowait(call)
            return True

    keys = key_queue.KeyQueue(App(), deliver, lambda: blockers)
    await core.start(run_calls())
    try:
        keys.enqueue_event("enter")
        keys.enqueue_event("y")
        await core.advance()
        handled.set()
        await core.advance()
        assert delivered == ["enter"]
        await core.advance(key_queue.WAIT_SECS)
        assert delivered == ["enter", "y"]
    finally:
        keys.close()


async def test_tab_when_a_machine_is_not_seen_then_it_does_not_say_idle():
    state = WindowState(Scene({"api": "o"}))

    def read_state():
        return terminal_tab.build_terminal_tab_title_and_status(state).status.state

    assert read_state() == "idle"
    state.is_loading_machines = True
    assert read_state() == "clear"
    state.is_loading_machines = False
    seen = state.client.fleet
    state.client.fleet = seen._replace(registry=RegistryReadResult())
    assert read_state() == "clear"
    state.client.fleet = seen
    state.add_machine("atlas", Scene({})).outage = MachineOutage("at\x07las", "offline", "", NOW, NOW)
    assert read_state() == "clear"
    assert terminal_tab.build_terminal_tab_title_and_status(state).title.isprintable()


def test_tab_when_another_program_has_the_terminal_then_it_is_restored_and_left_alone():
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
def test_clipboard_when_the_user_sits_elsewhere_then_this_machines_is_not_used(monkeypatch, variables, programs):
    run, warnings = [], []

    def run_program(command, *_, **__):
        run.append(command[0])
        return SimpleNamespace(code=1, stdout=b"PNGf" + b"a password".hex().encode())

    monkeypatch.setattr(clipboard, "os", SimpleNamespace(environ=variables))
    monkeypatch.setattr(clipboard, "sys", SimpleNamespace(platform="darwin"))
    monkeypatch.setattr(clipboard.runner, "run_program", run_program)
    assert clipboard.read_image() == b""
    app = SimpleNamespace(run_worker=lambda job, **_: job(), notify=lambda text, **_: warnings.append(text))
    clipboard.copy_to_mac_clipboard(app, "text")
    assert (run, bool(warnings)) == (programs, bool(programs))


async def test_tab_when_an_agents_name_is_long_then_its_status_is_cut():
    state = WindowState(Scene({"a" * 200: "? make"}))
    message = terminal_tab.build_terminal_tab_title_and_status(state).status.message
    assert len(message) <= alerts.MAX_NOTIFICATION_CHARS


@pytest.mark.parametrize(("only_machine", "count"), [("", 1), ("atlas", 0)])
async def test_alert_when_the_window_shows_only_another_machine_then_there_is_none(only_machine, count):
    state = WindowState(Scene({"api": "o"}), only_machine=only_machine)
    state.add_machine("atlas", Scene({}))
    collector = alerts.NewNotificationCollector(state)
    collector.take_waiting_agent_notifications()
    state.client.put("api", "? make")
    assert len(collector.take_waiting_agent_notifications()) == count
