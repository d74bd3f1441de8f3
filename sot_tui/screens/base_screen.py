"""What every screen of the dashboard has: the desk, its keys, and a way to show the newest fleet.

A screen is told that something changed and reads the fleet itself. It is also told that time has passed: each second,
or every five while the list is left alone. It changes only what says something else than before.
"""

from __future__ import annotations

from inspect import isawaitable
from typing import TYPE_CHECKING, ClassVar, TypeVar

from textual import on, work
from textual._styles_cache import StylesCache
from textual.events import MouseDown, ScreenResume
from textual.screen import ModalScreen, Screen
from textual.widget import Widget
from textual.worker import Worker, WorkerState, get_current_worker

from sot_tui.fleet.values import LockPhase, Stance
from sot_tui.screens import actions, show
from sot_tui.screens.actions import Where
from sot_tui.screens.widgets.filter import FILTER_WORDS, FilterLine
from sot_tui.screens.widgets.lines import Lines
from sot_tui.screens.widgets.status_lines import KeyLine, LockBanner, MessageLine, labelled
from sot_tui.screens.widgets.top_bar import TopBar

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from textual.content import Content
    from textual.geometry import Size
    from textual.widget import AwaitMount

    from sot_tui.screens.desk import Desk

T = TypeVar("T")
R = TypeVar("R")
W = TypeVar("W", bound=Widget)

OPENING = "opening"
"""The group of workers that lead to another screen. Keys wait for them."""

NARROW, MEDIUM, WIDE = "-narrow", "-medium", "-wide"
MEDIUM_FROM, WIDE_FROM = 60, 100
"""Columns from which the layouts apply."""

_LAYOUTS: list[tuple[int, str]] | None = [(0, NARROW), (MEDIUM_FROM, MEDIUM), (WIDE_FROM, WIDE)]
LOW, HIGH = "-low", "-high"
HIGH_FROM = 24
"""Rows below which what stands above and below a list gives way to it: those of the smallest usual terminal."""

_HEIGHTS: list[tuple[int, str]] | None = [(0, LOW), (HIGH_FROM, HIGH)]


