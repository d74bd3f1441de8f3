"""Widgets act on what the user saw and draw no escape, and the driver survives a slow or foreign terminal."""

import asyncio
import os
from queue import Queue
from types import SimpleNamespace

import pytest
from textual.app import App
from textual.events import Key, Paste

from sot_tui.base.errors import SotError
from sot_tui.base.git.status import ChangedFile
from sot_tui.keys.contexts import KeyContext
from sot_tui.keys.keymap import Keymap
from sot_tui.screens import actions, themes
from sot_tui.screens.changes.folding import DiffFolding
from sot_tui.screens.internals import terminal_driver
from sot_tui.screens.internals.terminal_driver import KeyParser, TerminalDriver, UnbufferedTerminalWriter
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.terminal import key_values
from sot_tui.screens.terminal.picture import TerminalDisplay
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.reader import TextViewer
from sot_tui.screens.widgets.suggestions import Autocomplete
from sot_tui.work.review.values import FileDiff
from tests.dashboard.unit.list_window import clock, ignore
from tests.support.screens.fake_viewer import FakeViewer
from tests.support.screens.pilot import patient_pilot

__all__ = ["clock", "patient_pilot"]
pytestmark = pytest.mark.guard

HOSTILE, SHOWN = "a\x1b[2Jb", "a␛[2Jb"


class WidgetApp(App):
    CSS = "LineList, TextViewer, TerminalDisplay { height: 3; }"

    def __init__(self, *widgets):
        super().__init__()
        self.widgets, self.seen = widgets, []

    def get_theme_variable_defaults(self):
        return themes.build_state_colour_variables(self.current_theme)

    def compose(self):
        return self.widgets

    def on_line_list_opened(self, event):
        self.seen.append(event.key)

    def on_line_list_missed(self):
        self.seen.append("missed")

    def on_terminal_display_closed(self):
        self.seen.append("closed")


async def test_click_when_the_lines_have_just_moved_then_it_selects_and_opens_nothing(clock):
    def double_click():
        for chain in (1, 2):
            lines.on_click(SimpleNamespace(button=1, chain=chain, y=0))

    above, lines = TextViewer(), LineList(lambda *_: ())
    async with (app := WidgetApp(above, lines)).run_test(size=(30, 8)) as pilot:
        lines.set_line_keys("abc")
        lines.set_line_keys("bac")
        double_click()
        assert lines.selected_key == "a"
        clock.now += 1
        above.styles.height, lines.styles.height = 4, 4
        await pilot.pause()
        double_click()
        clock.now += 1
        double_click()
        above.show_text(HOSTILE, note=HOSTILE)
        await pilot.pause()
        assert (app.seen, above.text_wrapped_so_far.split()) == (["missed", "missed", "b"], [SHOWN, SHOWN])


async def test_display_when_it_shows_something_else_then_nothing_of_the_previous_terminal_remains():
    async def fail():
        raise SotError("it is gone")

    def open_terminal(text):
        viewer = FakeViewer(text, (10, 3))
        viewer.close = lambda: asyncio.sleep(0, closed.append(viewer))
        display.attach_viewer(viewer)
        return viewer

    display, closed = TerminalDisplay(), []
    display._next_poll_delay = lambda _: 0
    async with (app := WidgetApp(display)).run_test(size=(30, 4)) as pilot:
        first, second = open_terminal(b"first"), open_terminal(b"second" + b"\r\n" * 5)
        await pilot.pause()
        await display._scroll_to_row(0)
        assert display.visible_text == "second"
        display.show_static_screen(None)
        second.change()
        await pilot.pause()
        assert (closed, display.snapshot, display.current_snapshot) == ([first, second], None, None)
        assert not display._history_cache
        open_terminal(b"").fetch_screen_snapshot = fail
        await pilot.pause()
        assert app.seen == ["closed"]


def test_paste_into_a_field_loses_its_control_characters():
    TextField.on_paste(None, paste := Paste(HOSTILE))
    assert "\x1b" not in paste.text


def test_paste_when_it_holds_an_escape_sequence_then_no_key_comes_of_it():
    events = list(KeyParser(False).feed("\x1b[200~a\x1b[Ab\x1b[201~"))
    assert [(type(event), event.text) for event in events] == [(Paste, "a␛[Ab")]


def test_rebound_key_runs_its_action_without_typing_its_default(monkeypatch):
    monkeypatch.setattr(actions, "_keymap", Keymap({(KeyContext.AGENTS, "reply"): ("f2",)}))
    key = actions.translate_rebound_key_to_default(Key("f2", None), "f2", KeyContext.AGENTS, in_text_field=False)
    assert (key.key, key.character) == ("r", None)


