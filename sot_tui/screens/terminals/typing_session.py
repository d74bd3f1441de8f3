"""Which terminal the user types in, in the pane or in a tile of the grid, and where they typed before.

A user who switches terminals often types on without looking. If the new one cannot take a sentence, because it has
ended or shows a dialog, the keys are *held*: they reach neither the terminal nor the dashboard.
"""

from collections.abc import Callable
from functools import partial
from time import monotonic

from textual.content import Content

from sot_tui.base.records import Record
from sot_tui.engine.client import CommandOutcome, EnterTask, KeyPress
from sot_tui.fleet.terminals import agent_kind_in_terminal, classify_terminal_program, describe_how_program_ended
from sot_tui.fleet.values.requests import NON_BLOCKING
from sot_tui.fleet.values.states import State
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.answers import guards
from sot_tui.screens.terminals import reserved_keys
from sot_tui.screens.widgets.status_lines import GAP, format_key_hint
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.list.seen import SeenWorkTracker
lazy from sot_tui.screens.machines.image_paste import RemoteImagePaste
lazy from sot_tui.screens.terminals.view import SlowInput, TerminalView
lazy from sot_tui.screens.window_state import DashboardState
lazy from sot_tui.wake.dialog import detect_dialog

_ENTER = KeyPress("enter")
_PASTE_KEY = KeyPress("v", ctrl=True)
_USUAL_OPENING_SECS = 0.1
"""A terminal on this machine sends its first screen within this time."""


class TerminalVisit(Record):
    """An agent's terminal, and how it was shown while the user typed in it."""

    agent: str
    full_screen: bool = False
    pair: tuple[str, ...] = ()
    """The agent and its shell, if the two were side by side."""
    in_grid: bool = False


class TypingArea(Record):
    """The widget in which the user types, and what its screen does on request."""

    screen: BaseScreen[None]
    view: TerminalView
    leave: Callable[[], None]
    return_to: Callable[[], None]
    """Undoes `leave`."""


def can_type_to(dashboard: DashboardState, entry: AgentListEntry | None) -> bool:
    """Return whether an agent has a terminal that this window may type into."""
    if entry is None or entry.agent.row is None:
        return False
    machine = dashboard.get_machine(entry)
    return machine.fleet.is_host and not machine.outage and not describe_how_program_ended(entry.agent.row)


