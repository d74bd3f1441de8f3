"""Overrides of private methods of Textual's `Screen`, and access to the queues and caches of widgets and styles.

Rich caches escape codes in a style, and Textual's strips draw from the same attributes.
"""

from collections.abc import Hashable, Mapping, Sequence
from typing import Any

from textual._styles_cache import StylesCache
from textual.events import Paste
from textual.geometry import Region, Size
from textual.screen import Screen
from textual.strip import Strip
lazy from rich.color import ColorSystem
lazy from rich.console import Console
lazy from rich.style import Style
lazy from textual.message_pump import MessagePump
lazy from textual.widget import Widget
lazy from textual.widgets import TextArea

from sot_tui.screens.internals.compositor import CroppingCompositor


class PatchedScreen[T](Screen[T]):
    """A screen with a header that subclasses need not compose. It skips needless styling, layout and rendering."""

    def __init__(self) -> None:
        super().__init__()
        self._compositor = CroppingCompositor()

    def create_header(self) -> Widget:
        """Return the widget that goes before those from `compose`."""
        raise NotImplementedError

    def _extend_compose(self, widgets: list[Widget]) -> None:
        """Add the header, and set the layout classes now. Setting them later would restyle every widget."""
        for cells, steps in zip(self.app.size, (self.HORIZONTAL_BREAKPOINTS, self.VERTICAL_BREAKPOINTS), strict=True):
            self.add_class(*self._get_breakpoint_classes(cells, steps or []), update=False)
        widgets.insert(0, self.create_header())
        super()._extend_compose(widgets)

    def should_postpone_frame(self) -> bool:
        """Return whether the next frame would be out of date at once. It is asked again for each frame that is due."""
        return False

    def _on_timer_update(self) -> None:
        if not self.should_postpone_frame():
            super()._on_timer_update()

    def _screen_resized(self, size: Size) -> None:
        """Lay the screen out again only if its size has changed. At startup the terminal reports an unchanged size."""
        if size != self.outer_size:
            super()._screen_resized(size)


def has_unprocessed_messages(pump: MessagePump) -> bool:
    """Return whether a widget's message queue is non-empty, or it is still handling a message."""
    queue: Any = pump._message_queue
    return pump._task is not None and bool(queue.values or not queue.ready_event._waiters)


def is_paint_pending(widget: Widget) -> bool:
    return widget._repaint_required


def paint_now(widget: Widget) -> None:
    """Paint a widget's changes, without the messages and the timer that Textual would pass them through."""
    if is_paint_pending(widget) and widget.is_attached:
        widget._repaint_required = False
        screen = widget.screen
        screen._dirty_widgets.add(widget)
        screen._on_timer_update()
        screen.check_idle()  # in case it could not paint


def clear_style_cache() -> None:
    StylesCache.get_inner_outer.cache_clear()


def stop_watching_app(widget: Widget) -> None:
    """Let a removed widget be freed. Textual drops its watchers only when the watched value next changes."""
    for watchers in vars(widget.app).get("__watchers", {}).values():
        watchers[:] = [(node, callback) for node, callback in watchers if node is not widget]


def clear_cached_size(widget: Widget) -> None:
    widget._box_model_cache.clear()


async def paste_text(area: TextArea, text: str) -> None:
    """Insert text at once, with Textual's own handler for a paste."""
    await area._on_paste(Paste(text))


def refresh_changed_lines(widget: Widget, painted: Sequence[Hashable], changed: Mapping[int, Hashable]) -> list[int]:
    """Repaint a widget's changed lines, reusing cached lines that have only moved. Return the reused line numbers.

    `painted` and `changed` each map a line number to a value that determines how the line looks: `painted` as last
    rendered, and `changed` as it should be now. Reused lines skip `render_line`. The widget must have no top border or
    padding.

    Textual caches rendered lines by their position, so a scroll would discard them all. This moves them within that
    cache instead. Textual still clears the cache when a style changes.
    """
    cache = widget._styles_cache
    strips = cache._cache
    dirty = cache._dirty_lines
    may_have_scrolled = len(changed) > 2
    reusable = {painted[y]: strips[y] for y in changed if may_have_scrolled and y in strips and y not in dirty}
    width = widget.size.width
    if len(changed) < len(painted) - 1:
        widget.refresh(*(Region(0, y, width, 1) for y in changed))
    else:
        widget.refresh()
    reused = {y: reusable[key] for y, key in changed.items() if key in reusable} if reusable else {}
    strips.update(reused)
    dirty.difference_update(reused)
    return list(reused)


def get_color_system(console: Console) -> ColorSystem | None:
    return console._color_system


def get_sgr_codes(style: Style, color_system: ColorSystem) -> str:
    """Return the codes that draw a style, including any from `set_sgr_codes`."""
    return Strip.render_ansi(style, color_system) if style._ansi is None else style._ansi


def set_sgr_codes(style: Style, codes: str) -> None:
    style._ansi = codes
