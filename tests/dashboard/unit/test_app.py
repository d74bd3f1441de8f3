"""The app keeps keys in order, saves drafts at exit, and announces what happens."""

import asyncio
from types import SimpleNamespace

import pytest
from textual.events import Key
from textual.worker import WorkerState

from sot_tui.engine.client import EventLogEntry, EventLogPage, EventTopic, ReadEventLog, SavedDraft
from sot_tui.keys.contexts import KeyContext
from sot_tui.keys.keymap import Keymap
from sot_tui.screens import actions, app as app_module, key_queue
from sot_tui.screens.app import SotApp
from sot_tui.screens.events import EventsScreen
from sot_tui.screens.mail.drafts import Draft
from sot_tui.screens.terminals.typing_session import TerminalVisit
from sot_tui.screens.terminals.view import TerminalView
from sot_tui.screens.terminals.wall import TerminalGridScreen
from tests.answers.request_scene import core
from tests.dashboard.unit.list_window import OUTAGE, change, change_row, ignore, make_read_only
from tests.support.screens.fleets import NOW
from tests.support.screens.pilot import patient_pilot
from tests.support.screens.scenes import Scene, open_scene, press

__all__ = ["core", "patient_pilot"]

pytestmark = pytest.mark.guard


HOSTILE = "a\x1b[2Jb"


class UnstartedApp(SotApp):
    """An app without screens. Its keys end in `routed` or `queued`, and its workers run in `finish`."""

    screen_stack = [None]  # noqa: RUF012
    screen = None
    _update_window_title = staticmethod(ignore)

    def __init__(self, scene):
        super().__init__(scene, bell=True)
        self.routed = []
        self.queued = []
        self.blockers = set()
        self.jobs = []
        router = SimpleNamespace(
            get_tasks_blocking_next_key=lambda: self.blockers, route_key=lambda key: not self.routed.append(key.name)
        )
        self.nav = SimpleNamespace(is_typing_into_agent_terminal=True, router=router)
        self._keys = SimpleNamespace(is_empty=True, enqueue_event=lambda key: self.queued.append(key.key), close=ignore)
        self.set_reactive(SotApp.app_focus, True)

    def run_worker(self, job, **_):
        self.jobs.append(job)

    async def finish(self):
        self.on_fleet_changed()
        while self.jobs:
            await self.jobs.pop(0)


async def test_exit_saves_the_drafts_even_before_the_first_frame():
    scene = Scene({})
    app = UnstartedApp(scene)
    app.dashboard.drafts.get_or_add_draft(Draft("to-api", "api-box", "Hello"))
    await app.on_unmount()
    assert ([draft.text for draft in scene.drafts.values()], app.shown.is_set()) == (["Hello"], True)


async def test_key_for_an_agent_never_overtakes_an_earlier_key_or_an_opening_screen(monkeypatch):
    app = UnstartedApp(Scene({}))
    driver = SimpleNamespace(output=SimpleNamespace(display_lag_seconds=lambda _: 3.0))
    monkeypatch.setattr(app_module, "get_terminal_driver", lambda _: driver)
    await app.on_event(first := Key("a", "a"))
    assert app.dashboard.typed_at == first.time
    app.blockers = {"a screen"}
    await app.on_event(Key("b", "b"))
    app.blockers = set()
    app._keys.is_empty = False
    await app.on_event(Key("c", "c"))
    assert (app.routed, app.queued, app.dashboard.screen_lag) == (["a"], ["b", "c"], 3.0)


async def test_drafts_follow_the_disk_when_the_role_changes_or_another_window_sends_one():
    scene = Scene({})
    app = UnstartedApp(scene)
    scene.answers[ReadEventLog] = EventLogPage(())
    await app.finish()
    scene.drafts["to-api"] = SavedDraft("to-api", "api-box", "Hello")
    make_read_only(scene)
    await app.finish()
    assert len(app.dashboard.drafts.list_unsent()) == 1
    scene.drafts.clear()
    change(scene, event_count=1)
    await app.finish()
    assert not app.dashboard.drafts.list_unsent()


async def test_bell_rings_for_a_new_need_but_not_for_one_that_was_there_on_connecting(monkeypatch):
    scene = Scene({"api": "* Working"})
    app = UnstartedApp(scene)
    rung = []
    monkeypatch.setattr(app_module, "get_terminal_driver", lambda _: True)
    monkeypatch.setattr(app_module, "write_to_terminal", lambda _, text: rung.extend(text))
    atlas = app.dashboard.add_machine("atlas", Scene({}))
    atlas.outage = OUTAGE
    await app.finish()
    assert "atlas" not in app._alerts
    scene.put("api", "? make")
    await app.finish()
    assert rung == ["\a"]


