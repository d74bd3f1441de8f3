"""The dialogs for choosing where work goes: its machine, the branch to merge into, or the tasks to go on from."""

from collections.abc import Sequence
from typing import NamedTuple

from textual import on
from textual.containers import Vertical
from textual.widgets import Input
lazy from textual.app import ComposeResult

from sot_tui.base.plurals import pluralize
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, UserAction
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan
from sot_tui.screens.widgets.status_lines import KeyHintLine
lazy from sot_tui.fleet.queries.predecessors import Candidate
lazy from sot_tui.screens.window_state import MachineState

_BAR_CELLS = 2
_CHAIN_NOTE = (
    "It gets their files, its agent is notified, and they land together. "
    "If you tick several, each builds on the one before, and cannot land without it."
)


class _FilteredPicker[T](Dialog[T]):
    """A question above a list, which typing filters."""

    KEY_CONTEXT = KeyContext.PICK_TARGET
    AUTO_FOCUS = "#branch-filter"
    HIDES_UNAVAILABLE_KEYS = True
    PLACEHOLDER = "type to filter"

    def __init__(self, machine_state: MachineState, question: str, note: str | None = None) -> None:
        super().__init__(machine_state)
        self._question = question
        self._note = note
        self._filter = TextField(placeholder=self.PLACEHOLDER, id="branch-filter", compact=True)
        self._list = LineList(self._paint_line, id="branches")

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(show.make_sanitized_content(self._question, "b"))
            yield self._filter
            yield self._list
            if self._note:
                yield show.SanitizedTextWidget(show.make_sanitized_content(self._note, "$second"))
            yield KeyHintLine(KeyContext.PICK_TARGET)

    def _list_matches(self, text: str) -> list[str]:
        raise NotImplementedError

    def _paint_choice(self, key: str, width: int) -> tuple[StyledTextSpan, ...]:
        raise NotImplementedError

    def _paint_line(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        return StyledTextSpan("▌ " if selected else "  ", "bar"), *self._paint_choice(key, width - _BAR_CELLS)

    @on(Input.Changed)
    def _show_matches(self) -> None:
        self._list.set_line_keys(self._list_matches(self._filter.value.strip()))
        self._list.action_first()

    def on_mount(self) -> None:
        self._show_matches()

    def action_up(self) -> None:
        self._list.move_by_lines(-1)

    def action_down(self) -> None:
        self._list.move_by_lines(1)


class TargetBranchPicker(_FilteredPicker[str]):
    """Returns the selected branch, the typed name if no branch matches it, or "" if cancelled."""

    QUESTION = "Merge into which branch?"

    def __init__(self, machine_state: MachineState, branches: Sequence[str]) -> None:
        super().__init__(machine_state, self.QUESTION)
        self._branches = branches

    def _list_matches(self, text: str) -> list[str]:
        matches = [branch for branch in self._branches if text.lower() in branch.lower()]
        return sorted(matches, key=lambda branch: branch != text)

    def _paint_choice(self, key: str, width: int) -> tuple[StyledTextSpan, ...]:
        return (StyledTextSpan(show.fit_to_width(show.sanitize(key), width)),)

    def explain_why_action_unavailable(self, name: str) -> str:
        return "A merge has one target" if name == "mark" else super().explain_why_action_unavailable(name)

    @on(Input.Submitted)
    @on(LineList.Opened)
    def action_accept(self) -> None:
        self.dismiss(self._list.selected_key or self._filter.value.strip())

    def action_back(self) -> None:
        self.dismiss("")


class NewBranchPicker(TargetBranchPicker):
    """Returns the name that the user types, or "" if cancelled."""

    QUESTION = "Land it on which new branch?"
    PLACEHOLDER = "its name"

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(machine_state, ())


class MachinePicker(_FilteredPicker[str | None]):
    """Returns the name of the selected machine, "" for this one, or None if cancelled."""

    def __init__(self, machine_state: MachineState, servers: Sequence[str]) -> None:
        super().__init__(machine_state, "Run the tasks on which machine?")
        self._names = {**{name: name for name in servers}, "this machine": ""}

    def _list_matches(self, text: str) -> list[str]:
        return [label for label in self._names if text.lower() in label]

    def _paint_choice(self, key: str, width: int) -> tuple[StyledTextSpan, ...]:
        return (StyledTextSpan(show.fit_to_width(key, width)),)

    def explain_why_action_unavailable(self, name: str) -> str:
        return "A list runs on one machine" if name == "mark" else super().explain_why_action_unavailable(name)

    @on(Input.Submitted)
    @on(LineList.Opened)
    def action_accept(self) -> None:
        if self._list.selected_key:
            self.dismiss(self._names[self._list.selected_key])

    def action_back(self) -> None:
        self.dismiss(None)


class PredecessorChoice(NamedTuple):
    """The ids of the tasks that one is to build on, and of those that it is no longer to build on."""

    added: tuple[str, ...]
    removed: tuple[str, ...]


class PredecessorPicker(_FilteredPicker[PredecessorChoice | None]):
    """Returns how the ticks differ from what the task builds on or, if they do not, the selected task.

    The tasks that it builds on start ticked, as do the proposed ones.
    """

    def __init__(self, machine_state: MachineState, title: str, candidates: Sequence[Candidate]) -> None:
        super().__init__(machine_state, f"Which tasks shall {title} build on?", _CHAIN_NOTE)
        self._candidates = {candidate.agent.id: candidate for candidate in candidates}
        self._below = {candidate.agent.id for candidate in candidates if candidate.is_below}
        self._ticked = self._below | {candidate.agent.id for candidate in candidates if candidate.reason}

    @property
    def _choice(self) -> PredecessorChoice:
        added = tuple(key for key in self._candidates if key in self._ticked - self._below)
        removed = tuple(key for key in self._candidates if key in self._below - self._ticked)
        return PredecessorChoice(added, removed)

    def _list_matches(self, text: str) -> list[str]:
        return [key for key, candidate in self._candidates.items() if text.lower() in candidate.title.lower()]

    def _paint_choice(self, key: str, width: int) -> tuple[StyledTextSpan, ...]:
        candidate = self._candidates[key]
        remark = "it builds on this now" if candidate.is_below else candidate.reason or ""
        reason = show.fit_to_width(show.sanitize(f"  {remark}"), width // 2).rstrip()
        title = show.sanitize(f"[{'x' if key in self._ticked else ' '}] {candidate.title}")
        title = show.fit_to_width(title, width - show.cell_width(reason))
        return StyledTextSpan(title), StyledTextSpan(reason, "second")

    def get_key_hint_label(self, action: UserAction) -> str:
        if action.name != "accept":
            return action.label
        added, removed = self._choice
        if added:
            return f"build on {pluralize(len(self._ticked), 'ticked task')}"
        return f"do without {pluralize(len(removed), 'task')}" if removed else "build on this one"

    @on(LineList.Clicked)
    def action_mark(self) -> None:
        if self._list.selected_key:
            self._ticked ^= {self._list.selected_key}
            self._list.repaint()
            self._filter.select_all()  # so that the next name can be typed at once
            self.update_key_hint_line()

    @on(Input.Submitted)
    def action_accept(self) -> None:
        if self._ticked != self._below:
            self.dismiss(self._choice)
        elif self._list.selected_key:
            self.dismiss(PredecessorChoice((self._list.selected_key,), ()))

    def action_back(self) -> None:
        self.dismiss(None)
