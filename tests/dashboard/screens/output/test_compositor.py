"""A partial update renders only the widgets that it shows, and shows what Textual's own compositor would."""

import pytest
from textual._compositor import Compositor
from textual.app import App
from textual.containers import Horizontal, VerticalScroll
from textual.geometry import Region
from textual.widgets import Static

from sot_tui.screens.internals.compositor import CroppingCompositor


class Panels(App):
    CSS = """
    #top { height: 1; }
    #left { width: 10; }
    #over { position: absolute; offset: 5 2; width: 10; height: 2; }
    """

    def compose(self):
        yield Static("top", id="top")
        with Horizontal():
            yield Static("left\n" * 5, id="left")
            with VerticalScroll():
                yield Static("\n".join(f"line {number}" for number in range(30)), id="right")
        yield Static("over", id="over")


def render_area(compositor, area):
    chops = compositor._render_chops(area, area.line_range.__contains__)
    cuts = compositor.cuts
    return [
        (x, y, chops[y][x])
        for y in area.line_range
        for x, end in zip(cuts[y], cuts[y][1:], strict=False)
        if x < area.right and end > area.x
    ]


@pytest.mark.parametrize(
    ("area", "widgets"),
    [(Region(20, 5, 5, 2), 1), (Region(6, 2, 2, 1), 1), (Region(0, 0, 40, 1), 1), (Region(3, 0, 30, 9), None)],
)
async def test_partial_update_matches_textual_and_renders_fewer_widgets(area, widgets):
    app = Panels()
    async with app.run_test(size=(40, 10)) as pilot:
        app.query_one(VerticalScroll).scroll_to(y=4, animate=False, immediate=True)
        await pilot.pause()
        ours = CroppingCompositor()
        textuals = Compositor()
        for compositor in (ours, textuals):
            compositor.reflow(app.screen, app.size)
        assert render_area(ours, area) == render_area(textuals, area)
        assert widgets in {None, len(list(ours._get_renders(area)))}