async def test_copy_by_an_agent_and_a_failed_worker_are_reported():
    app = UnstartedApp(Scene({}))
    app.on_auto_connecting_terminal_view_copied(SimpleNamespace(text="abc"))
    assert "3 characters" in app.dashboard.last_outcome.message
    app.on_worker_state_changed(SimpleNamespace(state=WorkerState.ERROR, worker=SimpleNamespace(error=OSError("full"))))
    assert "full" in app.dashboard.last_outcome.message


async def test_typing_resizes_only_the_entered_terminal_and_is_not_covered_by_a_toast():
    async def push(text):
        async def read():
            return [(text, False)], False

        await app._show_push_toasts(SimpleNamespace(read_push_toasts_and_check_for_notice=read))
        return state.dashboard.last_outcome.message

    async with open_scene({"api": "o"}, (120, 14)) as opened:
        app = opened.app
        nav = opened.nav
        state = opened.app.machine_state
        viewer = opened.engine.viewers["api"]
        assert (viewer.sized_by, nav._get_agent_with_input_focus()) == ("", None)
        app.show_toast = lambda text, **_: pytest.fail(f"a toast covers the screen: {text}")
        nav.selection.by_user = True
        nav.refresh_on_clock_tick()
        assert not nav.selection.by_user  # a question that arrives now is not one that the user chose
        await press(opened, "r")
        await opened.until(lambda: nav.prompt_bar.draft_being_edited)
        assert await push("while prompting") == "while prompting"
        assert nav._get_agent_with_input_focus().agent.row.id == "api"
        nav.set_focus(nav.selection.lines)
        await opened.until(nav.list_has_focus)
        await press(opened, "enter")
        await opened.until(lambda: viewer.sized_by)
        assert await push("while typing") == "while typing"
        nav.pane.view.post_message(TerminalView.Refused("nothing was typed"))
        await opened.until(lambda: opened.widget_text("#message") == "nothing was typed")
        assert nav.query_one("#message").has_class("bad")


async def test_key_does_nothing_if_it_was_rebound_or_its_action_is_refused(monkeypatch):
    async with open_scene({}, (60, 12)) as opened:
        monkeypatch.setattr(actions, "_keymap", Keymap({(KeyContext.AGENTS, "filter"): ("f2",)}))
        await press(opened, "slash")
        assert not opened.nav.selection.filter.display
        opened.nav.selection.filter.query_one("Input").value = "left over"
        assert not opened.nav.selection.filter.text
    assert actions.to_textual_action_string(actions.find_action(KeyContext.AGENTS, "end")) == "act('end')"


async def test_key_waits_a_limited_time_for_the_screen_that_the_previous_key_opens(core, monkeypatch):
    monkeypatch.setattr(key_queue, "has_unprocessed_messages", lambda _: False)
    monkeypatch.setattr(key_queue, "monotonic", core.home.clock.monotonic)
    calls = asyncio.Queue()
    handled = asyncio.Event()
    delivered = []
    blockers = []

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


async def test_grid_and_event_log_draw_no_escape_and_say_what_they_leave_out(monkeypatch):
    monkeypatch.setattr("sot_tui.screens.terminals.wall.TerminalGridScreen.TILE_COUNT", 2)
    scene = Scene({"api": f"? {HOSTILE}", "docs": "-"})
    change_row(scene, "api", title=HOSTILE)
    async with open_scene(scene, (50, 14)) as opened:
        state = opened.app.machine_state
        state.dashboard.marked.add(opened.id_of("docs-box"))
        await opened.app.push_screen(TerminalGridScreen(state, opened.nav.terminal, TerminalVisit("")))
        await opened.until(lambda: state.dashboard.last_outcome and "docs" in state.dashboard.last_outcome.message)
        tile = opened.app.screen.query_one(".asks")
        assert (tile.border_title.count("␛"), "\x1b" in tile.border_title) == (2, False)

        def log(*texts):
            lines = (EventLogEntry(at, NOW, EventTopic.MAIL, text) for at, text in enumerate(texts, 1))
            return SimpleNamespace(lines=tuple(lines), file="", is_reset=True)

        screen = EventsScreen(state)
        copied = []
        await opened.app.push_screen(screen)
        lines = screen.query_one("#events")
        await opened.until(lambda: lines.selected_key == "9")
        lines.select_key("1")
        screen._event_reader.read_new_events = lambda: asyncio.sleep(0, log(HOSTILE, "second"))
        await screen._fetch_events().wait()
        screen.copy_with_notice = lambda text, _: copied.append(text)
        screen.action_copy()
        screen.show_push_notification_inline("a push", succeeded=True)
        assert (lines.line_keys, copied, state.dashboard.last_outcome.message) == (("1", "2"), ["a␛[2Jb"], "a push")
