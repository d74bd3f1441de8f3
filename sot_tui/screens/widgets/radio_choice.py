"""An inline radio group, operated with the arrow keys or the mouse."""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, NamedTuple

from textual.content import Content

from sot_tui.screens import show

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from textual.events import Key


_GAP = "   "
_STEPS = {"left": -1, "right": 1, "space": 1}


class Option(NamedTuple):
    """One option of a radio group. Its label may be untrusted text."""

    key: str
    word: str


class Pick(show.Words, can_focus=True):
    """A row of radio options that wraps onto as many lines as it needs."""

    ALLOW_SELECT = False
    DEFAULT_CSS = """
    Pick { height: auto; }
    Pick:focus { background: $primary 18%; }
    Pick:ansi:focus { background: transparent; text-style: underline; }
    """

    def __init__(
        self,
        options: Sequence[Option],
        chosen: str,
        changed: Callable[[str], None],
        leave: Callable[[], None],
        *,
        id: str | None = None,  # noqa: A002  (Textual's own name)
    ) -> None:
        """Create the group.

        `changed` is called synchronously with the new key, because queued keys may be meant for a field that the choice
        reveals. `leave` moves focus to the next widget.
        """
        super().__init__(id=id)
        self._options = tuple(options)
        self.chosen = chosen
        """The key of the selected option."""
        self._changed, self._leave = changed, leave

    def on_mount(self) -> None:
        self._tell()

    on_resize = on_mount

    def preset(self, key: str) -> None:
        """Select an option without calling `changed`."""
        self.chosen = key
        self._tell()

    def add(self, options: Iterable[Option]) -> None:
        """Append the options that are not in the group yet."""
        keys = {option.key for option in self._options}
        self._options += tuple(option for option in options if option.key not in keys)
        self._tell()

    async def _on_key(self, event: Key) -> None:
        if event.key in {"enter", "tab"}:
            self._leave()
        elif event.key in _STEPS:
            keys = [option.key for option in self._options]
            self._choose(
                keys[((keys.index(self.chosen) if self.chosen in keys else -1) + _STEPS[event.key]) % len(keys)]
            )
        else:
            return
        event.stop()
        event.prevent_default()

    def action_choose(self, key: str) -> None:
        self.screen.set_focus(self)
        self._choose(key)

    def _choose(self, key: str) -> None:
        if key != self.chosen:
            self.preset(key)
            self._changed(key)

    def _tell(self) -> None:
        lines: list[Content] = []
        for option in self._options:
            mark, style = ("●", "b") if option.key == self.chosen else ("○", "$second")
            item = show.ours(f"[@click=choose('{option.key}')][{style}]$words[/][/]", words=f"{mark} {option.word}")
            # Wrap manually: Textual would break a line at any space, even a no-break space.
            if lines and lines[-1].cell_length + len(_GAP) + item.cell_length <= (self.size.width or inf):
                lines[-1] += Content(_GAP) + item
            else:
                lines.append(item)
        self.say(Content("\n").join(lines))
