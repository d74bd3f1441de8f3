"""The "Start an agent" dialog: a task, plus folder, agent, arguments, worktree and name, all with defaults.

An error is shown in the form and focuses the field that caused it. The form's values survive closing the dialog. The
chosen machine's engine completes folder names; until the user types one, recent projects are suggested. A worktree is
created only if the form showed that choice. The engine queues the task as the agent's first prompt.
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
from sot_tui.comm.names import is_file_safe_handle
from sot_tui.engine.client import BranchSuggestions, CreateRow, FolderSuggestions, ListBranches, ListFolders
from sot_tui.fleet import state as rules
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import OPENING, Dialog
from sot_tui.screens.dialogs.spawn_form import (
    FOLDER_IN_USE_CODES,
    HERE,
    REMOTE_HOME,
    WORKTREE,
    FormError,
    StartAgentForm,
    explain_start_failure,
    get_known_environment,
    to_absolute_path,
)
from sot_tui.screens.messages.compose import SanitizedTextArea
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.lines import LineList, LineSpan
from sot_tui.screens.widgets.radio_choice import RadioGroup, RadioOption
from sot_tui.screens.widgets.status_lines import KeyLine
from sot_tui.screens.widgets.suggestions import Autocomplete
from sot_tui.wire.machines.status import FATE_FOLLOWS

if TYPE_CHECKING:
    from textual.app import ComposeResult
    from textual.widget import Widget

    from sot_tui.engine.client import StartRowResult
    from sot_tui.screens.window_state import WindowState

AGENTS = (
    *(RadioOption(table.key, table.name) for table in (*catalog.PROTOCOL_AGENTS, catalog.SHELL)),
    RadioOption("command", "a command"),
)
"""The programs that are always offered. Other agents are added if they are installed."""
_SUGGESTION_LINES = 6
_SHORT_WINDOW_SUGGESTION_LINES = 3
"""Maximum number of visible suggestions, in a normal window and in a short one."""
_FIELDS = ("folder", "account", "command", "arguments", "branch", "base", "name")
_FOCUS_ORDER = ("folder", "task", "agent", "account", "command", "arguments", "where", "branch", "base", "name")
_LOCATION_OPTIONS = (RadioOption(HERE, "this folder"), RadioOption(WORKTREE, "a new worktree"))


def _build_form_row(name: str, *widgets: Widget, label: bool = True) -> Horizontal:
    label_widget = show.SafeText(Content(name.capitalize() if label else ""), classes="spawn-label")
    return Horizontal(label_widget, *widgets, classes="spawn-line", id=f"spawn-{name}-line")


class StartAgentDialog(Dialog[str]):
    """The form for starting an agent. Returns the id of its new terminal (row), or "" if cancelled.

    `window_state` belongs to the machine that is chosen in the form.
    """

    WHERE = KeyContext.NEW_AGENT
    AUTO_FOCUS = ""

    def __init__(self, window_state: WindowState, folder: str, size: tuple[int, int]) -> None:
        super().__init__(window_state)
        self._form = window_state.form = window_state.form or StartAgentForm()
        self._form.move_to_machine(window_state.machine, folder)
        self._form.prefill(folder)
        self._machines = {} if window_state.only_machine else dict(window_state.machines)
        self._terminal_size = size
        self._folders = FolderSuggestions()
        self._listed_path: str | None = None
        """The value of the folder field for which `_folders` was fetched."""
        self._branches = BranchSuggestions()
        self._branches_project = ""
        """The project for which `_branches` was requested."""
        self._shown_arguments = self._form.arguments_text(self._folders)
        self._starting = False
        self._error = ""

    def compose(self) -> ComposeResult:
        form = self._form
        with Vertical(id="spawn"):
            yield show.SafeText(Content.styled("Start an agent", "b"), id="spawn-title")
            if len(self._machines) > 1:
                machines = [RadioOption(name, name or "this machine") for name in self._machines]
                yield _build_form_row(
                    "machine",
                    RadioGroup(
                        machines, form.machine, self._handle_machine_change, self._focus_next_field, id="spawn-machine"
                    ),
                )
            yield _build_form_row("folder", TextField(form.folder, "/ or ~ …", id="spawn-folder", compact=True))
            yield _build_form_row("known", LineList(self._paint_suggestion, id="spawn-known"), label=False)
            yield SanitizedTextArea(form.task, id="spawn-task", show_line_numbers=False)
            yield _build_form_row(
                "agent",
                RadioGroup(AGENTS, form.agent, self._handle_agent_change, self._focus_next_field, id="spawn-agent"),
            )
            yield _build_form_row("account", TextField(form.account, "default", id="spawn-account", compact=True))
            yield _build_form_row("accounts", LineList(self._paint_suggestion, id="spawn-accounts"), label=False)
            yield _build_form_row(
                "command", TextField(form.command, "A program and its arguments", id="spawn-command", compact=True)
            )
            extra = self._shown_arguments
            yield _build_form_row(
                "arguments", TextField(extra, "Optional, such as --model NAME", id="spawn-arguments", compact=True)
            )
            yield _build_form_row(
                "where",
                RadioGroup(
                    _LOCATION_OPTIONS, HERE, self._handle_location_change, self._focus_next_field, id="spawn-where"
                ),
            )
            prefix = show.SafeText(Content(WORKTREE_BRANCH_PREFIX), id="spawn-prefix")
            yield _build_form_row("branch", prefix, TextField(form.branch, id="spawn-branch", compact=True))
            yield _build_form_row("base", TextField(form.base, id="spawn-base", compact=True))
            yield _build_form_row("bases", LineList(self._paint_suggestion, id="spawn-bases"), label=False)
            yield _build_form_row(
                "name", TextField(form.name, "Optional; only you see it", id="spawn-name", compact=True)
            )
            yield show.SafeText(id="spawn-result")
            with Horizontal(id="spawn-buttons"):
                yield Button(Content("Start"), id="spawn-start", variant="primary", compact=True)
                yield Button(Content("Close"), id="spawn-close", compact=True)
            yield KeyLine(KeyContext.NEW_AGENT)

    def on_mount(self) -> None:
        """Restore the form's previous values, and focus the task field."""
        for name in _FIELDS:
            field = self.get_cached_child(f"spawn-{name}", TextField)
            field.intercepted_keys, field.key_handler = frozenset({"tab", "enter"}), self._handle_next_field_key
        folder = self.get_cached_child("spawn-folder", TextField)
        folder.intercepted_keys, folder.key_handler = (
            frozenset({"tab", "enter", "up", "down"}),
            self._handle_suggestion_key,
        )
        account = self.get_cached_child("spawn-account", TextField)
        account.intercepted_keys, account.key_handler = folder.intercepted_keys, self._handle_suggestion_key
        self._folder_autocomplete = Autocomplete(
            folder,
            self.get_cached_child("spawn-known", LineList),
            self._accept_folder_suggestion,
            self.get_cached_child("spawn-known-line", Horizontal),
        )
        self._account_autocomplete = Autocomplete(
            account,
            self.get_cached_child("spawn-accounts", LineList),
            self._accept_account_suggestion,
            self.get_cached_child("spawn-accounts-line", Horizontal),
        )
        base = self.get_cached_child("spawn-base", TextField)
        base.intercepted_keys, base.key_handler = folder.intercepted_keys, self._handle_base_key
        self._base_autocomplete = Autocomplete(
            base,
            self.get_cached_child("spawn-bases", LineList),
            self._accept_base_suggestion,
            self.get_cached_child("spawn-bases-line", Horizontal),
        )
        task = self.get_cached_child("spawn-task", SanitizedTextArea)
        task.border_title = Content("Task (optional)")
        task.move_cursor(task.document.end)
        self.set_focus(task)
        folder.select_all()
        self._show_applicable_fields()
        self._show_result()
        self._load_folders_in_background(folder.value)

    def on_resize(self) -> None:
        self._show_suggestions()

    def _handle_machine_change(self, name: str) -> None:
        if self._starting:
            self.get_cached_child("spawn-machine", RadioGroup).set_selected(self._form.machine)
            return
        self.window_state = self._machines[name]
        self._form.move_to_machine(name)
        self._folders, self._listed_path = FolderSuggestions(), None
        self._branches, self._branches_project = BranchSuggestions(), ""
        self.workers.cancel_group(self, "branches")
        self.get_cached_child("spawn-base", TextField).placeholder = ""
        folder = self.get_cached_child("spawn-folder", TextField)
        with folder.prevent(Input.Changed):
            folder.value = self._form.folder
        self._show_error("")
        self._show_folder_defaults()
        self._load_folders_in_background(folder.value)

    # -- folder --------------------------------------------------------------------------------------------------------

    @work(group="folders", exclusive=True, exit_on_error=False)
    async def _load_folders_in_background(self, typed: str) -> None:
        await self._load_folders(typed)

    async def _load_folders(self, typed: str) -> None:
        machine = self.window_state
        folders = await machine.client.run_command(ListFolders(to_absolute_path(typed, get_known_environment(machine))))
        if (
            self.is_open
            and machine is self.window_state
            and typed == self.get_cached_child("spawn-folder", TextField).value
        ):
            # A key becomes part of a click action, so another machine must not be free to choose it.
            agents = tuple(agent for agent in folders.agents if is_file_safe_handle(agent[0]))
            self._folders, self._listed_path = replace(folders, agents=agents), typed
            self._form.propose_agent(self._folders)
            self._show_folder_defaults()

    def _show_folder_defaults(self) -> None:
        """Show the agents, arguments and suggestions that the engine has reported for the folder."""
        form, group = self._form, self.get_cached_child("spawn-agent", RadioGroup)
        options = [*AGENTS, *(RadioOption(*agent) for agent in self._folders.agents)]
        if form.chose_agent or self._listed_path is None or self._folders.fault:
            options += [option for option in group.options if option.key == form.agent]
        elif form.agent not in dict(options):
            form.agent = catalog.DEFAULT.key
        group.set_options(options)
        group.set_selected(form.agent)
        self._update_arguments_field()
        self._show_applicable_fields()
        self._show_suggestions()

    def _folder_suggestions(self) -> tuple[str, ...]:
        """Return the completions for the folder field, or the recent projects if the user has not edited it."""
        typed = self.get_cached_child("spawn-folder", TextField).value.strip()
        matches = self._folders.names
        if typed == self._form.prefilled == REMOTE_HOME:
            matches = tuple(dict.fromkeys((*self._folders.recent, *matches)))
        elif typed in {"", self._form.prefilled}:
            matches = tuple(dict.fromkeys(filter(None, (typed, *self._folders.recent))))
        return () if matches == (typed.rstrip("/"),) else matches

    def _show_suggestions(self) -> None:
        if not self.is_open:
            return
        max_lines = _SHORT_WINDOW_SUGGESTION_LINES if self.app.size.height < 30 else _SUGGESTION_LINES
        self._folder_autocomplete.show(self._folder_suggestions(), max_lines)
        self._account_autocomplete.show(self._account_suggestions(), max_lines)
        self._base_autocomplete.show(self._base_suggestions(), max_lines)
        self._show_result()

    def _paint_suggestion(self, folder: str, width: int, selected: bool) -> tuple[LineSpan, ...]:
        text = show.sanitize(folder)
        if show.cell_width(text) > width - 3:  # truncate the start: paths differ at the end
            while show.cell_width(text) > width - 4:
                text = text[1:]
            text = show.ELLIPSIS + text
        return (
            LineSpan("▌ " if selected else "  ", "bar"),
            LineSpan(show.fit_to_width(text, width - 3), "strong" if selected else ""),
        )

    def _handle_suggestion_key(self, key: str) -> bool:
        """Handle Up, Down, Tab and Enter in a field that has suggestions."""
        match key:
            case "up":
                self.action_suggestion_up()
            case "down":
                self.action_suggestion_down()
            case "tab":
                self.action_complete()
            case _:
                if self._form.folder.strip() in {"", self._form.prefilled} and not self._is_prefilled_folder_selected():
                    self._folder_autocomplete.accept_selected()
                self._focus_next_field()
        return True

    def _is_prefilled_folder_selected(self) -> bool:
        """Return whether the folder field has focus and is still prefilled, with no other suggestion selected."""
        field, marked = (
            self.get_cached_child("spawn-folder", TextField),
            self.get_cached_child("spawn-known", LineList).selected,
        )
        is_first = marked == field.value or self._listed_path != field.value
        return field.has_focus and field.value == self._form.prefilled != REMOTE_HOME and is_first

    @property
    def _active_autocomplete(self) -> Autocomplete:
        """The suggestions of the base branch or account field if it has focus, otherwise the folder suggestions."""
        if self.get_cached_child("spawn-base", TextField).has_focus:
            return self._base_autocomplete
        return (
            self._account_autocomplete
            if self.get_cached_child("spawn-account", TextField).has_focus
            else self._folder_autocomplete
        )

    def action_suggestion_up(self) -> None:
        self._active_autocomplete.select_previous()

    def action_suggestion_down(self) -> None:
        self._active_autocomplete.select_next()

    @work(group=OPENING, exit_on_error=False)
    async def action_complete(self) -> None:
        """Accept the selected suggestion once the list has loaded or, if there is none, move to the next field."""
        folder, keeps = self.get_cached_child("spawn-folder", TextField), self._is_prefilled_folder_selected()
        if not keeps and self.focused is folder and self._listed_path != (typed := folder.value):
            await self._load_folders(typed)
            if not self.is_open or folder.value != typed:
                return
        if keeps or not self._active_autocomplete.accept_selected():
            self._focus_next_field()

    def _accept_folder_suggestion(self, folder: str) -> str:
        """Accept a folder suggestion, adding a trailing slash so that completion continues inside it."""
        self._form.folder = folder.rstrip("/") + "/"
        return self._form.folder

    @on(LineList.Clicked, "#spawn-known")
    def _accept_clicked_folder(self) -> None:
        self._folder_autocomplete.accept_clicked()

    # -- account -------------------------------------------------------------------------------------------------------

    def _account_suggestions(self) -> list[str]:
        """Return the account names that start with the typed text."""
        typed = self.get_cached_child("spawn-account", TextField).value.strip()
        matches = [name for name in self._folders.accounts if name.startswith(typed)]
        return [] if matches == [typed] else matches

    def _accept_account_suggestion(self, account: str) -> str:
        self._form.account = account
        return account

    @on(LineList.Clicked, "#spawn-accounts")
    def _accept_clicked_account(self) -> None:
        self._account_autocomplete.accept_clicked()

    @on(Input.Changed, "#spawn-folder")
    def _handle_folder_change(self, event: Input.Changed) -> None:
        if event.value != self._form.folder:
            self._form.folder = event.value
            self._show_error("")
        self._show_applicable_fields()
        self._load_folders_in_background(event.value)

    def on_descendant_focus(self) -> None:
        """Update the suggestions, and highlight the label of the focused field."""
        self._show_suggestions()
        for line in self.query(".spawn-line"):
            has_focus = self.focused is not None and self.focused in line.children
            line.query_one(".spawn-label").set_class(has_focus, "here")

    # -- base ----------------------------------------------------------------------------------------------------------

    @work(group="branches", exclusive=True, exit_on_error=False)
    async def _load_branches(self, project: str) -> None:
        self._branches = await self.window_state.client.run_command(ListBranches(project))
        if self.is_open:
            self.get_cached_child("spawn-base", TextField).placeholder = show.sanitize(self._branches.default)
            self._show_suggestions()

    def _base_suggestions(self) -> list[str]:
        """Return the branches that contain the typed text, led by an exact match or else by the default."""
        typed = self._form.base.strip()
        matches = [name for name in self._branches.names if typed.lower() in name.lower()]
        matches.sort(key=lambda name: name != (typed or self._branches.default))
        return [] if matches == [typed or self._branches.default] else matches

    def _handle_base_key(self, key: str) -> bool:
        """Handle a key in the base branch field. Tab and Enter accept the selected branch and go to the next field.

        If the field is empty and the default branch is selected, the field stays empty.
        """
        if key in {"up", "down"}:
            return self._handle_suggestion_key(key)
        if self._form.base or self.get_cached_child("spawn-bases", LineList).selected != self._branches.default:
            self._base_autocomplete.accept_selected()
        self._focus_next_field()
        return True

    def _accept_base_suggestion(self, branch: str) -> str:
        self._form.base = branch
        return branch

    @on(LineList.Clicked, "#spawn-bases")
    def _accept_clicked_base(self) -> None:
        self._base_autocomplete.accept_clicked()

    @on(Input.Changed, "#spawn-base")
    def _handle_base_change(self, event: Input.Changed) -> None:
        self._form.base = event.value
        self._show_suggestions()
        if suggestions := self._base_suggestions():
            self.get_cached_child("spawn-bases", LineList).select(suggestions[0])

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
        field, text = self.get_cached_child("spawn-arguments", TextField), self._form.arguments_text(self._folders)
        if field.value == self._shown_arguments != text or not field.has_focus:
            with field.prevent(Input.Changed):
                field.value = text
        self._shown_arguments = text

    @on(Input.Changed, "#spawn-arguments")
    def _handle_arguments_change(self, event: Input.Changed) -> None:
        if event.value != self._shown_arguments:
            self._form.typed_arguments[self._form.agent] = self._shown_arguments = event.value

    def _handle_location_change(self, where: str) -> None:
        self._form.where = where
        self._show_applicable_fields()
        self._show_error("")

    def _find_folder_occupant(self) -> str:
        """Return the name of the agent already working in the typed folder, or "".

        When starting a shell or a command, only the dashboard's own terminals (rows) count as a conflict.
        """
        fleet, project = self.window_state.fleet, self._folders.project
        for line in (
            self.window_state.overview.entries.values() if project and self._listed_path == self._form.folder else ()
        ):
            if row := rules.find_terminal(fleet, line.agent):
                root = "" if row.beside or rules.describe_how_program_ended(row) else row.root
            else:
                has_ended = (link := fleet.links.get(line.agent.handle)) is not None and link.gone
                counts = self._form.is_agent and line.agent.handle != fleet.operator and not has_ended
                root = line.agent.root if counts and rules.is_local(fleet, line.agent) else ""
            if root == project:
                return line.name
        return ""

    def _show_applicable_fields(self) -> None:
        """Show the fields that apply to the chosen agent. The account field appears only if there is a choice."""
        chooses = len(self._folders.accounts) > 1 or bool(self._form.account)
        self.get_cached_child("spawn-account-line", Horizontal).display = (
            bool(catalog.get_agent_definition(self._form.agent).accounts) and chooses
        )
        self.get_cached_child("spawn-command-line", Horizontal).display = self._form.agent == "command"
        self.get_cached_child("spawn-arguments-line", Horizontal).display = self._form.is_agent
        if self._starting:  # otherwise the new agent itself would count as occupying the folder
            return
        where = self._form.where or (WORKTREE if self._folders.in_git and self._find_folder_occupant() else HERE)
        self.get_cached_child("spawn-where", RadioGroup).set_selected(where)
        self.get_cached_child("spawn-branch-line", Horizontal).display = where == WORKTREE
        self.get_cached_child("spawn-base-line", Horizontal).display = where == WORKTREE
        if where == WORKTREE and self._folders.in_git and self._folders.project != self._branches_project:
            self._branches_project = self._folders.project
            self._load_branches(self._folders.project)
        self.get_cached_child("spawn-branch", TextField).placeholder = self._form.proposed_branch(
            self.window_state.fleet
        )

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

    # -- starting ------------------------------------------------------------------------------------------------------

    def _show_error(self, error: str) -> None:
        self._error = error
        self._show_result()

    def _show_field_error(self, message: str, field: str) -> None:
        """Show why the agent was not started, and focus the field that caused the error."""
        self._show_error(message)
        if field:
            self.set_focus(self.query_one(f"#spawn-{field}"))

    def _show_result(self) -> None:
        result = self.get_cached_child("spawn-result", show.SafeText)
        listing = self._folders.fault if self.get_cached_child("spawn-folder", TextField).has_focus else ""
        if outage := self.window_state.outage:
            listing = outage.explain(self.window_state.clock())
        elif name := self._find_folder_occupant():
            listing = f"This folder is in use by {name}"
        result.display = self._starting or bool(self._error or listing)
        if self._starting:
            result.set_content(Content.styled("Starting …", "$faint"))
        elif self._error:
            result.set_content(show.safe_content(self._error, "b $error"))
        else:
            result.set_content(show.safe_content(listing, "$second"))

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
        where = self.get_cached_child("spawn-where", RadioGroup).selected_key
        if self._listed_path != self._form.folder and self._form.folder.strip():
            self._load_folders_and_start(where)
        else:
            self._validate_and_start(where)

    @work(group=OPENING, exit_on_error=False)
    async def _load_folders_and_start(self, where: str) -> None:
        """Load the project's default agent and arguments, then start the agent.

        `where` is the location choice (such as a new worktree) that the form showed when the user pressed the key.
        """
        typed, machine = self._form.folder, self.window_state
        await self._load_folders(typed)
        if self.is_open and machine is self.window_state and not self._starting and self._listed_path == typed:
            self._validate_and_start(where)

    def _validate_and_start(self, where: str) -> None:
        request = self._form.build_request(self._folders, get_known_environment(self.window_state))
        if isinstance(request, FormError):
            self._show_field_error(request.message, request.field)
            return
        if where == WORKTREE:
            if self._listed_path == self._form.folder and self._folders.project and not self._folders.in_git:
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
        try:
            result = await self.window_state.client.run_command(request)
            if result.good:
                await self._handle_agent_started(result, result.worktree or request.root)
                return
            if result.code in FOLDER_IN_USE_CODES:
                self._listed_path, self._folders = (
                    self._form.folder,
                    await self.window_state.client.run_command(ListFolders(request.root)),
                )
        finally:
            self._starting = False
        field, message = explain_start_failure(
            result,
            request,
            self._find_folder_occupant(),
            in_git=self._folders.in_git,
            machine=self.window_state.machine,
        )
        if result.worktree:  # a retry reuses this worktree instead of creating another
            self._form.folder, self._form.where, self._form.branch = result.worktree, "", ""
        if self.is_open and result.sentence.endswith(FATE_FOLLOWS):  # trying again could start a second agent
            self.window_state.show_error(message)
            self.dismiss("")
        elif self.is_open:
            self.get_cached_child("spawn-folder", TextField).value = self._form.folder
            self._show_applicable_fields()
            self._show_field_error(message, field)
        else:
            self.window_state.show_error(message)

    async def _handle_agent_started(self, result: StartRowResult, folder: str) -> None:
        row = result.row
        window_state, key = self.window_state, rules.terminal_list_key(row)
        window_state.form = StartAgentForm(agent=self._form.agent)  # default to the same agent next time
        if name := self._form.name.strip():
            window_state.update_marks(key, name=name)
        await window_state.wait_until_listed(row)
        line = window_state.find_entry(key)
        started = f"Started {line.name if line else 'an agent'}"
        if result.warnings:
            window_state.show_error(f"{started} from {result.base}; {'; '.join(result.warnings)}")
        else:
            window_state.show_success(f"{started} in {folder}{result.base and f', from {result.base}'}")
        if self.is_open:
            self.dismiss(row)
