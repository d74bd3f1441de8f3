"""The start form's fields besides the task, in two steps: who works where, and then "More options".

Each step is hidden until the user asks for it, or one of its fields has an error. A field that cannot apply is left
out.
"""

from collections.abc import Callable, Iterator, Mapping

from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.widgets import Input
lazy from textual.widget import Widget

from sot_tui.agents import catalog
from sot_tui.agents.permission_modes import SANDBOX
from sot_tui.base.paths import WORKTREE_BRANCH_PREFIX
from sot_tui.fleet.planned.agents import name_mode
from sot_tui.screens import show
from sot_tui.screens.planned.defaults import DEFAULT_TRIES
from sot_tui.screens.planned.plan_text import describe_tries
from sot_tui.screens.planned.when_field import WhenField
from sot_tui.screens.start_form import summary
from sot_tui.screens.start_form.form import HERE, WORKTREE, StartAgentForm
from sot_tui.screens.start_form.more_options import MoreOptionsLine
from sot_tui.screens.start_form.suggestions import LIST_OF_FIELD, StartFormSuggestions, paint_suggestion
from sot_tui.screens.widgets.field import TextField, build_form_row
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.radio_choice import RadioGroup, RadioOption
lazy from sot_tui.screens.base_screen import Dialog
lazy from sot_tui.screens.window_state import MachineState

