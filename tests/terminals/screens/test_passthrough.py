"""What of a program's links and copies reaches the terminal around the dashboard."""

import pytest
from textual import events
from textual.screen import ModalScreen

from tests.support.screens.fake_viewer import FakeViewer
from tests.support.screens.pilot import render_screen_lines
from tests.support.screens.scenes import open_scene, press
from tests.terminals.screens.test_row import entered


async def test_link_in_scrollback_is_sent_with_its_address_and_text():
    viewer = FakeViewer(b"\x1b]8;;https://example.org/7\x07pull\x1b]8;;\x07 after" + b"\r\nx" * 60)
    async with entered(viewer, "v") as (one, view):
        view.action_first()
        await one.until(lambda: "pull after" in view.visible_text)
        await press(one)
        segments = [
            segment
            for strip in render_screen_lines(one.app)
            for segment in strip
            if segment.style and segment.style.link
        ]
        assert [(segment.text, segment.style.link) for segment in segments] == [("pull", "https://example.org/7")]


@pytest.mark.parametrize("then", ["types", "left", "another-window", "a-dialog", "only-scrolls"])
async def test_copy_reaches_the_clipboard_only_while_the_user_types_in_that_terminal(then):
    viewer = FakeViewer(b"")
    async with entered(viewer, "v" if then == "only-scrolls" else "enter") as (one, _):
        if then == "left":
            await press(one, "ctrl+right_square_bracket")
        elif then == "another-window":
            one.app.post_message(events.AppBlur())
        elif then == "a-dialog":
            await one.app.push_screen(ModalScreen())
        await press(one)
        viewer.copy("make deploy")
        await press(one)
        assert one.app.clipboard == ("make deploy" if then == "types" else "")
        if then == "types":
            assert "11 characters" in one.widget_text("#message")


@pytest.mark.parametrize("then", ["types", "left", "another-window", "only-scrolls"])
async def test_terminal_is_told_whether_the_user_is_in_it(then):
    viewer = FakeViewer(b"")
    async with entered(viewer, "v" if then == "only-scrolls" else "enter") as (one, _):
        if then == "left":
            await press(one, "ctrl+right_square_bracket")
        elif then == "another-window":
            one.app.post_message(events.AppBlur())
        await press(one)
        assert viewer.has_focus == (then == "types")


async def test_copy_by_a_program_in_a_tile_arrives_only_while_the_user_types_there():
    async with open_scene({"api": "o"}) as one:
        await press(one, "w", "enter")
        await one.until(lambda: one.engine.viewers["api"].has_focus)
        one.engine.viewers["api"].copy("typing")
        await one.until(lambda: one.app.clipboard == "typing")
        await press(one, "f12")
        one.engine.viewers["api"].copy("watching")
        await press(one)
        assert one.app.clipboard == "typing"
