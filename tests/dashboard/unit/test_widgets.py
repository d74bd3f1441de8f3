"""Lists, fields and viewers act on what the user saw, and draw no escape."""

import asyncio
from types import SimpleNamespace

import pytest
from textual.app import App
from textual.events import Paste

from sot_tui.base.errors import SotError
from sot_tui.git.reviews.values import FileDiff
from sot_tui.git.status import ChangedFile
from sot_tui.screens import themes
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.reviews.folding import DiffFolding
from sot_tui.screens.terminals.picture import TerminalDisplay
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.reader import TextViewer
from sot_tui.screens.widgets.suggestions import Autocomplete
from tests.dashboard.unit.list_window import clock, ignore
from tests.support.screens.fake_viewer import FakeViewer
from tests.support.screens.pilot import patient_pilot

__all__ = ["clock", "patient_pilot"]

pytestmark = pytest.mark.guard


HOSTILE = "a\x1b[2Jb"
SHOWN = "a␛[2Jb"


class WidgetApp(App):
    CSS = "LineList, TextViewer, TerminalDisplay { height: 3; }"

    def __init__(self, *widgets):
        super().__init__()
        self.widgets = widgets
        self.seen = []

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


async def test_click_selects_and_opens_nothing_if_the_lines_have_just_moved(clock, monkeypatch):
    monkeypatch.setattr("sot_tui.screens.widgets.lines.CLICK_GRACE_SECS", 0.4)  # pilots turn it off

    def double_click():
        for chain in (1, 2):
            lines.on_click(SimpleNamespace(button=1, chain=chain, y=0))

    above = TextViewer()
    lines = LineList(lambda *_: ())
    async with (app := WidgetApp(above, lines)).run_test(size=(30, 8)) as pilot:
        lines.set_line_keys("abc")
        lines.set_line_keys("bac")
        double_click()
        assert lines.selected_key == "a"
        clock.now += 1
        above.styles.height = 4
        lines.styles.height = 4
        await pilot.pause()
        double_click()
        clock.now += 1
        double_click()
        above.show_text(HOSTILE, note=HOSTILE)
        await pilot.pause()
        assert (app.seen, above.text_wrapped_so_far.split()) == (["missed", "missed", "b"], [SHOWN, SHOWN])


async def test_display_keeps_nothing_of_the_previous_terminal_after_a_switch():
    async def fail():
        raise SotError("it is gone")

    def open_terminal(text):
        viewer = FakeViewer(text, (10, 3))
        viewer.close = lambda: asyncio.sleep(0, closed.append(viewer))
        display.attach_viewer(viewer)
        return viewer

    display = TerminalDisplay()
    closed = []
    display._next_poll_delay = lambda _: 0
    async with (app := WidgetApp(display)).run_test(size=(30, 4)) as pilot:
        first = open_terminal(b"first")
        second = open_terminal(b"second" + b"\r\n" * 5)
        await pilot.pause()
        await display._scroll_by_lines(-99)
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


def test_hidden_suggestion_is_not_accepted():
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


async def test_diff_folds_only_viewed_files_and_drops_a_selection_whose_rows_move():
    file = ChangedFile("a", "modified").replace(blobs=("1", "2"))
    fold = SimpleNamespace(new=1, hidden_count=1)
    view = SimpleNamespace(files=[file], rows={"a": []}, range_from=3, size=SimpleNamespace(height=9))
    view.move_cursor = view.find_screen_row_of_diff_line = ignore
    comments = SimpleNamespace(viewed=(viewed := set()), toggle_file_viewed_mark=viewed.add)
    folding = DiffFolding(view, comments, lambda: folding.apply())  # noqa: PLW0108  (not defined yet)
    folding.files = [FileDiff(file, fingerprint="one")]
    await folding.expand_context(0, fold, SimpleNamespace(load_file_lines=lambda *_: asyncio.sleep(0)))
    assert (view.range_from, view.collapsed) == (None, set())
    folding.toggle_viewed(0)
    assert view.collapsed == {"a"}
