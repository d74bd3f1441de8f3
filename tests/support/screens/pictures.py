"""Snapshot testing for screens: open the dashboard on fixed data at a size and theme, press keys, and compare."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import pytest
from syrupy.assertion import SnapshotAssertion
from textual.pilot import Pilot
from textual.widgets import Input, TextArea

from sot_tui.fleet.values.fleet import Fleet
from sot_tui.screens.app import SotApp
from sot_tui.screens.glyphs import AsciiFilter
from tests.support.screens.fleets import FakeClient
from tests.support.screens.pilot import render_screen_lines, settle
from tests.support.screens.real_engine import OpenDashboard

Size = tuple[int, int]
SIZES = pytest.mark.parametrize("size", [(80, 24), (120, 40), (50, 20)], ids=["80x24", "120x40", "50x20"])
EXTREMES = pytest.mark.parametrize(
    ("size", "theme"), [((120, 40), "sot-dark"), ((50, 20), "sot-mono")], ids=["colour-120x40", "mono-50x20"]
)
"""The largest and smallest size, for extra states of a screen whose main state covers all sizes and themes."""
THEMES = pytest.mark.parametrize("theme", ["sot-dark", "sot-mono"], ids=["colour", "mono"])


@asynccontextmanager
async def open_fleet(
    size: Size,
    shown: Fleet,
    *keys: str,
    theme: str = "sot-dark",
    signs: AsciiFilter | None = None,
    prepare_client: Callable[[FakeClient], None] | None = None,
) -> AsyncIterator[Pilot[None]]:
    """Open the dashboard on fixed data and press keys. `prepare_client` can set up the fake client's replies."""
    client = FakeClient(shown)
    if prepare_client is not None:
        prepare_client(client)
    app = SotApp(client, theme=theme, signs=signs)
    async with app.run_test(size=size) as pilot:
        await settle()
        await pilot.press(*keys)
        if client.viewers:
            await pilot.pause(0.3)  # a terminal's screen is fetched again after it has been resized
        yield pilot


def assert_snapshot(pilot: Pilot[None], svg: SnapshotAssertion | None, txt: SnapshotAssertion) -> None:
    """Compare the screen with its stored text, and with its SVG if it has one."""
    for blinking in pilot.app.screen.query("Input, TextArea"):
        assert isinstance(blinking, (Input, TextArea))
        blinking.cursor_blink = False
        if isinstance(blinking, TextArea):
            blinking._line_cache.clear()  # a line cached while the cursor blinked off would be reused
    lines = (strip.text.rstrip() for strip in render_screen_lines(pilot.app))
    assert "\n".join(lines) + "\n" == txt
    if svg is not None:
        assert pilot.app.export_screenshot(simplify=True) == svg


SIZES_AND_THEMES = {"S": ((50, 20), "sot-mono"), "M": ((80, 24), "sot-dark"), "L": ((120, 40), "sot-dark")}


def parametrize_states(table):
    """Parametrize a test from a table of `name: (sizes, keys, ...)`. A name's suffix can select a theme."""
    cases = []
    for name, (sizes, keys, *rest) in table.items():
        for size, usual in map(SIZES_AND_THEMES.get, sizes):
            theme = {"light": "sot-light", "ansi": "sot-ansi"}.get(name.split("-")[-1], usual)
            signs = AsciiFilter(all_characters=True) if name.endswith("ascii") else None
            look = {"theme": theme, "signs": signs}
            cases.append(pytest.param(size, look, keys.split(), rest, id=f"{name}-{size[0]}x{size[1]}"))
    return pytest.mark.parametrize(("size", "look", "keys", "state"), cases)


def _has_stray_amber(app):
    """Return whether a screen other than the agent list uses amber below its top bar."""
    if app.screen is app.nav or app.screen.is_modal:
        return False
    amber = app.get_css_variables()["state-blocked"].lower()
    return any(amber in str(part.style).lower() for row in render_screen_lines(app)[1:] for part in row)


async def assert_snapshot_when(condition, pilot, svg, txt):
    """Wait until `condition` is true of the screen's text, then compare the snapshots.

    A slow machine has had a periodic refresh by then, so one is forced on every machine.
    """
    dashboard = OpenDashboard(None, pilot.app.machine_state.client, pilot.app, pilot)
    await dashboard.until(lambda: condition(dashboard.screen_text()))
    pilot.app._refresh_screens()
    await pilot.pause()
    assert not _has_stray_amber(pilot.app)
    assert_snapshot(pilot, svg, txt)
