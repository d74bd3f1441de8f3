"""What of a program's links and copies reaches the terminal around the dashboard."""

import pytest

from tests.screens.list.scenes import press
from tests.screens.pilot import strips
from tests.screens.terminal.test_row import entered
from tests.screens.viewers import FakeViewer


async def test_link_when_scrolled_back_to_then_its_address_is_sent_with_its_text():
    viewer = FakeViewer(b"\x1b]8;;https://example.org/7\x07pull\x1b]8;;\x07 after" + b"\r\nx" * 60)
    async with entered(viewer, "v") as (one, view):
        view.action_first()
        await one.until(lambda: "pull after" in view.text)
        await press(one)
        segments = [segment for strip in strips(one.app) for segment in strip if segment.style and segment.style.link]
        assert [(segment.text, segment.style.link) for segment in segments] == [("pull", "https://example.org/7")]
