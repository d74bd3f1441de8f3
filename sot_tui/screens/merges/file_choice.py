"""The list in which the user chooses the main checkout's files to commit."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.widgets import OptionList
from textual.widgets.option_list import Option

from sot_tui.screens import show

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.content import Content
    from textual.events import Key

    from sot_tui.engine.client import UncommittedFile

MAX_ROWS = 5
"""Must match the style sheet."""


class FileChoice(OptionList):
    """A list of files with checkboxes.

    Space, Enter or a click ticks a file, and then `changed` gets the names of all ticked files.
    """

    def __init__(self, changed: Callable[[tuple[str, ...]], None]) -> None:
        super().__init__(id="merge-files", compact=True)
        self._changed = changed
        self._files: tuple[UncommittedFile, ...] = ()
        self._ticked: set[str] = set()

    def show_files(self, files: tuple[UncommittedFile, ...]) -> None:
        if files is not self._files:
            self._files = files
            self._ticked = {file.name for file in files if file.is_chosen}
            position = self.highlighted or 0
            self.set_options(Option(self._format_file(file)) for file in files)
            self.highlighted = position

    def _format_file(self, file: UncommittedFile) -> Content:
        name = show.make_sanitized_content(f"[{'x' if file.name in self._ticked else ' '}] {file.name}")
        note = "  also has earlier edits" if file.is_shared else "  changed before the agent started"
        return name + show.make_sanitized_content(note if file.is_earlier else "", "$second")

    def on_key(self, event: Key) -> None:
        """Tick with Space, and let the arrow keys leave the list at either end instead of wrapping around."""
        if event.key == "space":
            self.action_select()
        elif event.key == "up" and not self.highlighted:
            self.screen.focus_previous()
        elif event.key == "down" and self.highlighted == self.option_count - 1:
            self.screen.focus_next()
        else:
            return
        event.stop()

    def on_option_list_option_selected(self, event: OptionList.OptionSelected) -> None:
        file = self._files[event.option_index]
        self._ticked ^= {file.name}
        self.replace_option_prompt_at_index(event.option_index, self._format_file(file))
        self._changed(tuple(sorted(self._ticked)))
