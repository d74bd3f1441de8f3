"""Overrides of private methods of Textual's `App`, and access to its driver."""

from typing import Any

from textual.app import App
from textual.css.query import NoMatches
from textual.worker import WorkerFailed
lazy from rich.console import RenderableType
lazy from textual.filter import LineFilter
lazy from textual.screen import Screen
lazy from textual.timer import Timer, TimerCallback

from sot_tui.screens.internals.compositor import ScreenUpdate
from sot_tui.screens.internals.terminal_driver import TerminalDriver


def get_terminal_driver(app: App[Any]) -> TerminalDriver | None:
    """Return the app's driver, or None if it is headless or runs in a browser."""
    return app._driver if isinstance(app._driver, TerminalDriver) else None


def write_to_terminal(app: App[Any], sequence: str) -> None:
    """Send an escape sequence to the user's terminal, outside any frame."""
    if app._driver is not None and not app.is_headless:
        app._driver.write(sequence)


class PatchedApp(App[None]):
    """An app that draws through `TerminalDriver`, and stores a crash instead of printing it."""

    crash: BaseException | None = None
    """The unhandled exception that ended the app."""

    def before_paint(self) -> None:
        """Called for each frame that has something to draw."""

    def add_line_filter(self, line_filter: LineFilter) -> None:
        self._filters.append(line_filter)

    def set_initial_theme(self, theme: str) -> None:
        """Set the theme before the first frame, without the reload of all style sheets that Textual would do."""
        self.set_reactive(App.theme, theme)
        dark = self.current_theme.dark
        self.set_class(dark, "-dark-mode", update=False)
        self.set_class(not dark, "-light-mode", update=False)
        self._refresh_truecolor_filter(self.ansi_theme)
        self.stylesheet.set_variables(self.get_css_variables())

    def _display(self, screen: Screen[object], renderable: RenderableType | None) -> None:
        """Draw through sot-tui's own driver, which sends only the changed cells and never waits for the terminal."""
        if renderable is not None:
            self.before_paint()
        if isinstance(self._driver, TerminalDriver) and isinstance(renderable, ScreenUpdate):
            if self._running and not self._closed and not self._batch_count:  # Textual's own conditions
                self._driver.draw_frame(renderable)
            renderable = None
        super()._display(screen, renderable)

    def set_timer(
        self, delay: float, callback: TimerCallback | None = None, *, name: str | None = None, pause: bool = False
    ) -> Timer:
        """Start a timer that fires even if it is already overdue when it starts.

        Textual would skip it. Its resize timer takes 8 ms, and once that is skipped, every later resize is ignored.
        """
        timer = super().set_timer(delay, callback, name=name, pause=pause)
        timer._skip = False
        return timer

    def _handle_exception(self, error: Exception) -> None:
        """Exit after an unhandled error, and store it for `main` to raise.

        Textual's own crash report is suppressed, because it would print local variables.
        """
        cause = error.error if isinstance(error, WorkerFailed) else error
        if self._exit and isinstance(cause, NoMatches):
            return  # a screen was opening as the app closed, and Textual no longer mounts its widgets
        if self.crash is None:  # keep the first error
            self.crash = cause
        super()._handle_exception(error)
        self._exit_renderables.clear()

    def _fatal_error(self) -> None:
        self.panic()
