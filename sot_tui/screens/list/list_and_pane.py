"""What the first screen shows: the list, the pane that follows its selection, and what is wrong above them.

It decides nothing of a state. An unreadable registry shows the contract's sentence above the last good lines, dimmed
and with their age, and is never shown as an empty fleet.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Vertical
from textual.content import Content

from sot_tui.engine.client import ClearDone
from sot_tui.fleet import glance, state as rules
from sot_tui.fleet.values import Reading, Stance, State
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Place
from sot_tui.screens.list import layout, wording
from sot_tui.screens.list.selection import Selection
from sot_tui.screens.prompts.bar import PromptBar
from sot_tui.screens.terminal.pane import Pane
from sot_tui.screens.widgets.filter import FilterLine
from sot_tui.screens.widgets.lines import Lines
from sot_tui.screens.widgets.status_lines import KeyLine, LockBanner, MessageLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.fleet.glance import Line
    from sot_tui.screens.desk import Desk

_KINDS = ("beside", "below", "alone", "whole")


class Cockpit(Place[None]):
    """The list and the pane."""

    OFFERS = BLANK = True
    AUTO_FOCUS = "#fleet"

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        self.selection = Selection(desk, on_move=self._show_pane, in_use=self._line_in_use)
        self.lines, self._filter, self.pane = self.selection.lines, self.selection.filter, Pane(desk)
        self.prompt_bar = PromptBar(desk, self._prompt_box_toggled)
        self._whole = False
        """Whether the terminal has the whole screen."""
        self._cleared: list[str] = []
        """Whose `done` was cleared from here, the last at the end."""
        self._said_cleared = desk.said

    def compose(self) -> ComposeResult:
        """Lay out the banners, list and pane, and the two lines at the foot."""
        with Vertical(id="banners"):
            yield show.Words(id="stance-banner", classes="banner")
            yield show.Words(id="registry-banner", classes="banner")
            yield LockBanner(self.desk)
        yield self._filter
        shape = self.shape  # a later change of these classes styles every piece again
        self.pane.set_class(shape.kind == "beside", "beside", update=False)
        side = show.Covered(self.pane, self.prompt_bar, id="side")
        yield show.Covered(self.lines, side, id="cockpit", classes=shape.kind + " panel" * shape.panel)
        yield MessageLine(self.desk)
        yield KeyLine(Where.NAV)

    @property
    def selected(self) -> Line | None:
        """Return the selected line."""
        return self.selection.line

    def _line_in_use(self) -> Line | None:
        is_used = self.pane.has_class("entered") or self.prompt_bar.draft
        return self.prompt_bar.line or (self.selected if is_used else None)

    @property
    def is_current(self) -> bool:
        """Tell whether it can be seen. Textual says so below a whole screen, too, and paints that for each change."""
        return super().is_current and all(screen.is_modal for screen in self.app.screen_stack[1:])

    def shows_handles(self) -> bool:
        """Tell that the agents are what this screen shows."""
        return True

    def signs(self) -> tuple[tuple[str, str], ...]:
        """Return the signs beside the shapes."""
        return (("┃", "The whole question is visible: the numbers answer it."), ("+", "Marked."), ("*", "Pinned."))

    # -- showing -----------------------------------------------------------------------------------------------------

    @on(FilterLine.Changed)
    def _filter_changed(self) -> None:
        """Show what fits; a name that was typed whole selects its line."""
        self.time_passed()
        self.selection.select_exact_match()

    def time_passed(self) -> None:
        """Show what is so at this moment, by difference."""
        if self not in self.app.screen_stack or not self.pane.is_attached:
            return
        fleet, now = self.desk.fleet, self.desk.now()
        for name, words in (("stance", wording.stance(fleet)), ("registry", wording.registry_trouble(fleet, now))):
            self.piece(f"{name}-banner", show.Words).display = bool(words)
            self.put(f"{name}-banner", words)
        self.selection.refresh()
        self._show_pane()

    def fleet_changed(self) -> None:
        """Show the newest fleet."""
        self.time_passed()

    on_mount = on_resize = on_screen_resume = on_screen_suspend = fleet_changed

    @property
    def shape(self) -> layout.Shape:
        """Return how the window is shared now."""
        seen, line = self.desk.glance, self.selected
        needs = 0 if line and line.state is State.BLOCKED else seen.needs  # a question needs the room more
        shape = layout.Shape("whole") if self._whole else layout.shape(*self.app.size, len(seen.lines), needs)
        return shape.while_prompting() if self.prompt_bar.draft else shape

    def _show_pane(self) -> None:
        fleet, line, shape = self.desk.fleet, self.selection.sync(), self.shape
        if self.desk.git:
            self.desk.git.look_at(line)
        instead = Content("")
        if self.desk.has_nobody and fleet.registry.reading is Reading.NOT_YET:
            line = None
        elif self.desk.has_nobody:
            line, instead, shape = None, wording.nobody(fleet), layout.Shape("below", 1)
            instead += f"\n\n{self.desk.offer}." if self.desk.offers else ""
        elif line is None:
            instead, shape = wording.FITS_NOBODY, layout.Shape("below", 1) if shape.kind == "alone" else shape
        classes = {kind: kind == shape.kind for kind in _KINDS} | {"panel": shape.panel}
        self.piece("cockpit", show.Covered).update_classes(classes)
        self.pane.set_class(shape.kind == "beside", "beside")
        self.lines.display, self.pane.display = shape.kind != "whole", shape.kind != "alone"
        self.lines.styles.width = shape.list_cells if shape.kind == "beside" else "1fr"
        self.lines.styles.height = shape.list_cells if shape.kind == "below" else "1fr"
        self.pane.show(line, instead, watched=self.is_current and self.pane.display)
        self.prompt_bar.show(None if self.pane.has_class("entered") else line)

    def _prompt_box_toggled(self) -> None:
        if not self.prompt_bar.draft and (self.focused is None or self.prompt_bar in self.focused.ancestors):
            self.set_focus(self.lines)
        self.time_passed()
        self.said()

    # -- the selection -----------------------------------------------------------------------------------------------

    def on_key(self) -> None:
        """From the first key on, the selection is the person's own."""
        if self.lines.selected not in {None, self.desk.fleet.operator}:
            self.selection.stop_following_top()

    on_mouse_down = on_mouse_scroll_down = on_key

    @on(Lines.Moved, "#fleet")
    def _selection_moved(self) -> None:
        self.selection.cursor_moved()

    def select(self, key: str) -> None:
        """Select a line by its key or its identity, whatever the filter says."""
        self.selection.select(key)

    def has_done(self, line: Line) -> bool:
        """Tell whether there is finished work to be marked as seen."""
        return line.mark.unseen or rules.has_done(self.desk.fleet, line.one, self.desk.now())

    def viewed(self, line: Line | None, *, asked: bool = True) -> None:
        """Clear the `done` of a line that a person has viewed; one who asked for it is told why it cannot be."""
        fleet = self.desk.fleet
        if line and self.has_done(line) and (asked or (fleet.stance is Stance.HOST and rules.is_here(fleet, line.one))):
            self._clear(line, asked=asked)

    @work(group="clear", exit_on_error=False)
    async def _clear(self, line: Line, *, asked: bool) -> None:
        desk, identity = self.desk, glance.identity(self.desk.fleet, line.one)
        self._cleared = [*(one for one in self._cleared if one != identity), identity]
        if line.mark.unseen:
            desk.mark(identity, unseen=False)
        if rules.has_done(desk.fleet, line.one, desk.now()):
            outcome = await desk.client.do(ClearDone(line.one.handle))
            if not outcome.good:
                self._cleared = [one for one in self._cleared if one != identity]
            if not (outcome.good and rules.is_here(desk.fleet, line.one)):  # another machine is only asked
                desk.say(outcome)
                return
        if asked and identity in self._cleared:
            desk.tell(f"Marked {line.name} as seen")
        self._said_cleared = desk.said
        self.show_keys()
