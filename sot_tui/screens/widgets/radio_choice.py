"""An inline radio group, operated with the arrow keys or the mouse."""

from collections.abc import Callable, Iterable, Sequence
from math import inf
from typing import NamedTuple

from textual.content import Content
lazy from textual.events import Key

from sot_tui.screens import show

_GAP = "   "
_STEPS = {"left": -1, "right": 1, "space": 1}


class RadioOption(NamedTuple):
    """One option of a radio group. Its label may be untrusted text."""

    key: str
    label: str


class RadioGroup(show.SanitizedTextWidget, can_focus=True):
    """A row of radio options that wraps onto as many lines as it needs."""

    ALLOW_SELECT = False
    DEFAULT_CSS = """
    RadioGroup { height: auto; }
    RadioGroup:focus { background: $primary 18%; }
    RadioGroup:ansi:focus { background: transparent; text-style: underline; }
    """

    def __init__(
        self,
        options: Sequence[RadioOption],
        chosen: str,
        changed: Callable[[str], None],
        leave: Callable[[], object],
        *,
        id: str | None = None,  # noqa: A002  (Textual's own name)
    ) -> None:
        """Create the group.

        `changed` receives the key of the newly selected option. It is called synchronously, because key presses that
        are already queued may be meant for a field that the choice reveals. `leave` moves focus to the next widget.
        """
        super().__init__(id=id)
        self.options = tuple(options)
        self.selected_key = chosen
        """The key of the selected option."""
        self._is_provisional = False
        self._changed = changed
        self._leave = leave

    def on_mount(self) -> None:
        self._draw_options()

    on_resize = on_mount

    def set_selected(self, key: str, *, is_provisional: bool = False) -> None:
        """Select an option without calling the `changed` callback.

        With `is_provisional`, the choice may still change, so its radio button is drawn empty.
        """
        self.selected_key = key
        self._is_provisional = is_provisional
        self._draw_options()

    def add_options(self, options: Iterable[RadioOption]) -> None:
        """Append the options that are not in the group yet."""
        self.set_options((*self.options, *options))

    def set_options(self, options: Iterable[RadioOption]) -> None:
        """Replace the options. If several have the same key, only the first is kept."""
        by_key: dict[str, RadioOption] = {}
        for option in options:
            by_key.setdefault(option.key, option)
        self.options = tuple(by_key.values())
        self._draw_options()

    async def on_key(self, event: Key) -> None:
        if event.key in {"enter", "tab"}:
            self._leave()
        elif event.key in _STEPS:
            keys = [option.key for option in self.options]
            index = keys.index(self.selected_key) if self.selected_key in keys else -1
            self._select_option(keys[(index + _STEPS[event.key]) % len(keys)])
        else:
            return
        event.stop()
        event.prevent_default()

    def action_choose(self, key: str) -> None:
        self.screen.set_focus(self)
        self._select_option(key)

    def _select_option(self, key: str) -> None:
        if key != self.selected_key or self._is_provisional:
            self.set_selected(key)
            self._changed(key)

    def _draw_options(self) -> None:
        lines: list[Content] = []
        for option in self.options:
            is_marked = option.key == self.selected_key and not self._is_provisional
            mark, style = ("●", "b") if is_marked else ("○", "$second")
            item = show.fill_markup_template(
                f"[@click=choose('{option.key}')][{style}]$words[/][/]", words=f"{mark} {option.label}"
            )
            # Wrap manually: Textual would break a line at any space, even a no-break space.
            if lines and lines[-1].cell_length + len(_GAP) + item.cell_length <= (self.size.width or inf):
                lines[-1] += Content(_GAP) + item
            else:
                lines.append(item)
        self.set_content(Content("\n").join(lines))
