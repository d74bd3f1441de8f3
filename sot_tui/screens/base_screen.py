"""Base classes for all screens and dialogs: shared window state, key bindings and update hooks.

`refresh_from_agent_snapshot` tells a screen that there is a newer snapshot of all agents, which the screen then reads.
`refresh_on_clock_tick` is called every second, or less often while the list is idle. A screen redraws only the parts
that changed.
"""

from collections.abc import Awaitable, Callable, Coroutine, Sequence
from functools import wraps
from inspect import isawaitable
from typing import Any, ClassVar, Concatenate

from textual import on, work
from textual.containers import VerticalScroll
from textual.events import Key, MouseDown, ScreenResume
from textual.screen import ModalScreen, Screen
from textual.widget import AwaitMount, Widget
from textual.worker import Worker, WorkerState, get_current_worker
lazy from textual.content import Content

from sot_tui.fleet.values.registry_lock import RegistryLockPhase
from sot_tui.screens import actions, show
from sot_tui.screens.internals.widgets import PatchedScreen, clear_style_cache
from sot_tui.screens.widgets.filter import FILTER_INPUT_ID, FilterLine
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.selection import read_selection
from sot_tui.screens.widgets.status_lines import (
    KeyHintLine,
    StatusMessageLine,
    StuckLockBanner,
    list_actions_for_key_hints,
)
from sot_tui.screens.widgets.top_bar import TopBar
lazy from sot_tui.screens.window_state import MachineState

OPENING = "opening"
"""The worker group for jobs that open another screen. Key presses are queued until they finish."""

NARROW = "-narrow"
MEDIUM = "-medium"
WIDE = "-wide"
MEDIUM_FROM = 60
WIDE_FROM = 100
"""Minimum widths of the medium and wide layouts, in columns."""

_LAYOUTS: list[tuple[int, str]] | None = [(0, NARROW), (MEDIUM_FROM, MEDIUM), (WIDE_FROM, WIDE)]
LOW = "-low"
HIGH = "-high"
HIGH_FROM = 24
"""Below this height, that of a standard terminal, the areas around a list shrink to make room for it."""

_HEIGHTS: list[tuple[int, str]] | None = [(0, LOW), (HIGH_FROM, HIGH)]
_TO_THE_END = 1_000_000
LINES_BY_LIST_ACTION = {"up": -1, "down": 1, "first": -_TO_THE_END, "last": _TO_THE_END}