def test_suggestion_when_it_is_hidden_then_it_is_not_accepted():
    field = SimpleNamespace(has_focus=True, value="typed")
    lines = SimpleNamespace(action_up=ignore, action_down=ignore, selected_key="old")
    assert (Autocomplete(field, lines, str).accept_selected_suggestion(), field.value) == (False, "typed")


@pytest.mark.parametrize(("focused", "expected"), [("list", ["answer"]), ("filter", [])])
async def test_ticked_options_are_submitted_only_by_enter_in_the_list(focused, expected):
    done = []
    screen = SimpleNamespace(
        focused=focused,
        selection=SimpleNamespace(lines="list"),
        answerer=SimpleNamespace(has_ticked_options=True),
        action_act=lambda name, _: asyncio.sleep(0, done.append(name)),
    )
    await AgentListScreen.key_enter(screen, SimpleNamespace(stop=ignore))
    assert done == expected


def test_key_when_it_is_not_printable_then_it_is_not_sent_to_an_agent():
    key_values.parse_key_name.cache_clear()
    assert (key_values.parse_key_sequence("\x9b"), key_values.parse_key_name("alt+\x9b", None)) == (None, None)


async def test_diff_folds_only_viewed_files_and_drops_a_selection_whose_rows_move():
    file, fold = ChangedFile("a", "modified")._replace(blobs=("1", "2")), SimpleNamespace(new=1, hidden_count=1)
    view = SimpleNamespace(files=[file], rows={"a": []}, range_from=3, size=SimpleNamespace(height=9))
    view.move_cursor = view.find_screen_row_of_diff_line = ignore
    comments = SimpleNamespace(viewed=(viewed := set()), toggle_file_viewed_mark=viewed.add)
    folding = DiffFolding(view, comments, lambda: folding.apply())  # noqa: PLW0108  (not defined yet)
    folding.files = [FileDiff(file, fingerprint="one")]
    await folding.expand_context(0, fold, SimpleNamespace(load_file_lines=lambda *_: asyncio.sleep(0)))
    assert (view.range_from, view.collapsed) == (None, set())
    folding.toggle_viewed(0)
    assert view.collapsed == {"a"}


@pytest.fixture
def terminal(monkeypatch):
    """Stand for a terminal on which a write first fails with EAGAIN, and takes two seconds to become possible."""

    def write(_, data):
        if not made.lags:
            raise BlockingIOError
        made.written += data
        return len(data)

    def wait(*_):
        made.now += 2
        made.lags.append(made.writer.display_lag_seconds(made.now))

    made = SimpleNamespace(
        now=100.0, lags=[], written=b"", group=1, writer=UnbufferedTerminalWriter(-1, "utf-8", ignore)
    )
    system = SimpleNamespace(write=write, tcgetpgrp=lambda _: made.group, getpgrp=lambda: 1, environ=os.environ)
    monkeypatch.setattr(terminal_driver, "os", system)
    monkeypatch.setattr(terminal_driver, "select", SimpleNamespace(select=wait))
    monkeypatch.setattr(terminal_driver, "get_time", lambda: made.now)
    return made


def test_output_when_the_terminal_stalls_then_it_arrives_whole_and_the_lag_is_known(terminal):
    terminal.writer.write("frame")
    assert (terminal.written, terminal.lags) == (b"frame", [2])
    assert [terminal.writer.display_lag_seconds(at) for at in (101, 110)] == [1, 0]


def test_background_job_leaves_the_terminal_alone(terminal):
    terminal.group, driver = 2, object.__new__(TerminalDriver)
    driver.fileno, driver._key_thread, driver.write = -1, None, terminal.lags.append
    driver.tab = SimpleNamespace(restore_original_title_and_status=lambda: driver.write("title"))
    terminal.writer.write("frame")
    driver.stop_application_mode()
    assert (terminal.written, terminal.lags) == (b"", [])


def test_driver_skips_frames_while_it_is_behind_and_survives_input_that_breaks_the_parser():
    driver, queue, parser = object.__new__(TerminalDriver), Queue(), KeyParser(False)
    driver._writer_thread, driver._skipped_frame, driver._debug = SimpleNamespace(_queue=queue), False, False
    for _ in range(terminal_driver._BEHIND_WRITES):
        driver.write("old")
    driver.draw_frame(None)
    assert set(queue.queue) == {"old", ""}
    assert driver._dispatch_parsed_input(parser, parser.feed("\x1b[9999999u")) is not parser
