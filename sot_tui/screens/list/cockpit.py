"""The main screen's body: divides the window between the list and the pane that shows the selected agent."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.containers import Vertical
from textual.content import Content

from sot_tui.fleet.values import Reading, State
from sot_tui.screens import show
from sot_tui.screens.list import layout, wording

if TYPE_CHECKING:
    from sot_tui.screens.base_screen import Place
    from sot_tui.screens.list.selection import Selection
    from sot_tui.screens.prompts.bar import PromptBar
    from sot_tui.screens.terminal.pane import Pane

_KINDS = ("beside", "below", "alone", "whole")


class Cockpit:
    """Lays out the list, the pane and the prompt bar."""

    def __init__(self, screen: Place[None], selection: Selection, pane: Pane, prompt_bar: PromptBar) -> None:
        self._screen, self._desk, self._selection = screen, screen.desk, selection
        self.pane, self.prompt_bar = pane, prompt_bar
        self.full_screen = False

    def compose(self) -> show.Covered:
        """Return the widgets with their first layout, because a later change of classes restyles all of them."""
        shape = self.shape
        self.pane.set_class(shape.kind == "beside", "beside", update=False)
        side = show.Covered(self.pane, self.prompt_bar, id="side")
        return show.Covered(self._selection.lines, side, id="cockpit", classes=shape.kind + " panel" * shape.panel)

    @property
    def shape(self) -> layout.Shape:
        """The current division of the window between list and pane."""
        glance, line, size = self._desk.glance, self._selection.line, self._screen.app.size
        needs = 0 if line and line.state is State.BLOCKED else glance.needs  # a question needs the space more
        shape = layout.Shape("whole") if self.full_screen else layout.shape(*size, len(glance.lines), needs)
        return shape.while_prompting() if self.prompt_bar.draft else shape

    def terminal_size(self, *, filtered: bool = False) -> tuple[int, int]:
        """Return the size of a terminal that has the focus, with or without the filter line above it."""
        width, height = self._screen.app.size
        banners = self._screen.piece("banners", Vertical).outer_size.height
        return self.shape.terminal(width, height - 3 - filtered - banners)

    def refresh(self) -> None:
        """Apply the layout, and show the selected agent in the pane."""
        desk, pane, lines = self._desk, self.pane, self._selection.lines
        line, shape = self._selection.sync(), self.shape
        if desk.git:
            desk.git.look_at(line)
        placeholder = Content("")
        if desk.has_nobody and desk.fleet.registry.reading is Reading.NOT_YET:
            line = None
        elif desk.has_nobody:
            line, placeholder, shape = None, wording.nobody(desk.fleet), layout.Shape("below", 1)
            placeholder += f"\n\n{desk.offer}." if desk.offers else ""
        elif line is None:
            placeholder, shape = wording.FITS_NOBODY, layout.Shape("below", 1) if shape.kind == "alone" else shape
        classes = {kind: kind == shape.kind for kind in _KINDS} | {"panel": shape.panel}
        self._screen.piece("cockpit", show.Covered).update_classes(classes)
        pane.set_class(shape.kind == "beside", "beside")
        lines.display, pane.display = shape.kind != "whole", shape.kind != "alone"
        lines.styles.width = shape.list_cells if shape.kind == "beside" else "1fr"
        lines.styles.height = shape.list_cells if shape.kind == "below" else "1fr"
        pane.show(line, placeholder, watched=self._screen.is_current and pane.display)
        self.prompt_bar.show(None if pane.has_class("entered") else line)