class BaseScreen[T](PatchedScreen[T]):
    """Base class of every dashboard screen. It binds keys from the action table and adds the top bar."""

    KEY_CONTEXT: ClassVar[actions.KeyContext]
    """The group of key bindings that applies on this screen."""
    HORIZONTAL_BREAKPOINTS = _LAYOUTS
    VERTICAL_BREAKPOINTS = _HEIGHTS

    def __init_subclass__(cls) -> None:
        """Bind the action table's keys for the subclass's `KEY_CONTEXT`, before Textual collects bindings."""
        if "KEY_CONTEXT" in vars(cls):
            cls.BINDINGS = [*actions.make_key_bindings_for_context(cls.KEY_CONTEXT)]
        super().__init_subclass__()

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__()
        self.machine_state = machine_state
        self.dashboard = machine_state.dashboard
        self._parts: dict[str, Widget] = {}
        self.workers_awaiting_user: set[object] = set()
        """Workers that are waiting for the user's answer. Key presses must not be queued behind them."""

    def get_cached_child[W: Widget](self, name: str, kind: type[W]) -> W:
        """Return the child widget with this id. It is cached, so an update still finds it while the screen closes."""
        widget = self._parts.get(name)
        if widget is None:
            widget = self.query_one(f"#{name}", kind)
            self._parts[name] = widget
        if not isinstance(widget, kind):
            raise TypeError(f"{name} is no {kind.__name__}")
        return widget

    def set_widget_text(self, name: str, content: Content) -> None:
        """Show content in the text widget with this id."""
        self.get_cached_child(name, show.SanitizedTextWidget).set_content(content)

    def set_widget_line(self, name: str, text: str, style: str = "") -> None:
        """Show one line of untrusted text in the text widget with this id."""
        self.set_widget_text(name, show.make_sanitized_content(text, style))

    def copy_with_notice(self, text: str, what: str = "") -> None:
        """Copy text and say how far it got. `what` names it; by default, its length does."""
        # The clipboard is this machine's, so the message names no other.
        self.dashboard.copier.copy(self.app, text, self.dashboard.local.show_command_result, what)

    def copy_selection_in(self, widget: Widget) -> None:
        """Copy the text that the mouse has selected in a widget, if there is any."""
        text = read_selection(widget)
        if text:
            self.copy_with_notice(text)

    @work(exit_on_error=False)
    async def start_worker(self, job: Callable[[], Awaitable[object]]) -> None:
        """Run a job in the background. If it fails, show the error on the message line and keep running."""
        await job()

    async def push_screen_and_await_result[R](self, screen: Screen[R]) -> R:
        """Open a screen from a worker, and return its result."""
        worker = get_current_worker()
        self.workers_awaiting_user.add(worker)
        try:
            return await self.app.push_screen_wait(screen)
        finally:
            self.workers_awaiting_user.discard(worker)

    @property
    def is_open(self) -> bool:
        """Whether the screen is still on the stack. A reply may arrive after it was closed."""
        return self.is_mounted and self in self.app.screen_stack

    def on_screen_suspend(self) -> None:
        """Clear Textual's style cache when the screen closes: it would keep the last 1,024 widgets in memory."""
        if not self.is_open:
            clear_style_cache()

    # -- actions -----------------------------------------------------------------------------------------------------

    @property
    def active_context(self) -> actions.KeyContext:
        """The group of key bindings that is active now."""
        return self.KEY_CONTEXT

    def create_header(self) -> Widget:
        return TopBar(self.machine_state, self.list_has_focus, self.leads_to_every_need)

    def list_has_focus(self) -> bool:
        return False

    def leads_to_every_need(self) -> bool:
        """Return whether this screen's own keys go to every agent that needs the user."""
        return False

    def show_push_notification_inline(self, words: str, *, succeeded: bool) -> bool:
        """Show a push notification in a screen-specific way. Return False to have it shown as a toast instead."""
        del words, succeeded
        return False

    @property
    def is_text_field_focused(self) -> bool:
        return has_focused_text_field(self)

    def observe_key_before_dispatch(self, event: Key) -> None:
        """Called with each key as it was pressed, before any binding or widget gets it."""

    async def action_act(self, name: str, key: str = "") -> None:
        """Run the named action, or show why it is refused. Keys, clicks and the palette all go through here."""
        if self.check_action_allowed(name):
            method = getattr(self.get_action_owner(name), f"action_{name}")
            result = method(key) if key else method()
            if isawaitable(result):
                await result

    def get_action_owner(self, name: str) -> object:
        """Return the object that has the method `action_NAME`."""
        del name
        return self

    def check_action_allowed(self, name: str) -> bool:
        """Return whether an action is possible now. If it is not, show the reason on the message line."""
        reason = self.explain_why_action_unavailable(name)
        if reason:
            self.machine_state.show_error(reason)
        return not reason

    def explain_why_action_unavailable(self, name: str) -> str:
        """Return one sentence on why an action is not possible now, or an empty string if it is."""
        fleet = self.machine_state.fleet
        if actions.find_action(self.KEY_CONTEXT, name).writes and not fleet.is_host:
            return fleet.read_only_reason
        if name == "clear_lock" and fleet.lock.phase in {RegistryLockPhase.FREE, RegistryLockPhase.UNKNOWN}:
            return "The address book is not locked"
        return ""

    def action_clear_lock(self) -> None:
        self.machine_state.open("lock_recovery")

    def action_compose(self) -> AwaitMount:
        return self.machine_state.open("new_message")

    def action_broadcast(self) -> AwaitMount:
        return self.machine_state.open("broadcast")

    def action_drafts(self) -> None:
        self.machine_state.open("drafts")

    def action_back(self) -> None:
        self.dismiss()

    @on(MouseDown)
    def _record_click_time(self, event: MouseDown) -> None:
        self.dashboard.typed_at = self.dashboard.clicked_at = event.time

    @on(ScreenResume)
    def _refresh_on_resume(self, event: ScreenResume) -> None:
        """Update the key hints, and the top bar's draft count: a screen that just closed may have left a draft."""
        if not self.stack_updates and len(self.app.screen_stack) == 1:
            event.refresh_styles = False  # first frame: every widget has just been styled
        self.update_key_hint_line()
        top = self.query_one_optional(TopBar)
        if top:
            top.update_text()

    @on(LineList.Missed)
    def _report_ignored_click(self) -> None:
        """Tell the user that a click was ignored because the list moved just before it."""
        self.machine_state.show_error("The list moved just as you clicked. Please click again")

    # -- the help ------------------------------------------------------------------------------------------------------

    def list_actions(self) -> Sequence[actions.UserAction]:
        """Return the actions that the help and the palette list for this screen."""
        return actions.actions_for_context(self.active_context)

    def describe_context(self) -> str:
        """Return the words that follow "Keys" in the help's heading."""
        return self.active_context.value

    def get_symbol_legend(self) -> tuple[tuple[str, str], ...]:
        """Return the symbols used in this screen's list and their meanings, for the help."""
        return ()

    def shows_agent_states(self) -> bool:
        """Return whether this screen shows agents with their state symbols, so that the help explains them."""
        return False

    # -- the key line --------------------------------------------------------------------------------------------------

    HIDES_UNAVAILABLE_KEYS: ClassVar[bool] = False
    """Whether the key line shows only the actions that are possible now. A dialog's key line is fixed."""

    def get_text_field_key_context(self) -> actions.KeyContext | None:
        """Return the group of key bindings for the focused text field, or None if no field has focus."""
        return actions.KeyContext.FILTER if self.focused is not None and self.focused.id == FILTER_INPUT_ID else None

    def should_show_key_hint(self, name: str) -> bool:
        """Return whether to show an action's key hint. By default, only actions that are possible now get one."""
        return not self.explain_why_action_unavailable(name)

    def update_key_hint_line(self) -> None:
        """Update the line of key hints: the actions possible now, or the keys of the text field that has focus."""
        if not self.HIDES_UNAVAILABLE_KEYS or not self.is_open:
            return
        line = self.query_one_optional(KeyHintLine)
        if line:
            where = self.active_context
            shown = [
                action
                for action in list_actions_for_key_hints(self.get_text_field_key_context() or where)
                if action.where is not where or self.should_show_key_hint(action.name)
            ]
            # The most useful actions move to the front, where they get room first. The others keep their order.
            first = {name: rank for rank, name in enumerate(dict.fromkeys(self.list_most_useful_actions()))}
            shown.sort(key=lambda action: first.get(action.name, len(first)))
            line.show_hints(
                (action.replace(label=self.get_key_hint_label(action)) for action in shown),
                () if self.get_text_field_key_context() else self.get_key_hints_to_show_first(),
            )

    def list_most_useful_actions(self) -> tuple[str, ...]:
        """Return the names of the actions whose key hints get room first. Other hints keep their default order."""
        return ()

    def get_key_hint_label(self, action: actions.UserAction) -> str:
        """Return the current label of an action's key hint."""
        return action.label

    def get_key_hints_to_show_first(self) -> list[tuple[Content, str]]:
        """Return extra (content, action) items to show before the key hints."""
        return []

    def on_descendant_focus(self) -> None:
        self.call_later(self.update_key_hint_line)

    @on(LineList.Moved)
    def _update_key_hints_on_cursor_move(self) -> None:
        self.update_key_hint_line()

    def action_typed(self, name: str) -> None:
        """Apply or clear the list's filter when the user clicks a key hint while typing it.

        If `name` is "accept", the filter stays and the list gets focus. Any other name clears the filter.
        """
        for line in self.query(FilterLine):
            if line.display and name == "accept":
                line.focus_list()
            elif line.display:
                line.clear()

    # -- updates -------------------------------------------------------------------------------------------------------

    def refresh_from_agent_snapshot(self) -> None:
        """Called when there is a newer snapshot of the agents. Subclasses redraw the parts that changed."""

    def postpone_fleet_update(self, retry: Callable[[], None]) -> bool:
        """Return True to put off an update of all open screens. This screen must then call `retry` soon."""
        del retry
        return False

    def redraw_after_keymap_change(self) -> None:
        """Redraw the hints and texts that name a key, after the settings have changed."""
        for line in self.query(KeyHintLine):
            line.on_resize()
        self.refresh_from_agent_snapshot()
        self.update_status_lines()

    def refresh_on_clock_tick(self) -> None:
        """Called periodically so that subclasses can update the ages they show."""

    def on_worker_state_changed(self, event: Worker.StateChanged) -> None:
        """Show the error of a worker that this screen started. The app keeps running."""
        if event.state is WorkerState.ERROR:
            self.machine_state.show_error(format_worker_error(event.worker))

    def update_status_lines(self) -> None:
        """Update the top bar, the stuck-lock banner, the status message and the key hints."""
        # A dialog has only the top bar, and an unmounted screen has none of them.
        for line in (
            self.query_one_optional(TopBar),
            self.query_one_optional(StuckLockBanner),
            self.query_one_optional(StatusMessageLine),
        ):
            if line is not None:
                line.update_text()
        self.update_key_hint_line()


