"""Room: a low window keeps the list and the keys in sight, and a closed screen gives back what was painted for it."""

import gc
import re
import weakref
from functools import partial
from pathlib import Path

import pytest
from textual._styles_cache import StylesCache
from textual.app import App
from textual.content import Content
from textual.geometry import Size
from textual.strip import Strip
from textual.timer import Timer

from sot_tui import screens
from sot_tui.fleet.values.registry import RegistryReadResult, RegistryReadStatus
from sot_tui.screens.app import SotApp
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.mail import screen as mail_screen
from sot_tui.screens.mail.screen import MessagesScreen
from sot_tui.screens.show import SanitizedTextWidget
from sot_tui.screens.widgets.lines import LineList
from tests.support.screens.fleets import DEAD_HOLDER_LOCK, NOW, OTHER_MACHINE_LOCK, FakeClient, fleet, fleet_with_rows
from tests.support.screens.pictures import open_fleet
from tests.support.screens.real_engine import OpenDashboard
from tests.support.sweeps import sweep


@pytest.mark.parametrize(
    "size",
    [
        (45, 16),
        pytest.param((60, 16), marks=pytest.mark.stress),
        pytest.param((80, 16), marks=pytest.mark.stress),
        pytest.param((99, 20), marks=pytest.mark.stress),
        (140, 16),
    ],
)
async def test_list_and_keys_stay_visible_in_a_short_window(size: tuple[int, int]) -> None:
    """A handle at least, and no scrollbar that takes from the columns, whatever banners there are."""
    unread = RegistryReadResult(
        RegistryReadStatus.UNREADABLE, NOW - 40, error="it is not one JSON document with an object .agents"
    )
    app = SotApp(FakeClient(fleet(registry=unread, lock=OTHER_MACHINE_LOCK)))
    async with app.run_test(size=size) as pilot:
        await pilot.pause()
        nav = app.screen
        assert isinstance(nav, AgentListScreen)
        lines = nav.query_one("#fleet", LineList)
        assert nav.size.width == size[0]
        assert lines.size.height >= 1
        assert lines.region.bottom <= size[1]
        assert nav.query_one("#keys").region.bottom == size[1]


@pytest.mark.parametrize(("size", "lines"), [((80, 24), 6), ((50, 20), 3)])
async def test_overlong_message_ends_with_an_ellipsis(size, lines):
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=size) as pilot:
        opened = OpenDashboard(None, app.machine_state.client, app, pilot)
        message = app.screen.query_one("#message")
        app.machine_state.show_success(" ".join(f"word{number}" for number in range(200)))
        await opened.until(lambda: message.size.height == lines)
        await opened.until(lambda: opened.screen_text().split("\n")[message.region.bottom - 1].rstrip().endswith(" …"))
        assert " word0 word1 " in opened.screen_text()


async def test_window_follows_a_resize_even_if_the_process_stalls_during_it(monkeypatch):
    async with open_fleet((120, 40), fleet()) as pilot:
        opened = OpenDashboard(None, pilot.app.machine_state.client, pilot.app, pilot)
        run_timer = Timer._run

        async def start_overdue(timer):
            timer._interval = 1e-9 if timer._repeat == 0 else timer._interval
            await run_timer(timer)

        monkeypatch.setattr(Timer, "_run", start_overdue)
        await pilot.resize_terminal(80, 24)
        await opened.until(lambda: pilot.app.screen.region.width == 80)


def is_freed(reference) -> bool:
    gc.collect()
    return reference() is None


def painted() -> int:
    gc.collect()
    return sum(isinstance(one, Strip | StylesCache) for one in gc.get_objects())


@pytest.mark.shorten(mail_screen, _KEYS_WAIT_SECS=0.1)
async def test_closed_screen_releases_what_was_rendered_for_it() -> None:
    """Textual keeps each widget's cache of painted lines in a memo of its own, long after the widget has gone."""
    gc.collect()
    gc.freeze()  # or each of the collections below would scan all that earlier tests have left
    app = SotApp(FakeClient(fleet()))
    async with app.run_test(size=(100, 30)) as pilot:
        opened = OpenDashboard(None, app.machine_state.client, app, pilot)
        found = []
        for _ in range(4):
            await pilot.press("enter")
            await pilot.pause()
            assert isinstance(app.screen, MessagesScreen)
            screen = weakref.ref(app.screen)
            await pilot.press("escape")
            await pilot.pause()
            assert isinstance(app.screen, AgentListScreen)
            # A cancelled timeout refers to the screen until the event loop drops it.
            await opened.until(partial(is_freed, screen), "the screen to be freed")
            found.append(painted())
        assert found[-1] < found[0] + 5, found


@sweep(keys=["ctrl+p", "question_mark", "ctrl+r", "c", "r", "b x ctrl+s", "x", "N", "T"], in_gate=[("c",), ("x",)])
async def test_dialog_is_centred_under_the_top_bar_with_its_buttons_visible_at_any_size(keys):
    async with open_fleet((120, 40), fleet_with_rows(lock=DEAD_HOLDER_LOCK), *keys.split()) as pilot:
        screen = pilot.app.screen
        for width, height in ((120, 40), (80, 24), (50, 20)):
            await pilot.resize_terminal(width, height)
            await OpenDashboard(None, pilot.app.machine_state.client, pilot.app, pilot).until(
                lambda w=width: screen.region.width == w
            )
            frame = screen.query("Vertical, VerticalScroll").first()
            left, top, right, bottom = frame.region.corners
            assert screen.get_widget_at(2, 0)[0].id == "top"
            assert 1 <= top < bottom <= height
            assert abs(left - (width - right)) <= 1
            assert abs(top - 1 - (height - bottom)) <= 1
            for part in frame.query("Button, KeyHintLine"):
                assert frame.content_region.contains_region(part.region), (part, width)


async def test_text_changed_just_before_and_after_a_layout_gets_the_height_of_the_last_change():
    """A resize does this to a question, which then counted as partly hidden."""
    app = App()
    text = SanitizedTextWidget()
    async with app.run_test() as pilot:
        await app.mount(text)
        await pilot.pause()
        text.set_content(Content("1\n2\n3"))
        app.screen._refresh_layout(Size(100, 30))
        text.set_content(Content("1\n2"))
        await pilot.pause()
        app.screen._refresh_layout(Size(100, 30))
        assert text.size.height == 2


def test_no_decorator_takes_an_event_from_the_handler_that_is_named_for_it():
    """Textual calls a method that has `@on` only for the decorator's message, whatever its name."""
    files = Path(screens.__file__).parent.rglob("*.py")
    assert [file.name for file in files if re.search(r"@on\(.*\n *(?:async )?def _?on_", file.read_text())] == []
