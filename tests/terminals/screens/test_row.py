"""The pane over a terminal in memory: what is painted again, what is asked for, and who may type."""

from contextlib import asynccontextmanager

import pytest
from textual import events

from sot_tui.engine.client import KeyPress, MouseInput
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.screens.terminals.view import TerminalView
from tests.support.screens.fake_viewer import FakeViewer
from tests.support.screens.pilot import render_screen_lines
from tests.support.screens.scenes import Scene, open_scene, press


@asynccontextmanager
async def entered(viewer, key, size=(80, 24), theme="sot-dark", does="o", **changes):
    """Go into the terminal of the only agent, and yield the dashboard with its view."""
    scene = Scene({"api": does})
    scene.viewers["api"] = viewer
    scene.fleet = scene.fleet.replace(**changes)
    async with open_scene(scene, size, theme) as one:
        await press(one, key)
        view = one.nav.pane.view
        await one.until(lambda: not view.is_typing or view.current_snapshot.lines == view.size.height)
        yield one, view


def draw(viewer, data):
    viewer.terminal.feed(data, 0.0)
    viewer.change()


async def test_only_the_changed_row_is_repainted(monkeypatch):
    viewer = FakeViewer(b"".join(b"line %d\r\n" % at for at in range(10)) + b"\x1b[?25l")
    async with entered(viewer, "enter") as (one, view):
        painted = []
        before = TerminalView.render_line
        monkeypatch.setattr(TerminalView, "render_line", lambda view, y: painted.append(y) or before(view, y))
        draw(viewer, b"\x1b[4;1Hanother")
        one.app._refresh_screens()
        await one.until(lambda: "another" in view.visible_text)
        assert painted == [3]


async def test_unchanged_screen_is_not_requested():
    async with entered(FakeViewer(b"still"), "v") as (one, view):
        first = view.snapshot
        one.app._refresh_screens()
        await one.until(lambda: view._has_update._waiters, "it waits for news")
        assert view.snapshot is first
        assert view.visible_text == "still"


async def test_read_only_dashboard_types_nothing_and_changes_no_size():
    """`--readonly` hosts nothing, joins nobody, writes nothing."""
    viewer = FakeViewer(b"prompt", (120, 40))
    async with entered(viewer, "enter", role=EngineRole.READ_ONLY, read_only_reason="it was opened to look") as (
        one,
        view,
    ):
        await one.pilot.click(view)
        await press(one, "Z", "i", "x", "enter")
        assert (one.nav.is_typing_into_agent_terminal, viewer.typed, viewer.terminal.snapshot(0.0).columns) == (
            False,
            [],
            120,
        )
        assert "it was opened to look" in one.widget_text("#message")
        await press(one, "escape")
        assert one.lines.has_focus


async def test_many_keys_and_the_pastes_between_them_are_sent_in_order():
    viewer = FakeViewer(b"")
    async with entered(viewer, "enter") as (one, _):
        await press(one, "a", "shift+tab")
        one.app.post_message(events.Paste("two\nlines"))
        await press(one, "ctrl+w", "b", "ctrl+right_square_bracket")
        assert one.lines.has_focus
        assert viewer.typed == [
            KeyPress("a"),
            KeyPress("tab", shift=True),
            "two\nlines",
            KeyPress("w", ctrl=True),
            KeyPress("b"),
        ]


async def test_wheel_goes_to_the_agent_on_the_alternate_screen_and_else_to_the_panel():
    viewer = FakeViewer(b"x\r\n" * 60)
    async with entered(viewer, "enter") as (one, view):

        async def turned(way):
            view.post_message(way(view, 4, 3, 0, 0, 0, False, False, False))
            await press(one)
            return view.rows_scrolled_up, viewer.typed

        assert await turned(events.MouseScrollUp) == (3, [])
        assert await turned(events.MouseScrollDown) == (0, [])
        draw(viewer, b"\x1b[?1049h")
        await one.until(lambda: view.current_snapshot.alternate)
        assert await turned(events.MouseScrollUp) == (0, [MouseInput("press", 4, 3, "up")])


