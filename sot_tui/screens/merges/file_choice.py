"""The list in which the user chooses the main checkout's files to commit."""

import asyncio
from collections.abc import Callable

from textual.widgets.option_list import Option
lazy from textual.content import Content
lazy from textual.widgets import OptionList

from sot_tui.engine.client import RememberLeftOutFiles, UncommittedFile
from sot_tui.screens import show
from sot_tui.screens.widgets.tick_list import TickList
lazy from sot_tui.screens.window_state import MachineState

MAX_ROWS = 5
"""Must match the style sheet."""
_BOX_CELLS = 5
"""The width of a checkbox and the scrollbar."""


class FileChoice(TickList):
    """A list of files with checkboxes.

    After each tick, `changed` gets the names of all ticked files. The engine remembers the others.
    """

    def __init__(self, machine: MachineState, changed: Callable[[tuple[str, ...]], None]) -> None:
        super().__init__(id="merge-files", compact=True)
        self._machine = machine
        self._folder = ""
        self._saving = asyncio.Lock()
        self._changed = changed
        self._files: tuple[UncommittedFile, ...] = ()
        self._ticked: set[str] = set()

    @property
    def ticked(self) -> tuple[str, ...]:
        return tuple(sorted(self._ticked))

    def show_files(self, files: tuple[UncommittedFile, ...], folder: str) -> None:
        self._folder = folder
        if files is not self._files:
            self._files = files
            self._ticked = {file.name for file in files if file.is_chosen}
            self._redraw()

    def _redraw(self) -> None:
        position = self.highlighted or 0
        top = self.scroll_y
        self.set_options(Option(self._format_file(file)) for file in self._files)
        self.scroll_y = top
        self.highlighted = position

    def on_resize(self) -> None:
        self._redraw()

    def _format_file(self, file: UncommittedFile) -> Content:
        path = show.sanitize(file.name)
        room = self.size.width - _BOX_CELLS
        if 1 < room < len(path):  # a path's end tells the most
            path = "…" + path[1 - room :]
        name = show.make_sanitized_content(f"[{'x' if file.name in self._ticked else ' '}] {path}")
        note = self._describe_origin(file)
        return name + show.make_sanitized_content(f"  {note}" if note else "", "$second")

    def _describe_origin(self, file: UncommittedFile) -> str:
        editors = filter(None, map(self._machine.find_agent_list_entry, file.edited_by))
        names = ", ".join(entry.caption_in_folder for entry in editors)
        notes = []
        # The warning comes first, because a narrow line loses its end.
        if file.is_shared:
            notes.append("also has earlier edits")
        elif file.is_earlier:
            notes.append("changed before the agent started")
        if names:
            notes.append(f"edited by {names}")
        return "; ".join(notes)

    def on_option_list_option_selected(self, event: OptionList.OptionSelected) -> None:
        file = self._files[event.option_index]
        self._ticked ^= {file.name}
        self.replace_option_prompt_at_index(event.option_index, self._format_file(file))
        self._report_choice()

    def toggle_all(self) -> None:
        names = {file.name for file in self._files}
        self._ticked = set() if self._ticked == names else names
        self._redraw()
        self._report_choice()

    def _report_choice(self) -> None:
        self.remember_left_out()
        self._changed(self.ticked)

    def remember_left_out(self) -> None:
        names = tuple(file.name for file in self._files if file.name not in self._ticked)
        # The app owns the worker, because the dialog may close at the next key.
        self.app.run_worker(self._save(RememberLeftOutFiles(self._folder, names)), exit_on_error=False)

    async def _save(self, command: RememberLeftOutFiles) -> None:
        async with self._saving:  # commands on the socket can overtake each other
            outcome = await self._machine.client.run_command(command)
        if not outcome.succeeded:
            self._machine.show_error(f"Your choice of files is not remembered: {outcome.message}")
