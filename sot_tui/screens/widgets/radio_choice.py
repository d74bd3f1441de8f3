"""One of a few things, all of them in sight: the arrows or a click choose, and the chosen one has a mark of its own."""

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
    """One thing to choose; its word may be foreign."""

    key: str
    word: str


class Pick(show.Words, can_focus=True):
    """The choice, in as many lines as it needs."""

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
        """`changed` is called at once with what is chosen: keys that follow may be meant for what it brings up.

        `leave` gives the keys to what comes behind it.
        """
        super().__init__(id=id)
        self._options = tuple(options)
        self.chosen = chosen
        """The key of the chosen one."""
        self._changed, self._leave = changed, leave

    def on_mount(self) -> None:
        """Show which one is chosen."""
        self._tell()

    on_resize = on_mount

    def preset(self, key: str) -> None:
        """Show another one as chosen, without calling `changed`."""
        self.chosen = key
        self._tell()

    def add(self, options: Iterable[Option]) -> None:
        """Offer these too, behind those that are there."""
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
        """Choose the one that was clicked."""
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
            one = show.ours(f"[@click=choose('{option.key}')][{style}]$words[/][/]", words=f"{mark} {option.word}")
            # Textual would break a line at any blank, even at a no-break one.
            if lines and lines[-1].cell_length + len(_GAP) + one.cell_length <= (self.size.width or inf):
                lines[-1] += Content(_GAP) + one
            else:
                lines.append(one)
        self.say(Content("\n").join(lines))
