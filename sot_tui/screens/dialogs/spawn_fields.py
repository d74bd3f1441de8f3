"""The start form's fields besides the task. They are hidden until the user asks for them, or one has an error."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.widgets import Input

from sot_tui.agents import catalog
from sot_tui.base.paths import WORKTREE_BRANCH_PREFIX
from sot_tui.fleet.planned.agents import describe_mode
from sot_tui.screens import show
from sot_tui.screens.dialogs.spawn_form import HERE, WORKTREE, StartAgentForm
from sot_tui.screens.dialogs.spawn_suggestions import LIST_OF_FIELD, StartFormSuggestions, paint_suggestion
from sot_tui.screens.planned.when_field import WhenField
from sot_tui.screens.widgets.field import TextField, build_form_row
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.radio_choice import RadioGroup, RadioOption

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from textual.widget import Widget

    from sot_tui.screens.base_screen import Dialog
    from sot_tui.screens.window_state import MachineState

AGENTS = (
    *(RadioOption(table.key, table.name) for table in (*catalog.PROTOCOL_AGENTS, catalog.SHELL)),
    RadioOption("command", "a command"),
)
"""The programs that are always offered. Other agents are added if they are installed."""
_HINTS = {
    "folder": "The project's path",
    "account": "The one that your shell chooses",
    "command": "A program and its arguments",
    "arguments": "Optional, such as --model NAME",
    "branch": "",
    "base": "",
    "name": "Optional; only you see it",
    "tries": "At passing the check; a plan gives two",
}
"""The text fields, with what each shows while it is empty."""
_WHO_AND_WHERE = ("agent", "command", "machine", "folder", "where", "branch", "base")
"""The machine is before the folder, because it decides which folders there are."""
_OF_PLANS = ("mode", "when", "tries", "review")
_FIELDS = (*_WHO_AND_WHERE, "account", "arguments", "name", *_OF_PLANS)
_TAB_ORDER = ("task", *_FIELDS, "start")
_NAME_BY_WIDGET_ID = {f"spawn-{name}": name for name in _TAB_ORDER}
_LOCATIONS = (RadioOption(HERE, "this folder"), RadioOption(WORKTREE, "a new worktree"))
_REVIEWS = (RadioOption("", "no review"), RadioOption("yes", "by another agent, once the check passes"))
_OWN_MODE = RadioOption("", "as in your settings")


class StartFormFields:
    """Keeps the fields and the form's values in step.

    `changed` is called after each change, with the error to show: "" clears the current error, and None keeps it. The
    `error` parameters below mean the same.
    """

    def __init__(self, dialog: Dialog[str], form: StartAgentForm, changed: Callable[[str | None], None]) -> None:
        self._dialog = dialog
        self._form = form
        self._changed = changed
        state = dialog.machine_state
        self._machines: Mapping[str, MachineState] = (
            {} if state.dashboard.only_machine else dict(state.dashboard.machines)
        )
        self.is_starting = False
        self._returns_to_task = False
        self.suggestions = StartFormSuggestions(
            dialog,
            form,
            on_folders_loaded=self._handle_folders_loaded,
            on_branches_loaded=self.show_applicable,
            focus_next_field=self.focus_next,
        )
        self._shown_arguments = form.get_extra_arguments_text(self.suggestions.folders)
        self.texts = {
            name: TextField(getattr(form, name, self._shown_arguments), hint, id=f"spawn-{name}", compact=True)
            for name, hint in _HINTS.items()
        }
        for name in ("command", "arguments", "branch", "name", "tries"):
            self.texts[name].intercepted_keys = frozenset({"tab", "enter"})
            self.texts[name].key_handler = self._leave
        machines = [RadioOption(name, name or "this machine") for name in self._machines]
        self._groups = {
            name: RadioGroup(options, chosen, choose, self.focus_next, id=f"spawn-{name}")
            for name, options, chosen, choose in (
                ("machine", machines, form.machine, self._choose_machine),
                ("agent", AGENTS, form.agent, self._choose_agent),
                ("where", _LOCATIONS, HERE, self._choose_location),
                ("mode", (), "", self._choose_mode),
                ("review", _REVIEWS, "yes" if form.review else "", self._choose_review),
            )
        }
        self._when = WhenField(form.when, lambda: dialog.machine_state.fleet, self._leave)
        self._rows: dict[str, Horizontal] = {}

    def compose(self) -> Widget:
        return Vertical(*self._build_rows(), id="spawn-fields")

    def _build_rows(self) -> Iterator[Horizontal]:
        widgets: dict[str, Widget] = {**self.texts, **self._groups, "when": self._when}
        for name in _FIELDS:
            row = [widgets[name]]
            if name == "branch":
                row.insert(0, show.SanitizedTextWidget(Content(WORKTREE_BRANCH_PREFIX), id="spawn-prefix"))
            self._rows[name] = build_form_row(name, *row)
            yield self._rows[name]
            listed = LIST_OF_FIELD.get(name)
            if listed:
                yield build_form_row(listed, LineList(paint_suggestion, id=f"spawn-{listed}"), label=False)

    def attach(self) -> None:
        """Connect the suggestions and load the folder's defaults. Call it once the dialog is mounted."""
        self.suggestions.attach_to_fields()
        self.texts["folder"].select_all()
        self.show_applicable()
        self.suggestions.load_folders_in_background(self.texts["folder"].value)

    # -- focus ---------------------------------------------------------------------------------------------------------

    def get_field_name(self, widget: Widget | None) -> str:
        """Return the name of the field that a widget is, or "" if it is none."""
        return _NAME_BY_WIDGET_ID.get(widget.id or "", "") if widget is not None else ""

    def focus(self, name: str) -> None:
        """Focus a field, and open the fields unless it is the task."""
        if name != "task":
            self._dialog.add_class("-open")
        self._dialog.set_focus(self._dialog.query_one(f"#spawn-{name}"))

    def visit_folder(self) -> None:
        """Jump from the task to the folder. Leaving that field then leads back to the task."""
        self.focus("folder")
        self._returns_to_task = True

    def focus_next(self) -> None:
        """Focus the next field that applies, including one that has only just been revealed."""
        order = [name for name in _TAB_ORDER if name not in self._rows or self._rows[name].display]
        current = self.get_field_name(self._dialog.focused)
        if current in {"task", "agent"}:
            self._returns_to_task = False
        if current == "folder" and self._returns_to_task:
            self.focus("task")
        elif current in order[:-1]:
            self.focus(order[order.index(current) + 1])
        else:
            self._dialog.focus_next()

    def _leave(self, _key: str) -> bool:
        self.read_condition()
        self.focus_next()
        return True

    def note_focus(self, focused: Widget | None) -> None:
        """Highlight the label of the focused field."""
        for row in self._rows.values():
            has_focus = focused is not None and row in focused.ancestors
            row.query_one(".spawn-label").set_class(has_focus, "here")

    # -- changes -------------------------------------------------------------------------------------------------------

    def read_condition(self) -> None:
        self._form.when = self._when.read_text()
        self._form.tries = self.texts["tries"].value
        self.show_applicable()

    def store_text(self, name: str, value: str) -> None:
        """Store the new value of the text field `name` in the form, and update what depends on it."""
        form = self._form
        error = None
        if name == "folder":
            if value != form.folder:
                form.change_folder(value)
                error = ""
            self.suggestions.load_folders_in_background(value)
        elif name != "arguments":
            setattr(form, name, value)
        # Only arguments that differ from the proposed ones count as typed, and are then kept for this agent.
        elif value != self._shown_arguments:
            form.typed_arguments[form.agent] = value
            self._shown_arguments = value
        self.show_applicable(error)
        if name == "base":
            self.suggestions.select_best_base_branch()

    def _choose_machine(self, name: str) -> None:
        # The start that is under way belongs to the machine that was chosen, so the choice is put back.
        if self.is_starting:
            self._groups["machine"].set_selected(self._form.machine)
            return
        self._dialog.machine_state = self._machines[name]
        self._form.select_machine(name)
        self.suggestions.clear()
        folder = self.texts["folder"]
        with folder.prevent(Input.Changed):
            folder.value = self._form.folder
        self._show_defaults_of_folder("")
        self.suggestions.load_folders_in_background(folder.value)

    def _choose_agent(self, agent: str) -> None:
        self._form.agent = agent
        self._form.chose_agent = True
        self._update_arguments()
        self.show_applicable("")

    def _choose_location(self, where: str) -> None:
        self._form.where = where
        self.show_applicable("")

    def _choose_mode(self, name: str) -> None:
        self._form.modes[self._form.agent] = name
        self.show_applicable()

    def _choose_review(self, choice: str) -> None:
        self._form.review = bool(choice)
        self.show_applicable()

    def _handle_folders_loaded(self) -> None:
        self._form.preselect_last_used_agent(self.suggestions.folders)
        self._show_defaults_of_folder(None)

    def _show_defaults_of_folder(self, error: str | None) -> None:
        """Show the agent programs and default arguments that the engine reported for the folder."""
        form = self._form
        group = self._groups["agent"]
        folders = self.suggestions.folders
        options = [*AGENTS, *(RadioOption(*agent) for agent in folders.agents)]
        # The selected agent stays on offer if the user chose it, or if it is not known what is installed.
        if form.chose_agent or self.suggestions.listed_path is None or folders.error:
            options += [option for option in group.options if option.key == form.agent]
        elif form.agent not in dict(options):
            form.agent = catalog.DEFAULT.key
        group.set_options(options)
        group.set_selected(form.agent)
        self._update_arguments()
        self.show_applicable(error)

    def _update_arguments(self) -> None:
        field = self.texts["arguments"]
        text = self._form.get_extra_arguments_text(self.suggestions.folders)
        # Do not replace what the user is typing.
        is_unedited_and_outdated = field.value == self._shown_arguments and self._shown_arguments != text
        if is_unedited_and_outdated or not field.has_focus:
            with field.prevent(Input.Changed):
                field.value = text
        self._shown_arguments = text

    def show_applicable(self, error: str | None = None) -> None:
        """Show the fields that apply to the chosen agent and place."""
        form = self._form
        folders = self.suggestions.folders
        definition = catalog.get_agent_definition(self._form.agent)
        if not self.is_starting:  # otherwise the new agent itself would count as occupying the folder
            self._propose_location()
        modes = (_OWN_MODE, *(RadioOption(name, name) for name, _ in definition.start_modes))
        if self._groups["mode"].options != modes:
            self._groups["mode"].set_options(modes)
            self._groups["mode"].set_selected(form.modes.get(form.agent, ""))
        is_agent = form.is_chosen_program_an_agent
        has_worktree = form.shown_location == WORKTREE
        can_be_checked = has_worktree or bool(form.tries) or form.review
        applies = {
            "machine": len(self._machines) > 1,
            "account": bool(definition.accounts) and (len(folders.accounts) > 1 or bool(form.account)),
            "command": form.agent == "command",
            "mode": is_agent and bool(definition.start_modes),
            "arguments": is_agent,
            "when": is_agent,
            "branch": has_worktree,
            "base": has_worktree,
            "tries": is_agent and can_be_checked,
            "review": is_agent and can_be_checked,
        }
        for name, is_shown in applies.items():
            self._rows[name].display = is_shown
        self._changed(error)

    def _propose_location(self) -> None:
        form = self._form
        suggestions = self.suggestions
        where = form.choose_folder_or_worktree(
            is_in_git=suggestions.folders.in_git if suggestions.project else None,
            is_in_use=bool(suggestions.find_agent_working_in_folder()),
            was_last_choice=bool(suggestions.project) and suggestions.folders.prefers_worktree,
        )
        self._groups["where"].set_selected(where, is_provisional=not self._is_location_known)
        if where == WORKTREE:
            suggestions.load_branches_in_background()
        self.texts["branch"].placeholder = suggestions.suggest_branch_name()

    @property
    def _is_location_known(self) -> bool:
        """Whether to show a location. The proposal depends on the folder, which the engine must describe first."""
        return self.suggestions.listed_path is not None or bool(self._form.where) or self._form.shown_location != HERE

    def summarize(self) -> str:
        """Say who works where, when and in which permission mode. The title names the project."""
        form = self._form
        base = self._form.base.strip() or self.texts["base"].placeholder
        who = form.command if form.agent == "command" else dict(self._groups["agent"].options).get(form.agent, "")
        if not self._is_location_known:
            place = ""
        elif self.suggestions.shares_folder:
            place = "sharing this folder"
        elif form.shown_location != WORKTREE:
            place = "in this folder"
        else:
            place = f"in a new worktree from {base}" if base else "in a new worktree"
        if len(self._machines) > 1:
            place += f" on {form.machine or 'this machine'}"
        if not form.is_chosen_program_an_agent:
            return f"{who} · {place}"
        extra = form.get_extra_arguments_text(self.suggestions.folders)
        account = f"as {form.account}" if form.account else ""
        parts = (
            f"{who} {extra} {account}",
            place,
            form.when.strip() or ("a plan first" if form.is_list else "now"),
            describe_mode(form.agent, form.modes.get(form.agent, ""), extra.split()),
            f"up to {form.tries} tries" if form.tries.strip() else "",
            "then a review" if form.review else "",
        )
        return " · ".join(" ".join(part.split()) for part in parts if part)