class Place(Screen[T]):
    """A screen that shows a part of the fleet."""

    WHERE: ClassVar[Where]
    HORIZONTAL_BREAKPOINTS = _LAYOUTS
    VERTICAL_BREAKPOINTS = _HEIGHTS

    def __init_subclass__(cls) -> None:
        """Bind the keys that the table has for its `WHERE`, before Textual collects them."""
        if "WHERE" in vars(cls):
            cls.BINDINGS = [*actions.bindings(cls.WHERE)]
        super().__init_subclass__()

    def __init__(self, desk: Desk) -> None:
        super().__init__()
        self.desk = desk
        self._pieces: dict[str, Widget] = {}
        self.askers: set[object] = set()
        """The workers that wait for the person: keys must not wait for them."""

    def piece(self, name: str, kind: type[W]) -> W:
        """Return the piece of this screen with an id; a notice may come while the screen is being taken apart."""
        found = self._pieces.get(name)
        if found is None:
            found = self._pieces[name] = self.query_one(f"#{name}", kind)
        if not isinstance(found, kind):
            raise TypeError(f"{name} is no {kind.__name__}")
        return found

    def put(self, name: str, content: Content) -> None:
        """Show content in the words with an id."""
        self.piece(name, show.Words).say(content)

    @work(exit_on_error=False)
    async def start_worker(self, job: Callable[[], Awaitable[None]]) -> None:
        """Run a job in the background. An error in it is shown on the message line, and ends nothing."""
        await job()

    async def wait_for(self, screen: Screen[R]) -> R:
        """Open a screen from a worker, and return its result."""
        self.askers.add(worker := get_current_worker())
        try:
            return await self.app.push_screen_wait(screen)
        finally:
            self.askers.discard(worker)

    @property
    def is_open(self) -> bool:
        """Tell whether it is on the screen, or below a dialog: an answer may come after a screen was closed."""
        return self.is_mounted and self in self.app.screen_stack

    def on_screen_suspend(self) -> None:
        """Let a closed screen go: a memo of Textual's would keep what was painted for its last 1,024 widgets."""
        if not self.is_open:
            StylesCache.get_inner_outer.cache_clear()

    # -- actions -----------------------------------------------------------------------------------------------------

    @property
    def where(self) -> Where:
        """Return whose keys work now."""
        return self.WHERE

    def _extend_compose(self, widgets: list[Widget]) -> None:
        """Put the top bar above every screen, and take its layout now: later, every piece would be styled again."""
        for cells, steps in zip(self.app.size, (_LAYOUTS, _HEIGHTS), strict=True):
            self.add_class(*self._get_breakpoint_classes(cells, steps or []), update=False)
        widgets.insert(0, TopBar(self.desk, self.has_list))
        super()._extend_compose(widgets)

    def _screen_resized(self, size: Size) -> None:
        """Lay out only for another size: the terminal tells its size at the start, too."""
        if size != self.outer_size:
            super()._screen_resized(size)

    def has_list(self) -> bool:
        """Tell whether the list of agents has the keys."""
        return False

    def tells_push(self, words: str, *, good: bool) -> bool:
        """Tell of a push in a way of this screen's own, and whether there is one; without, it is a toast."""
        del words, good
        return False

    async def action_act(self, name: str, key: str = "") -> None:
        """Do what the table calls `name`, or say why not; keys, clicks and the palette all come here."""
        if self.may(name):
            done = getattr(self, f"action_{name}")(*([key] if key else []))
            if isawaitable(done):
                await done

    def may(self, name: str) -> bool:
        """Tell whether an action can do something now; when it cannot, say why."""
        why = self.why_not(name)
        if why:
            self.desk.refuse(why)
        return not why

    def why_not(self, name: str) -> str:
        """Return why an action can do nothing now, in one sentence; empty when it can."""
        fleet = self.desk.fleet
        if actions.named(self.WHERE, name).writes and fleet.stance is not Stance.HOST:
            return fleet.stance_why
        if (
            name == "recover"
            and self.WHERE is not Where.RECOVER
            and fleet.lock.phase in {LockPhase.FREE, LockPhase.UNKNOWN}
        ):
            return "The address book is not locked"
        return ""

    def action_recover(self) -> None:
        """Look at the registry lock, to recover it."""
        self.desk.open.recover()

    def action_compose(self) -> AwaitMount:
        """Write to anybody."""
        return self.desk.open.new_message()

    def action_broadcast(self) -> AwaitMount:
        """Write to everybody."""
        return self.desk.open.new_message(to_all=True)

    def action_unsent(self) -> None:
        """Show what is not sent."""
        self.desk.open.drafts()

    def action_back(self) -> None:
        """Go back."""
        self.dismiss()

    @on(MouseDown)
    def _pressed(self, event: MouseDown) -> None:
        self.desk.typed_at = self.desk.clicked_at = event.time

    @on(ScreenResume)
    def _came_back(self, event: ScreenResume) -> None:
        """What was closed may have left a draft, which the top bar counts."""
        if not self.stack_updates and len(self.app.screen_stack) == 1:
            event.refresh_styles = False  # the first frame: every piece was styled a moment ago
        self.show_keys()
        if top := self.query_one_optional(TopBar):
            top.tell()

    @on(Lines.Missed)
    def _clicked_what_moved(self) -> None:
        """A click does nothing to a line that only just came under the pointer."""
        self.desk.refuse("The list moved just as you clicked. Please click again")

    # -- the help ------------------------------------------------------------------------------------------------------

    def signs(self) -> tuple[tuple[str, str], ...]:
        """Return the signs that stand in this screen's list, each with what it means."""
        return ()

    def shows_handles(self) -> bool:
        """Tell whether handles stand on this screen, with the shapes of their states."""
        return False

    # -- the key line --------------------------------------------------------------------------------------------------

    OFFERS: ClassVar[bool] = False
    """Whether the key line follows what can be done now; that of a dialog stays as it is."""

    def typing(self) -> Where | None:
        """Return what is typed, when a field for words has the keys."""
        return Where.FILTER if self.focused is not None and self.focused.id == FILTER_WORDS else None

    def offers(self, name: str) -> bool:
        """Tell whether the key line shows an action: whether it can do something now."""
        return not self.why_not(name)

    def show_keys(self) -> None:
        """Show the keys of what can be done now, and while words are typed those that end that."""
        if not self.OFFERS or not self.is_open:
            return
        if line := self.query_one_optional(KeyLine):
            where = self.where
            shown = (one for one in labelled(self.typing() or where) if one.where is not where or self.offers(one.name))
            line.show(
                (action._replace(label=self.label_of(action)) for action in shown),
                () if self.typing() else self.leading_keys(),
            )

    def label_of(self, action: actions.Action) -> str:
        """Return what the key line calls an action now."""
        return action.label

    def leading_keys(self) -> list[tuple[Content, str]]:
        """Return what stands first in the key line."""
        return []

    def on_descendant_focus(self) -> None:
        """Show what works where the keys are now."""
        self.call_later(self.show_keys)

    @on(Lines.Moved)
    def _another_is_selected(self) -> None:
        self.show_keys()

    def action_typed(self, name: str) -> None:
        """End the typing by a click on the key line."""
        for line in self.query(FilterLine):
            if line.display:
                (line.leave if name == "keep" else line.clear)()

    # -- showing -----------------------------------------------------------------------------------------------------

    def fleet_changed(self) -> None:
        """Show the newest fleet, by difference."""

    def time_passed(self) -> None:
        """Show the ages of now, by difference."""

    def on_worker_state_changed(self, event: Worker.StateChanged) -> None:
        """Tell a fault of work that was started here; it ends nothing else."""
        if event.state is WorkerState.ERROR:
            self.desk.refuse(fault_words(event.worker))

    def said(self) -> None:
        """Show what was said last, and whether the registry lock is held."""
        # A dialog has the first alone, and a screen that is not mounted yet has none.
        for line in (
            self.query_one_optional(TopBar),
            self.query_one_optional(LockBanner),
            self.query_one_optional(MessageLine),
        ):
            if line is not None:
                line.tell()
        self.show_keys()


def fault_words(worker: Worker[object]) -> str:
    """Return what went wrong in a worker, in one line."""
    fault = worker.error
    return f"That did not work: {type(fault).__name__}: {fault}"


class Dialog(Place[T], ModalScreen[T]):
    """A place that lies over another one and takes its keys."""

    DEFAULT_CSS = """
    Dialog { align: center middle; background: $background 60%; }
    Dialog > .frame {
        width: 90%; max-width: 90; height: auto; max-height: 100%; scrollbar-size-vertical: 1;
        background: $surface; border: round $primary 60%; padding: 0 1;
    }
    Dialog.-narrow > .frame { width: 100%; }
    """

    def room(self, most: int) -> int:
        """Return the cells of a line in a frame of at most so many; border and padding take four."""
        width = self.app.size.width
        return (width if width < MEDIUM_FROM else min(most, width * 9 // 10)) - 4

    async def action_keys(self) -> None:
        """Show the keys that work here, as `?` does where no field takes it."""
        await self.app.run_action("app.keys")
