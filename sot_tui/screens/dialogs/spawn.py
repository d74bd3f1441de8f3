"""The "Start an agent" dialog. The user types a task; folder, agent, arguments, worktree and name have defaults.

The task becomes the agent's first prompt. An error is shown in the form, and the field that caused it gets focus. The
form's values are kept when the dialog closes. A git worktree is never created unless the form showed that one would be.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.widgets import Button, Input, TextArea

from sot_tui.agents import catalog
from sot_tui.base.paths import WORKTREE_BRANCH_PREFIX
from sot_tui.engine.client import CreateRow, FolderSuggestions, PromptTarget
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import OPENING, Dialog
from sot_tui.screens.dialogs.spawn_form import (
    HERE,
    WORKTREE,
    FormError,
    StartAgentForm,
)
from sot_tui.screens.dialogs.spawn_start import AgentStarter
from sot_tui.screens.dialogs.spawn_suggestions import (
    StartFormSuggestions,
    get_known_env_vars_of_machine,
    paint_suggestion,
)
from sot_tui.screens.planned.form_fields import PlanFields
from sot_tui.screens.text_box.attaching import Destination
from sot_tui.screens.text_box.prompt_field import PromptField
from sot_tui.screens.widgets.field import TextField, build_form_row
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.radio_choice import RadioGroup, RadioOption
from sot_tui.screens.widgets.status_lines import KeyHintLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.screens.window_state import WindowState

AGENTS = (
    *(RadioOption(table.key, table.name) for table in (*catalog.PROTOCOL_AGENTS, catalog.SHELL)),
    RadioOption("command", "a command"),
)
"""The programs that are always offered. Other agents are added if they are installed."""
_ROOMY_LINES = 30
"""In a lower window, the last fields give their lines to suggestions and errors."""
_PLAIN_FIELDS = ("command", "arguments", "branch", "name")
"""The text fields that have no suggestions."""
_FOCUS_ORDER = ("folder", "task", "agent", "account", "command", "arguments", "where", "branch", "base", "name")
_LOCATION_FIELD_IDS = ("spawn-where", "spawn-branch", "spawn-base")
_LOCATION_OPTIONS = (RadioOption(HERE, "this folder"), RadioOption(WORKTREE, "a new worktree"))


class StartAgentDialog(Dialog[str]):
    """The form for starting an agent. Returns the id of the new agent or planned task, or "" if cancelled.

    `window_state` is the state of the machine that is currently chosen in the form.
    """

    WHERE = KeyContext.NEW_AGENT
    AUTO_FOCUS = ""

    def __init__(self, window_state: WindowState, folder: str, size: tuple[int, int]) -> None:
        super().__init__(window_state)
        self._form = window_state.form = window_state.form or StartAgentForm()
        self._form.select_machine(window_state.machine, folder)
        self._form.prefill_folder(folder)
        self._machines = {} if window_state.only_machine else dict(window_state.machines)
        self._terminal_size = size
        self._suggestions = StartFormSuggestions(
            self,
            self._form,
            on_folders_loaded=self._handle_folders_loaded,
            on_branches_loaded=self._show_suggested_branch,
            focus_next_field=self._focus_next_field,
        )
        self._shown_arguments = self._form.get_extra_arguments_text(self._folder_suggestions)
        self._starting = False
        self._error = ""
        self._task_box = PromptField(self.WHERE, self._list_destinations, self._form.task, id="spawn-task")
        self._plan_fields = PlanFields(self, self._form, self._show_applicable_fields)

    def compose(self) -> ComposeResult:
        form = self._form
        with Vertical(id="spawn"):
            yield show.SanitizedTextWidget(form.format_title(""), id="spawn-title")
            if len(self._machines) > 1:
                machines = [RadioOption(name, name or "this machine") for name in self._machines]
                yield build_form_row(
                    "machine",
                    RadioGroup(
                        machines, form.machine, self._handle_machine_change, self._focus_next_field, id="spawn-machine"
                    ),
                )
            yield build_form_row("folder", TextField(form.folder, "/ or ~ …", id="spawn-folder", compact=True))
            yield build_form_row("known", LineList(paint_suggestion, id="spawn-known"), label=False)
            yield self._task_box
            yield build_form_row(
                "agent",
                RadioGroup(AGENTS, form.agent, self._handle_agent_change, self._focus_next_field, id="spawn-agent"),
            )
            yield build_form_row("account", TextField(form.account, "default", id="spawn-account", compact=True))
            yield build_form_row("accounts", LineList(paint_suggestion, id="spawn-accounts"), label=False)
            yield build_form_row(
                "command", TextField(form.command, "A program and its arguments", id="spawn-command", compact=True)
            )
            extra = self._shown_arguments
            yield build_form_row(
                "arguments", TextField(extra, "Optional, such as --model NAME", id="spawn-arguments", compact=True)
            )
            yield build_form_row(
                "where",
                RadioGroup(
                    _LOCATION_OPTIONS,
                    HERE,
                    self._handle_worktree_choice_change,
                    self._focus_next_field,
                    id="spawn-where",
                ),
            )
            prefix = show.SanitizedTextWidget(Content(WORKTREE_BRANCH_PREFIX), id="spawn-prefix")
            yield build_form_row("branch", prefix, TextField(form.branch, id="spawn-branch", compact=True))
            yield build_form_row("base", TextField(form.base, id="spawn-base", compact=True))
            yield build_form_row("bases", LineList(paint_suggestion, id="spawn-bases"), label=False)
            yield build_form_row(
                "name", TextField(form.name, "Optional; only you see it", id="spawn-name", compact=True)
            )
            yield self._plan_fields
            yield show.SanitizedTextWidget(id="spawn-result")
            with Horizontal(id="spawn-buttons"):
                yield Button(Content("Start"), id="spawn-start", variant="primary", compact=True)
                yield Button(Content("Close"), id="spawn-close", compact=True)
            yield KeyHintLine(KeyContext.NEW_AGENT)

    def on_mount(self) -> None:
        """Restore the form's previous values, and focus the task field."""
        for name in _PLAIN_FIELDS:
            field = self.get_cached_child(f"spawn-{name}", TextField)
            field.intercepted_keys, field.key_handler = frozenset({"tab", "enter"}), self._handle_next_field_key
        self._suggestions.attach_to_fields()
        folder = self.get_cached_child("spawn-folder", TextField)
        task = self._task_box
        task.border_title = Content("Task (optional)")
        task.move_cursor(task.document.end)
        self.set_focus(task)
        folder.select_all()
        self._show_applicable_fields()
        self._show_progress_or_problem()
        self._suggestions.load_folders_in_background(folder.value)

    def on_resize(self) -> None:
        self._show_suggestions()

    def _handle_machine_change(self, name: str) -> None:
        if self._starting:
            self.get_cached_child("spawn-machine", RadioGroup).set_selected(self._form.machine)
            return
        self.window_state = self._machines[name]
        self._form.select_machine(name)
        self._suggestions.clear()
        folder = self.get_cached_child("spawn-folder", TextField)
        with folder.prevent(Input.Changed):
            folder.value = self._form.folder
        self._show_error("")
        self._show_defaults_for_chosen_folder()
        self._suggestions.load_folders_in_background(folder.value)

    # -- folder and suggestions ----------------------------------------------------------------------------------------

    @property
    def _folder_suggestions(self) -> FolderSuggestions:
        return self._suggestions.folders

    def _handle_folders_loaded(self) -> None:
        self._form.preselect_last_used_agent(self._folder_suggestions)
        self._show_defaults_for_chosen_folder()

    def _show_defaults_for_chosen_folder(self) -> None:
        """Show the agent programs, default arguments and path suggestions that the engine reported for the folder."""
        form, group = self._form, self.get_cached_child("spawn-agent", RadioGroup)
        options = [*AGENTS, *(RadioOption(*agent) for agent in self._folder_suggestions.agents)]
        if form.chose_agent or self._suggestions.listed_path is None or self._folder_suggestions.fault:
            options += [option for option in group.options if option.key == form.agent]
        elif form.agent not in dict(options):
            form.agent = catalog.DEFAULT.key
        group.set_options(options)
        group.set_selected(form.agent)
        self._update_arguments_field()
        self._show_applicable_fields()
        self._show_suggestions()

    def _show_suggestions(self) -> None:
        if self.is_open:
            self._suggestions.refresh_suggestion_lists()
            self._show_progress_or_problem()

    def action_suggestion_up(self) -> None:
        self._suggestions.active_autocomplete.select_previous()

    def action_suggestion_down(self) -> None:
        self._suggestions.active_autocomplete.select_next()

    def action_complete(self) -> None:
        self._suggestions.accept_suggestion_or_focus_next_field()

    @on(LineList.Clicked)
    def _accept_clicked_suggestion(self, event: LineList.Clicked) -> None:
        self._suggestions.accept_clicked(event.control.id or "")

    @on(Input.Changed, "#spawn-folder")
    def _handle_folder_change(self, event: Input.Changed) -> None:
        if event.value != self._form.folder:
            self._form.change_folder(event.value)
            self._show_error("")
        self._show_applicable_fields()
        self._suggestions.load_folders_in_background(event.value)

    def on_descendant_focus(self) -> None:
        """Update the suggestions, and highlight the label of the focused field."""
        self._show_suggestions()
        self._form.visited_location |= self.focused is not None and self.focused.id in _LOCATION_FIELD_IDS
        for line in self.query(".spawn-line"):
            has_focus = self.focused is not None and line in self.focused.ancestors
            line.query_one(".spawn-label").set_class(has_focus, "here")

    @on(Input.Changed, "#spawn-base")
    def _handle_base_branch_change(self, event: Input.Changed) -> None:
        self._form.base = event.value
        self._show_suggestions()
        self._suggestions.select_best_base_branch()

    # -- other fields --------------------------------------------------------------------------------------------------

    def _handle_next_field_key(self, key: str) -> bool:
        del key
        self._focus_next_field()
        return True

    def _focus_next_field(self) -> None:
        """Focus the next visible field, including one that has only just been revealed."""
        shown = (
            name
            for name in _FOCUS_ORDER
            if name == "task" or self.get_cached_child(f"spawn-{name}-line", Horizontal).display
        )
        order = [f"spawn-{name}" for name in shown]
        index = order.index(self.focused.id) if self.focused is not None and self.focused.id in order else -1
        if index + 1 < len(order):
            self.set_focus(self.query_one(f"#{order[index + 1]}"))
        else:
            self.focus_next()

    def _handle_agent_change(self, agent: str) -> None:
        self._form.agent, self._form.chose_agent = agent, True
        self._update_arguments_field()
        self._show_error("")
        self._show_applicable_fields()

    def _update_arguments_field(self) -> None:
        field, text = (
            self.get_cached_child("spawn-arguments", TextField),
            self._form.get_extra_arguments_text(self._folder_suggestions),
        )
        if field.value == self._shown_arguments != text or not field.has_focus:
            with field.prevent(Input.Changed):
                field.value = text
        self._shown_arguments = text

    @on(Input.Changed, "#spawn-arguments")
    def _handle_arguments_change(self, event: Input.Changed) -> None:
        if event.value != self._shown_arguments:
            self._form.typed_arguments[self._form.agent] = self._shown_arguments = event.value

    def _handle_worktree_choice_change(self, where: str) -> None:
        self._form.where = where
        self._show_applicable_fields()
        self._show_error("")

    def _show_applicable_fields(self) -> None:
        """Show the fields that apply to the chosen agent. The account field appears only if there is a choice."""
        chooses = len(self._folder_suggestions.accounts) > 1 or bool(self._form.account)
        self.get_cached_child("spawn-account-line", Horizontal).display = (
            bool(catalog.get_agent_definition(self._form.agent).accounts) and chooses
        )
        self.get_cached_child("spawn-command-line", Horizontal).display = self._form.agent == "command"
        self.get_cached_child("spawn-arguments-line", Horizontal).display = self._form.is_chosen_program_an_agent
        project = self._folder_suggestions.project if self._suggestions.is_folder_list_up_to_date else ""
        if self._starting:  # otherwise the new agent itself would count as occupying the folder
            return
        where = self._form.choose_folder_or_worktree(
            is_in_git=self._folder_suggestions.in_git if project else None,
            is_in_use=bool(self._suggestions.find_agent_working_in_folder()),
            was_last_choice=bool(project) and self._folder_suggestions.prefers_worktree,
        )
        self.set_widget_text("spawn-title", self._form.format_title(project))
        # The proposal depends on the folder, so none is marked until the engine has described it.
        is_provisional = self._suggestions.listed_path is None and not self._form.where and where == HERE
        self.get_cached_child("spawn-where", RadioGroup).set_selected(where, is_provisional=is_provisional)
        self.get_cached_child("spawn-branch-line", Horizontal).display = where == WORKTREE
        self.get_cached_child("spawn-base-line", Horizontal).display = where == WORKTREE
        self._plan_fields.show_applicable_fields(has_worktree=where == WORKTREE)
        if where == WORKTREE:
            self._suggestions.load_branches_in_background()
        self._show_suggested_branch()

    def _show_suggested_branch(self) -> None:
        self.get_cached_child("spawn-branch", TextField).placeholder = self._suggestions.suggest_branch_name()

    @on(Input.Changed, "#spawn-name")
    def _handle_name_change(self, event: Input.Changed) -> None:
        self._form.name = event.value
        self._show_applicable_fields()

    @on(Input.Changed, "#spawn-branch")
    def _handle_branch_change(self, event: Input.Changed) -> None:
        self._form.branch = event.value

    @on(Input.Changed, "#spawn-account")
    def _handle_account_change(self, event: Input.Changed) -> None:
        self._form.account = event.value
        self._show_suggestions()

    @on(Input.Changed, "#spawn-command")
    def _handle_command_change(self, event: Input.Changed) -> None:
        self._form.command = event.value

    @on(TextArea.Changed, "#spawn-task")
    def _handle_task_change(self, event: TextArea.Changed) -> None:
        self._form.task = event.text_area.text
        self._show_applicable_fields()

    def _list_destinations(self) -> list[Destination]:
        return [Destination(self.window_state.client, PromptTarget("", self._form.agent, self._form.folder.strip()))]

    @on(PromptField.Attached)
    def _show_attachment_error(self, event: PromptField.Attached) -> None:
        self._show_error(event.error)

    def action_new_line(self) -> None:
        self._task_box.start_own_action("new_line")

    def action_paste_image(self) -> None:
        self._task_box.start_own_action("paste_image")

    @work(group="editor", exclusive=True, exit_on_error=False)
    async def action_open_editor(self) -> None:
        self._show_error(await self._task_box.edit_in_editor(self.window_state))

    # -- starting ------------------------------------------------------------------------------------------------------

    def _show_error(self, error: str) -> None:
        self._error = error
        self._show_progress_or_problem()

    def _show_field_error(self, message: str, field: str) -> None:
        """Show why the agent was not started, and focus the field that caused the error."""
        self._show_error(message)
        if field:
            self.set_focus(self.query_one(f"#spawn-{field}"))

    @on(PromptField.WarningChanged)
    def _show_progress_or_problem(self) -> None:
        result = self.get_cached_child("spawn-result", show.SanitizedTextWidget)
        listing = self._folder_suggestions.fault if self.get_cached_child("spawn-folder", TextField).has_focus else ""
        starts_in_parent_repo = self._form.get_main_repo_for_new_worktree(self._folder_suggestions.project)
        if outage := self.window_state.outage:
            listing = outage.format_headline_and_reason(self.window_state.local_machine_time())
        elif not starts_in_parent_repo and (name := self._suggestions.find_agent_working_in_folder()):
            listing = f"This folder is in use by {name}"
        is_listing = self._suggestions.active_autocomplete.is_open
        is_busy_above = (is_listing or bool(self._error)) and not self._plan_fields.has_focus_within
        self.set_class(is_tight := self.app.size.height < _ROOMY_LINES, "-tight")
        self.set_class(is_tight and is_busy_above, "-crowded")
        result.display = self._starting or bool(self._error or self._task_box.warning or listing)
        if self._starting:
            result.set_content(Content.styled("Starting …", "$faint"))
        elif self._error:
            result.set_content(show.make_sanitized_content(self._error, "b $error"))
        elif self._task_box.warning:
            result.set_content(show.make_sanitized_content(self._task_box.warning, "b $warning"))
        else:
            result.set_content(show.make_sanitized_content(listing, "$second"))

    @on(Button.Pressed, "#spawn-start")
    async def _handle_start_button(self) -> None:
        await self.action_act("start")

    @on(Button.Pressed, "#spawn-close")
    def action_back(self) -> None:
        """Close the dialog. The form's values are kept for next time."""
        self.dismiss("")

    def action_start(self) -> None:
        if self._starting:
            return
        self._plan_fields.read_fields()
        where = self.get_cached_child("spawn-where", RadioGroup).selected_key
        if not self._suggestions.is_folder_list_up_to_date and self._form.folder.strip():
            self._load_project_defaults_and_start_agent(where)
        else:
            self._validate_and_start(where)

    @work(group=OPENING, exit_on_error=False)
    async def _load_project_defaults_and_start_agent(self, where: str) -> None:
        """Load the project's default agent and arguments, then start the agent.

        `where` says whether it works in the folder itself or in a new worktree, as shown when the user submitted the
        form.
        """
        typed, machine = self._form.folder, self.window_state
        await self._suggestions.load_folders(typed)
        if (
            self.is_open
            and machine is self.window_state
            and not self._starting
            and self._suggestions.listed_path == typed
        ):
            self._validate_and_start(where)

    def _validate_and_start(self, where: str) -> None:
        request = self._form.build_request(self._folder_suggestions, get_known_env_vars_of_machine(self.window_state))
        if isinstance(request, FormError):
            self._show_field_error(request.message, request.field)
            return
        if where == WORKTREE:
            if (
                self._suggestions.is_folder_list_up_to_date
                and self._folder_suggestions.project
                and not self._folder_suggestions.in_git
            ):
                self._show_field_error("A worktree needs a git repository, and this folder is not in one", "where")
                return
            branch = "-".join(self._form.branch.split()).removeprefix(WORKTREE_BRANCH_PREFIX)
            request = replace(request, worktree=branch or self.get_cached_child("spawn-branch", TextField).placeholder)
            request = replace(request, base=self.get_cached_child("spawn-base", TextField).value.strip())
        self._starting = True
        self._show_error("")
        # The app owns the worker, so that the new agent still gets its name if this dialog is closed.
        self.app.run_worker(
            self._start_agent(replace(request, size=self._terminal_size)), group=OPENING, exit_on_error=False
        )

    async def _start_agent(self, request: CreateRow) -> None:
        starter = AgentStarter(self, self._form, self._suggestions, self._plan_fields)
        try:
            outcome = await starter.start_or_plan(request) if await self._task_box.upload() else None
        finally:
            self._starting = False
        if outcome is None:
            self.call_later(self._show_progress_or_problem)
        elif isinstance(outcome, FormError) and self.is_open:
            self.get_cached_child("spawn-folder", TextField).value = self._form.folder
            self._show_applicable_fields()
            self._show_field_error(outcome.message, outcome.field)
        elif isinstance(outcome, FormError):
            self.window_state.show_error(outcome.message)
        elif self.is_open:
            self.dismiss(outcome)