AGENTS = (
    *(RadioOption(table.key, table.name) for table in (*catalog.PROTOCOL_AGENTS, catalog.SHELL)),
    RadioOption("command", "a command"),
)
"""The programs that are always offered. Other agents are added if they are installed."""
_HINTS = {
    "folder": "The project's path",
    "account": "Your usual account",
    "command": "Such as npm run dev",
    "arguments": "Optional, such as --model NAME",
    "branch": "",
    "base": "",
    "name": "Optional; shown in the list",
    "tries": "",
}
"""The text fields, with what each shows while it is empty."""
_WHO_AND_WHERE = ("agent", "command", "machine", "folder", "where", "branch")
"""The machine is before the folder, because it decides which folders there are."""
_MORE_OPTIONS = ("base", "account", "arguments", "name", "mode", "when", "tries", "review")
_FIELDS = (*_WHO_AND_WHERE, *_MORE_OPTIONS)
_TAB_ORDER = ("task", *_WHO_AND_WHERE, "more", *_MORE_OPTIONS, "start")
_NAME_BY_WIDGET_ID = {f"spawn-{name}": name for name in _TAB_ORDER}
_LOCATIONS = (RadioOption(HERE, "this folder"), RadioOption(WORKTREE, "a new worktree"))
_REVIEWS = (RadioOption("", "no review"), RadioOption("yes", "by another agent, once the check passes"))
_TRIES_OF_ORDINARY_START = "1; with more, a failed check goes back to the agent"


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
        self._when = WhenField(form.when, lambda: dialog.machine_state, self._leave)
        self._more = MoreOptionsLine(self._focus_first_option, self.focus_next)
        self._is_unfolded = False
        self._rows: dict[str, Horizontal] = {}

    def compose(self) -> Widget:
        return Vertical(*self._build_rows(), self._more, id="spawn-fields")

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
        """Focus a field, and open the step of the form that it is in."""
        if name != "task":
            self._dialog.add_class("-open")
        was_folded = name in _MORE_OPTIONS and not self._is_unfolded
        self._is_unfolded |= was_folded
        self._dialog.set_focus(self._get_widget(name))
        if was_folded:
            self._show_applicable_rows()

    def _get_widget(self, name: str) -> Widget:
        return self._dialog.query_one(f"#spawn-{name}")

    def _focus_first_option(self) -> None:
        applicable = self._list_applicable()
        self.focus(next(name for name in _MORE_OPTIONS if name in applicable))

    def visit_folder(self) -> None:
        """Jump from the task to the folder. Leaving that field then leads back to the task."""
        self.focus("folder")
        self._returns_to_task = True

    def focus_next(self) -> None:
        """Focus the next field that applies, including one that has only just been revealed."""
        order = self._list_reachable()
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
        """Highlight the label of the focused field, and hide one that was kept only while it had the focus."""
        self._show_applicable_rows()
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
            if value != getattr(form, name):
                error = ""  # it may be about the text that was just corrected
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
        if not self.is_starting:  # otherwise the new agent itself would count as occupying the folder
            self._propose_location()
        self._show_modes()
        is_planned = self._form.is_planned
        self.texts["tries"].placeholder = describe_tries(DEFAULT_TRIES) if is_planned else _TRIES_OF_ORDINARY_START
        self._show_applicable_rows()
        self._changed(error)

    def _show_modes(self) -> None:
        form = self._form
        folders = self.suggestions.folders
        mode = form.choose_mode(folders)
        names = [name for name, _ in catalog.get_agent_definition(form.agent).start_modes]
        if mode == SANDBOX or form.proposes_sandbox(folders):
            names.append(SANDBOX)
        usual = RadioOption("", name_mode(form.agent, "", form.list_extra_arguments(folders)))
        options = (usual, *(RadioOption(name, name) for name in names))
        group = self._groups["mode"]
        if (group.options, group.selected_key) != (options, mode):
            group.set_options(options)
            group.set_selected(mode)

    def _list_applicable(self) -> list[str]:
        """List the fields that can have an effect, and the focused one, which must not vanish under the user's keys."""
        form = self._form
        folders = self.suggestions.folders
        definition = catalog.get_agent_definition(form.agent)
        is_agent = form.is_chosen_program_an_agent
        has_worktree = form.shown_location == WORKTREE
        is_outside_git = bool(self.suggestions.project) and not folders.in_git
        can_be_checked = has_worktree or bool(form.tries) or form.review
        applies = {
            "task": form.runs_agent or bool(form.task),
            "machine": len(self._machines) > 1,
            "where": has_worktree or not is_outside_git,
            "account": bool(definition.accounts) and (len(folders.accounts) > 1 or bool(form.account)),
            "command": form.agent == "command",
            "mode": is_agent and len(self._groups["mode"].options) > 1,
            "arguments": is_agent,
            "when": is_agent,
            "branch": has_worktree,
            "base": has_worktree,
            "tries": is_agent and can_be_checked,
            "review": is_agent and can_be_checked,
        }
        focused = self.get_field_name(self._dialog.focused)
        return [name for name in _TAB_ORDER if applies.get(name, True) or name == focused]

    def _list_reachable(self) -> list[str]:
        folded = ("more",) if self._is_unfolded else _MORE_OPTIONS
        return [name for name in self._list_applicable() if name not in folded]

    def _show_applicable_rows(self) -> None:
        shown = set(self._list_reachable())
        # A path leads through folders outside git, so this row would blink while one is typed.
        if self._dialog.focused is self.texts["folder"] and self._rows["where"].display:
            shown.add("where")
        for name, widget in (("task", self._get_widget("task")), ("more", self._more), *self._rows.items()):
            widget.display = name in shown

    def _propose_location(self) -> None:
        form = self._form
        suggestions = self.suggestions
        where = form.choose_folder_or_worktree(
            is_in_git=suggestions.folders.in_git if suggestions.project else None,
            is_in_use=bool(suggestions.find_agent_working_in_folder()),
            was_last_choice=bool(suggestions.project) and suggestions.folders.prefers_worktree,
            can_share=suggestions.folders.can_share,
        )
        self._groups["where"].set_selected(where, is_provisional=not self._is_location_known)
        if where == WORKTREE:
            suggestions.load_branches_in_background()
        self.texts["branch"].placeholder = suggestions.suggest_branch_name()

    @property
    def _is_location_known(self) -> bool:
        """Whether to show a location. The proposal depends on the folder, which the engine must describe first."""
        return self.suggestions.listed_path is not None or bool(self._form.where) or self._form.shown_location != HERE

    # -- what is out of sight ------------------------------------------------------------------------------------------

    def summarize(self) -> str:
        """Say who works where, when and in which permission mode. The title names the project."""
        form = self._form
        folders = self.suggestions.folders
        who = form.command if form.agent == "command" else dict(self._groups["agent"].options).get(form.agent, "")
        place = ""
        if self._is_location_known:
            default_base = self.texts["base"].placeholder
            place = summary.describe_place(form, default_base, shares_folder=self.suggestions.shares_folder)
        if len(self._machines) > 1:
            place += f" on {form.machine or 'this machine'}"
        program = f"{who} {summary.describe_program_options(form, folders)}"
        return summary.join_parts((program, place, *summary.list_task_options(form, folders)))

    def show_folded_values(self) -> None:
        form = self._form
        folders = self.suggestions.folders
        parts = (
            summary.describe_base(form, self.texts["base"].placeholder),
            summary.describe_program_options(form, folders),
            *summary.list_task_options(form, folders),
        )
        self._more.show_values(summary.join_parts(parts))