class TypingSession:
    """Takes the user's keys between `begin` and `end`. A window has one, and `screen` is its main screen."""

    def __init__(self, screen: BaseScreen[None], seen: SeenWorkTracker) -> None:
        self._screen = screen
        self._machine_state = screen.machine_state
        self._dashboard = screen.machine_state.dashboard
        self._seen = seen
        self.area: TypingArea | None = None
        self.visit = TerminalVisit("")
        """Where the user types, or typed last."""
        self._earlier_visits: list[TerminalVisit] = []
        """The other terminals that the user has typed in, the latest first."""
        self.first_key: KeyPress | None = None
        """A key that is sent as soon as typing begins."""
        self.ignores_keys_until = 0.0
        self._has_switched = False
        """Whether the user has come from another terminal, and no key has reached this one yet."""
        self._is_mid_sentence = False
        self._began_at = 0.0
        self._was_done = True
        self.is_interrupted = False
        """Whether a jump has taken the user out of a terminal, and they are neither back nor mean to stay out."""
        self.stray_key_at: float | None = None
        """When a key was last held during this interruption."""
        self._refusal: CommandOutcome | None = None

    def interrupt(self, *, is_mid_word: bool = False) -> None:
        """Hold the keys of the list. With `is_mid_word`, also those that answer a question or enter a terminal."""
        self.is_interrupted = True
        self.stray_key_at = monotonic() if is_mid_word else None

    def end_interruption(self) -> None:
        if self.is_interrupted:
            self.is_interrupted = False
            self.stray_key_at = None
            self._withdraw_refusal()
            self._dashboard.refresh_status_lines()

    def report_held_key(self, message: str) -> None:
        self._machine_state.show_error(message)
        self._refusal = self._dashboard.last_outcome

    def _withdraw_refusal(self) -> None:
        """Take the message about a held key off the status line, where it would seem to be about the next keys."""
        if self._refusal is not None and self._refusal is self._dashboard.last_outcome:
            self._dashboard.last_outcome_at = 0.0

    @property
    def has_keyboard(self) -> bool:
        """Whether keys are meant for a terminal."""
        return self.area is not None and self.area.screen.is_active

    @property
    def _entry(self) -> AgentListEntry | None:
        return self._machine_state.find_agent_list_entry(self.visit.agent)

    def begin(self, area: TypingArea, visit: TerminalVisit, *, is_switch: bool) -> None:
        """Start typing. `is_switch` says that the user comes from another terminal, and may not have seen this one."""
        if self.area and self.area.view is not area.view:
            self.end()
        self._record_visit(visit)
        self.end_interruption()
        self._withdraw_refusal()
        self.area = area
        self._has_switched = is_switch
        self._is_mid_sentence = False
        self._began_at = monotonic()
        self.ignores_keys_until = 0.0
        area.view.retry_connection()
        area.view.is_typing = can_type_to(self._dashboard, self._entry)
        area.view.is_input_held = lambda: bool(self.explain_held_keys())
        self.note_entered(self._entry)
        self._report_entered_task()

    def _record_visit(self, visit: TerminalVisit) -> None:
        # Of two terminals side by side, each is the other's previous one.
        neighbours = [TerminalVisit(agent, pair=visit.pair) for agent in visit.pair]
        earlier: dict[str, TerminalVisit] = {}
        for other in (*neighbours, self.visit, *self._earlier_visits):
            if other.agent != visit.agent and self._machine_state.find_agent_list_entry(other.agent):
                earlier.setdefault(other.agent, other)
        self._earlier_visits = list(earlier.values())
        self.visit = visit

    def end(self) -> None:
        if self.area:
            self.area.view.is_typing = False
            self.area = None

    def choose_visit_to_return_to(self, *, is_at_last: bool) -> TerminalVisit | None:
        """Return the last terminal that was typed in or, if the user `is_at_last` still, the one before it.

        If there is none, say so, and ignore the keys that were meant for it.
        """
        goes_further_back = is_at_last and bool(self._earlier_visits) and not self.is_interrupted
        visit = self._earlier_visits[0] if goes_further_back else self.visit
        if not visit.agent:
            self._machine_state.show_error("You have not typed in a terminal yet")
            self.ignore_keys_until_typing_stops()
            return None
        return visit

    def ignore_keys_until_typing_stops(self) -> None:
        """Ignore keys until the user pauses, because the terminal that they are meant for is not there."""
        self.ignores_keys_until = monotonic() + guards.PAUSE_SECS

    def leave_if_terminal_closed(self) -> bool:
        """Stop typing if the terminal has closed under the user's hands, and return whether it has."""
        area = self.area
        if area is None:
            return False
        view = area.view
        is_usable = can_type_to(self._dashboard, self._entry) and (view.is_live or view.is_opening)
        if self._has_switched:  # the keys stay held, and an agent that comes back can have them
            if view.is_typing != is_usable:
                view.is_typing = is_usable
            return False
        if not is_usable:
            self.report_closed_terminal()
            area.leave()
        return not is_usable

    def report_closed_terminal(self) -> None:
        self.ignore_keys_until_typing_stops()
        outage = self._dashboard.get_machine(self._entry).outage
        if outage:
            reason = outage.format_headline_and_reason(self._dashboard.now())
        elif can_type_to(self._dashboard, self._entry):
            reason = f"That terminal does not answer. Press {key_label_for('open')} to try again"
        else:
            reason = "That terminal has closed"
        self._machine_state.show_success(reason)

    # -- what entering a terminal tells the engine ---------------------------------------------------------------------

    def note_entered(self, entry: AgentListEntry | None) -> None:
        self._was_done = True
        self._seen.mark_seen(entry, explicit=False)

    def mark_watched_turn_seen(self, entry: AgentListEntry, screen: BaseScreen[None]) -> None:
        """Mark a turn as seen if it has just ended in the terminal that the user has entered and is looking at."""
        is_done = entry.state is State.DONE
        if is_done and not self._was_done and screen.is_active and screen.app.app_focus:
            self._seen.mark_seen(entry, explicit=False)
        self._was_done = is_done

    def _report_entered_task(self) -> None:
        """Tell the engine, so that it leaves the task's agent running. For a resting one, this would resume it."""
        entry = self._entry
        if entry and entry.agent.row and (entry.agent.task or entry.agent.check) and not entry.agent.is_resting:
            client = self._dashboard.get_machine(entry).client
            self._screen.start_worker(partial(client.run_command, EnterTask(entry.agent.row.id)))

    # -- keys ----------------------------------------------------------------------------------------------------------

    @property
    def is_waiting_for_screen(self) -> bool:
        """Whether the next key has to wait, because it is not known yet what the terminal shows."""
        if self.area is None:
            return False
        view = self.area.view
        return view.is_opening or (self._has_switched and view.is_live and view.snapshot is None)

    @property
    def expects_screen_at_once(self) -> bool:
        return self.is_waiting_for_screen and monotonic() - self._began_at < _USUAL_OPENING_SECS

    def send_first_key(self) -> None:
        """Call this once the view has switched to its terminal, since switching drops the queued input."""
        if self.first_key:
            self.take_key(self.first_key)
            self.first_key = None

    def take_key(self, key: KeyPress | str) -> None:
        """Send a key or a paste to the terminal, unless the keys are held."""
        if self.area is None:
            return
        if not self.explain_held_keys():
            self._has_switched = False
            self.area.view.send_input(self._prepare_input(key))
        # An Enter that ends a sentence is no sign that the user has seen the dialog.
        elif key != _ENTER or self._is_mid_sentence or not self.release_held_keys():
            is_text = isinstance(key, str) or len(key.name) == 1
            self._is_mid_sentence = is_text or (self._is_mid_sentence and key != _ENTER)
            self.report_held_key(f"Nothing was typed: {self.explain_held_keys()}")

    def _prepare_input(self, key: KeyPress | str) -> KeyPress | str | SlowInput:
        """Let an image reach an agent on another machine, which can read neither our files nor our clipboard."""
        may_hold_image = "/" in key if isinstance(key, str) else key == _PASTE_KEY
        entry = self._entry if may_hold_image else None
        if entry is None or not agent_kind_in_terminal(entry.agent.row):
            return key
        machine = self._dashboard.get_machine(entry)
        if machine is self._dashboard.local:
            return key
        return RemoteImagePaste(machine, entry.agent, key)

    def release_held_keys(self) -> bool:
        """Let the keys through to a dialog, if the user has had time to see it. Return whether they are free now."""
        area = self.area
        is_too_soon = self._dashboard.typed_at < self._began_at + guards.PAUSE_SECS
        if area is None or not area.view.is_typing or is_too_soon:
            return False
        if self.explain_held_keys():
            self._has_switched = False
            self._machine_state.show_success("Your keys now go to its dialog")
        return True

    def explain_held_keys(self) -> str:
        """Return why the keys are held, or "" if they go to the terminal."""
        if self.area is None or not self._has_switched:
            return ""
        view = self.area.view
        entry = self._entry
        if entry is None:
            return "that terminal has closed"
        if entry.agent.end_reason:
            return "it has ended"
        if not view.is_typing:
            return "it is not running here"
        if view.snapshot is None:
            return "its terminal is opening"
        if not self._shows_dialog(entry, view):
            return ""
        return "it asks. Enter twice unlocks" if self._is_mid_sentence else "it asks. Enter unlocks"

    def _shows_dialog(self, entry: AgentListEntry, view: TerminalView) -> bool:
        # The screen can show a dialog seconds before the agent's state does.
        if view.current_snapshot and detect_dialog(view.current_snapshot):
            return True
        if entry.state is not State.BLOCKED:
            return False
        # A question that does not block, or that the agent has only declared, leaves its input box free.
        now = self._dashboard.get_machine(entry).now()
        requests = entry.agent.answerable_requests(now)
        if requests:
            return any(request.channel not in NON_BLOCKING for request in requests)
        return entry.agent.status(now).fact != "question"

    def build_interruption_hints(
        self, context: KeyContext, answer_hints: list[tuple[Content, str]]
    ) -> list[tuple[Content, str]]:
        """Return the key line during an interruption. Once a key has been held, answers and Enter are held too."""
        labels = {"previous_terminal": "back to typing"} if self.visit.agent else {}
        labels["back"] = "stay here"
        if self.stray_key_at is None:
            labels["open"] = "type here"
        else:
            answer_hints = []
        hints = [
            (format_key_hint(key_label_for(name, context), label), f"screen.act('{name}')")
            for name, label in labels.items()
        ]
        return answer_hints + [part for hint in hints for part in (hint, GAP)]

    def build_key_hints(self, destination: str, context: KeyContext | None) -> list[tuple[Content, str]]:
        """Return the key line. `context` has the key for the previous terminal after leaving for `destination`."""
        leave_keys = [reserved_keys.format_key(key) for key in self._dashboard.keys.leave_terminal_keys]
        back = format_key_hint(" or ".join(leave_keys) or "click here:", f"back to the {destination}")
        hints = [(back, "screen.leave")]
        if context and leave_keys and self._earlier_visits:
            keys = f"{leave_keys[-1]} {key_label_for('previous_terminal', context)}"
            hints.append((format_key_hint(keys, "previous"), "screen.act('previous_terminal')"))
        reason = "" if self.is_waiting_for_screen else self.explain_held_keys()
        if reason:
            hints.insert(1, (Content.styled(f" keys are ignored: {reason} ", "b reverse"), ""))
        else:
            program = classify_terminal_program(self.area.view.row if self.area else None)
            hints.append((Content.styled(f"every other key goes to the {program}", "$faint"), ""))
        return [part for hint in hints for part in (hint, GAP)]
