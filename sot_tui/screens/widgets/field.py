"""A field for one line of words, whose owner may answer some keys itself."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.widgets import Input

from sot_tui.screens import show

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.events import Key, Paste


class Field(Input):
    """`ending` is asked about the keys of `keys`, and tells whether it has answered one."""

    keys: frozenset[str] = frozenset()
    ending: Callable[[str], bool] | None = None

    async def _on_key(self, event: Key) -> None:
        if event.key in self.keys and self.ending is not None and self.ending(event.key):
            event.stop()
            event.prevent_default()

    def _on_paste(self, event: Paste) -> None:
        """Keep every line of a paste, and none of its control signs; an input takes only the first."""
        event.text = show.written(" ".join(event.text.splitlines()))