async def test_no_control_character_that_an_agent_draws_is_painted():
    hostile = "\x1b]0;title \u202e\x07a\u202eb\u2066c\x9b31md\u200be\ufeff\x1b[8;1Hz\u0301\u0301\u0301\u0301\u0301"
    viewer = FakeViewer(hostile.encode())
    async with entered(viewer, "enter") as (one, _):
        whole = "".join(strip.text for strip in render_screen_lines(one.app))
        assert not set(whole) & {chr(code) for code in (*range(0x20), *range(0x7F, 0xA0))}
        assert not set(whole) & set("\u202e\u2066\u200b\ufeff")
        assert whole.count("\u0301") == 2


LONG = " ".join(str(number) for number in range(60))
"""A line of 169 characters: a terminal of 80 columns wraps it twice, the first time behind a blank."""


async def test_selected_wrapped_line_is_copied_as_one_line():
    """Copying gives the text as the agent wrote it, with wrapped lines joined."""
    viewer = FakeViewer(f"first\r\n{LONG}\r\nlast".encode(), steady=True)
    async with entered(viewer, "v") as (one, view):
        await one.pilot.mouse_down(view, offset=(0, 0))
        await one.pilot.hover(view, offset=(3, 4))
        await one.pilot.mouse_up(view, offset=(3, 4))
        assert one.app.clipboard == f"first\n{LONG}\nlast"
        await one.pilot.mouse_down(view, offset=(76, 1))
        await one.pilot.hover(view, offset=(1, 2))
        await one.pilot.mouse_up(view, offset=(1, 2))
        assert one.app.clipboard == LONG[76:82]
        assert view.visible_text.split("\n")[1] == LONG[:80].rstrip()


async def test_copy_without_a_selection_keeps_wrapped_lines_whole_even_in_scrollback():
    viewer = FakeViewer(f"first\r\n{LONG}\r\n".encode() + b"more\r\n" * 40, steady=True)
    async with entered(viewer, "v") as (one, view):
        await press(one, "home")
        await press(one, "y")
        assert one.app.clipboard.startswith(f"first\n{LONG}\nmore\nmore\n")
        viewer.terminal.resize(100, 24)
        viewer.change()
        await one.until(lambda: view.current_snapshot.columns == 100)
        await press(one, "home")
        await press(one, "y")
        assert one.app.clipboard.startswith(f"first\n{LONG}\nmore\nmore\n")


async def test_key_line_names_the_actions_for_an_ended_row():
    async with open_scene({"api": "x"}, (80, 24)) as one:
        await press(one, "enter")
        assert "a run again  x remove  " in one.widget_text("#keys")
        assert "type" not in one.widget_text("#keys")
        await press(one, "x")
        assert "Remove Claude Code in api?" in one.widget_text("#confirm-question")
        await press(one, "escape")
        assert one.nav.pane.view.has_focus


async def test_key_line_names_the_search_keys_and_each_can_be_clicked():
    async with entered(FakeViewer(b"".join(b"line %d\r\n" % at for at in range(200))), "v") as (one, view):
        for keys, hit in ((("slash", *"line 12"), 11), (("enter", "up"), 9), (("down",), 10)):
            await press(one, *keys)
            assert view.match_number_and_total == (hit, 11)
        assert one.widget_text("#keys") == "↑ up  ↓ down  esc close"
        for word, found in (("up", (9, 11)), ("down", (10, 11)), ("close", (0, 0))):
            await one.click_key(word)
            await press(one)
            assert view.match_number_and_total == found
        assert one.widget_text("#keys").startswith("enter type  / search")


@pytest.mark.parametrize(("agent", "whom"), [("none", "shell"), ("make", "command"), ("qwen", "agent")])
async def test_key_line_names_what_the_user_is_typing_to(agent, whom):
    row = Scene({"api": "o"}).fleet.rows["api"].replace(agent=agent, is_agent=whom == "agent")
    async with entered(FakeViewer(b"prompt"), "enter", rows={"api": row}) as (one, _):
        assert one.widget_text("#keys") == f"F12 or ^] back to the list  every other key goes to the {whom}"
