"""Input reaches only the terminal that it was typed into, in order, and a watched terminal cannot act."""

import asyncio
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest
from textual.app import App

from sot_tui.base.errors import SotError
from sot_tui.engine.client import KeyPress
from sot_tui.screens.terminals.view import TerminalView
from tests.support.screens.fake_viewer import FakeViewer
from tests.support.screens.fleets import ROWS, FakeClient, fleet
from tests.support.screens.pilot import patient_pilot

__all__ = ["patient_pilot"]

pytestmark = pytest.mark.guard


ROW = ROWS["ws-myrepo-9f31"]


class SlowViewer(FakeViewer):
    """A terminal that wants the mouse, and takes a paste only once `ready` is set."""

    def __init__(self):
        super().__init__(b"\x1b[?1049h\x1b[?1000h" + b"line\r\n" * 11, (30, 12))
        self.ready = asyncio.Event()

    async def paste(self, text):
        await self.ready.wait()
        if text == "fails":
            raise SotError("the connection is lost")
        return "it is too long" if text == "refused" else await super().paste(text)

    async def close(self):
        self.typed.append("closed")


def create_machine():
    client = FakeClient(fleet())
    client.viewers[ROW.id] = SlowViewer()
    return client, client.viewers[ROW.id]


class TerminalApp(App):
    def __init__(self, client):
        super().__init__()
        self.view = TerminalView(client, id="terminal")
        self.copied = []
        self.refusals = []

    def compose(self):
        yield self.view

    def on_auto_connecting_terminal_view_copied(self, event):
        self.copied.append(event.text)

    def on_terminal_view_refused(self, event):
        self.refusals.append(event.why)


@asynccontextmanager
async def open_terminal(monkeypatch):
    monkeypatch.setattr("sot_tui.screens.terminals.live.DEBOUNCE_SECS", 0)
    client, viewer = create_machine()
    async with (app := TerminalApp(client)).run_test(size=(40, 8)) as pilot:
        app.view.switch_to_agent_terminal(ROW)
        await pilot.pause()
        yield app, viewer, pilot


def mouse_at(x):
    return SimpleNamespace(x=x, y=0, time=0.0, button=2, ctrl=False, meta=False, shift=False, stop=lambda: None)


async def test_watched_terminal_gets_no_input_and_cannot_copy(monkeypatch):
    async with open_terminal(monkeypatch) as (app, viewer, pilot):
        view = app.view
        scrolled = []
        view.move_by_lines = scrolled.append
        view.send_input(KeyPress("a"))
        view.on_mouse_scroll_up(mouse_at(1))
        view.on_mouse_down(mouse_at(1))
        viewer.copy("while watched")
        assert scrolled
        assert app.mouse_captured is None
        view.is_typing = True
        view.on_mouse_down(mouse_at(35))
        viewer.copy("while typing")
        app.screen.set_focus(None)
        viewer.copy("without focus")
        app.screen.set_focus(view)
        app.set_reactive(App.app_focus, False)
        viewer.copy("in the background")
        await pilot.pause()
        assert (viewer.typed, app.copied) == ([], ["while typing"])
        located = [bool(view.locate_screen_rows(rows, 30)) for rows in (range(4, 12), range(3, 12), range(4, 13))]
        assert located == [True, False, False]
        assert not view.locate_screen_rows(range(4, 12), 41)


async def test_input_reaches_its_own_terminal_in_order_after_the_view_switches_machines(monkeypatch):
    async with open_terminal(monkeypatch) as (app, viewer, pilot):
        view = app.view
        (other_client, other) = create_machine()
        view.is_typing = True
        view.send_input("paste")
        view.send_input(KeyPress("enter"))
        await pilot.pause()
        view.switch_to_agent_terminal(ROW, other_client)
        view.send_input(KeyPress("b"))
        await pilot.pause()
        viewer.copy("from the old terminal")
        view.post_message(view.Closed(viewer))
        viewer.ready.set()
        await pilot.pause()
        assert viewer.typed == ["paste", KeyPress("enter"), "closed"]
        assert (other.typed, app.copied) == ([KeyPress("b")], [])
        view.switch_to_agent_terminal(None)
        view.switch_to_agent_terminal(ROW)
        view.switch_to_agent_terminal(None)
        await pilot.pause()
        assert not view.is_live, "a connection that was still opening must not show up later"


async def test_failed_paste_is_reported_and_the_enter_after_it_is_dropped(monkeypatch):
    async with open_terminal(monkeypatch) as (app, viewer, pilot):
        app.view.is_typing = True
        viewer.ready.set()
        for item in ("refused", "fails", KeyPress("enter")):
            app.view.send_input(item)
        await pilot.pause()
        assert (viewer.typed, app.refusals) == ([], ["it is too long", "the connection is lost"])
        app.view.resize_for_typing((40, 8), "this window")
        await pilot.pause()
        viewer.sized_by = "another window"
        viewer.terminal.resize(30, 12)
        app.view._show_screen_snapshot(await viewer.fetch_screen_snapshot())
        app.view.send_input(KeyPress("a"))
        await pilot.pause()
        assert viewer.sized_by == "this window"
