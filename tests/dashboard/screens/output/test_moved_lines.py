"""Lines of a terminal that only moved are not rendered again, and look as if they were."""

from textual.app import App

from sot_tui.screens.terminals import cells
from sot_tui.screens.terminals.picture import TerminalDisplay
from sot_tui.wake.terminal import TerminalEmulator


class DisplayOnly(App):
    def compose(self):
        yield TerminalDisplay()


async def test_scrolling_terminal_renders_only_its_new_lines(monkeypatch):
    terminal = TerminalEmulator(30, 8)
    rendered = []
    render_row = cells.render_row
    monkeypatch.setattr(cells, "render_row", lambda row, *more: rendered.append(row) or render_row(row, *more))
    app = DisplayOnly()
    async with app.run_test(size=(30, 8)):
        display = app.query_one(TerminalDisplay)

        def print_lines(*numbers):
            terminal.feed("".join(f"\r\n\x1b[3{number % 8}mline {number}" for number in numbers).encode(), now=0.0)
            display._set_screen_snapshot(terminal.snapshot(now=9.0))

        def paint():
            rendered.clear()
            return [list(strip) for strip in display.render_lines(display.size.region)]

        def assert_same_as_fresh(lines):
            display.refresh()
            assert lines == paint()
            assert len(rendered) == 8

        print_lines(*range(8))
        paint()
        print_lines(8, 9)
        print_lines(10)  # before the last change was painted
        lines = paint()
        assert len(rendered) == 3
        assert_same_as_fresh(lines)

        app.theme = "textual-light"
        display.notify_style_update()
        print_lines(11)
        assert_same_as_fresh(paint())
