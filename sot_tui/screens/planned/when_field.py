"""The text field for a start condition, with suggestions below it."""

from collections.abc import Callable

from textual import on
from textual.containers import Vertical
lazy from textual.app import ComposeResult

from sot_tui.base.paths import split_worktree_path
from sot_tui.fleet import labels
from sot_tui.fleet.roster import get_roster
from sot_tui.screens.start_form.suggestions import paint_suggestion
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.suggestions import Autocomplete
lazy from sot_tui.screens.window_state import MachineState

_SHOWN_LINES = 6
_HINT = "Now. Or at 02:00, after NAME, in turn (as others finish)"


def suggest_conditions(machine: MachineState, typed: str) -> list[str]:
    """Return the conditions that contain all typed words; none once the text is one of them."""
    fleet = machine.fleet
    agents = [
        agent
        for agent in reversed(get_roster(fleet).listed)
        if agent.planned_task or (agent.accepts_prompts and split_worktree_path(agent.work_folder)[0])
    ]
    names = [labels.display_name(fleet, agent) for agent in agents]
    if not machine.name:  # another machine does not know the names that the user has given here
        given = (labels.get_user_marks(fleet, agent, machine.dashboard.marks).name for agent in agents)
        names = [*filter(None, given), *names]
    conditions = ["now", "in turn", "at 02:00", "when the limit resets"]
    conditions += [f"after {name}{end}" for name in names for end in ("", " is merged")]
    words = typed.lower().replace("@", "").split()
    # Digits mean that the user is typing a time, unless they are part of an agent's name.
    if typed.strip() in conditions or (words[:1] != ["after"] and any(map(str.isdigit, typed))):
        return []
    matches = [condition for condition in conditions if all(word in condition.lower() for word in words)]
    return sorted(matches, key=len) if len(words) > 1 else matches


class WhenField(Vertical):
    """Arrows choose a suggestion. Tab or Enter accepts it and calls `leave`."""

    DEFAULT_CSS = """
    WhenField { height: auto; width: 1fr; }
    WhenField > TextField, WhenField > LineList { background: $foreground 6%; }
    """

    def __init__(self, text: str, get_machine: Callable[[], MachineState], leave: Callable[[str], object]) -> None:
        super().__init__()
        self._get_machine = get_machine
        self._leave = leave
        self.field = TextField(text, _HINT, id="spawn-when", compact=True)
        self.field.intercepted_keys = frozenset({"up", "down", "tab", "enter"})
        self.field.key_handler = self._handle_key
        self._lines = LineList(paint_suggestion)
        self._suggestions = Autocomplete(self.field, self._lines, str)
        self._was_chosen = False

    def compose(self) -> ComposeResult:
        yield self.field
        yield self._lines

    def read_text(self) -> str:
        """Return the condition, which is the suggestion if the user has moved to one."""
        if self._was_chosen:
            self._suggestions.accept_selected_suggestion()
        return self.field.value

    def _show_suggestions(self) -> None:
        conditions = suggest_conditions(self._get_machine(), self.field.value) if self.field.has_focus else []
        self._suggestions.show_suggestions(conditions, min(_SHOWN_LINES, self.app.size.height // 8))

    def on_input_changed(self) -> None:
        self._was_chosen = False
        self._show_suggestions()

    on_descendant_focus = on_descendant_blur = _show_suggestions

    @on(LineList.Clicked)
    def _accept_clicked(self, event: LineList.Clicked) -> None:
        event.stop()
        self._suggestions.accept_clicked_suggestion()

    def _handle_key(self, key: str) -> bool:
        self._show_suggestions()  # keys can arrive before the change that precedes them
        if key in {"up", "down"}:
            self._was_chosen = True
            if key == "up":
                self._suggestions.select_previous()
            else:
                self._suggestions.select_next()
            return True
        if self._was_chosen or self.field.value:
            self._suggestions.accept_selected_suggestion()
        self._leave(key)
        return True