def has_focused_text_field(screen: Screen[Any]) -> bool:
    return screen.focused is not None and screen.focused.check_consume_key("a", "a")


def format_worker_error(worker: Worker[object]) -> str:
    error = worker.error
    return f"That did not work: {type(error).__name__}: {error}"


class Dialog[T](BaseScreen[T], ModalScreen[T]):
    """Base class of modal screens, which are drawn over another screen and capture its keys."""

    DEFAULT_CSS = """
    Dialog { align: center middle; background: $background 60%; }
    Dialog > .frame {
        width: 90%; max-width: 90; height: auto; max-height: 100%; scrollbar-size-vertical: 1;
        background: $surface; border: round $primary 60%; padding: 0 1;
    }
    Dialog.-narrow > .frame { width: 100%; }
    """

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(machine_state)
        self.earlier_outcome = machine_state.dashboard.last_outcome
        """The last result before this dialog opened. It is about something else, so the dialog does not show it."""
        self._usual_subtitle: str | None = None
        """What the frame said before it began to tell of a wait; None while it tells of none."""

    def update_status_lines(self) -> None:
        """Also say on the frame that the engine does not answer, since the dialog may cover the message line."""
        super().update_status_lines()
        is_waiting = bool(self.machine_state.fleet.waiting_for)
        frame = self.query_one_optional("Dialog > .frame") if is_waiting or self._usual_subtitle is not None else None
        if frame is None:
            return
        if not is_waiting:
            frame.border_subtitle = show.make_sanitized_content(self._usual_subtitle or "")
            self._usual_subtitle = None
        elif self._usual_subtitle is None:
            self._usual_subtitle = frame.border_subtitle or ""
            frame.border_subtitle = show.make_sanitized_content("Waiting for the background service · Esc cancels")

    def find_list_action(self, event: Key) -> str | None:
        """Return what a letter such as `j` does in lists, unless it has another meaning in this dialog."""
        letter = event.character or ""
        if not letter.isalpha() or actions.find_action_name_for_character(letter, self.active_context):
            return None
        action = actions.find_action_name_for_character(letter, actions.KeyContext.LISTS)
        return action if action in LINES_BY_LIST_ACTION else None

    @on(Key)
    def _scroll_on_list_letter(self, event: Key) -> None:
        action = self.find_list_action(event)
        if action:
            self.scroll_text(LINES_BY_LIST_ACTION[action])

    def scroll_text(self, lines: int) -> None:
        """Scroll the first part of the dialog that is too long to show whole."""
        part = next((part for part in self.query(VerticalScroll) if part.max_scroll_y), None)
        if part:
            part.scroll_relative(y=lines, animate=False, immediate=True)

    def usable_width(self, max_width: int) -> int:
        """Return the usable text width of a dialog at most `max_width` wide. Border and padding take four cells."""
        width = self.app.size.width
        return (width if width < MEDIUM_FROM else min(max_width, width * 9 // 10)) - 4

    async def action_help(self) -> None:
        """Open the help. A dialog needs its own binding, because a text field would consume `?`."""
        await self.app.run_action("app.help")


class ActionGroup:
    """The base of the classes that hold some of a screen's actions. `BaseScreen.get_action_owner` finds them."""

    def __init__(self, screen: BaseScreen[None]) -> None:
        self._screen = screen
        self.machine_state = screen.machine_state
        self.dashboard = screen.machine_state.dashboard


def in_worker[G: ActionGroup, **P](
    group: str,
) -> Callable[[Callable[Concatenate[G, P], Coroutine[Any, Any, None]]], Callable[Concatenate[G, P], None]]:
    """Run a method in a worker of its group's screen, as Textual's `work` does for a widget's method."""

    def decorate(method: Callable[Concatenate[G, P], Coroutine[Any, Any, None]]) -> Callable[Concatenate[G, P], None]:
        @wraps(method)
        def start(self: G, /, *args: P.args, **kwargs: P.kwargs) -> None:
            async def run() -> None:
                await method(self, *args, **kwargs)

            self._screen.run_worker(run, group=group, exit_on_error=False)  # type: ignore[arg-type]

        return start

    return decorate
