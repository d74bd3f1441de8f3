"""Suggestions for the folder, account and base fields of the "Start an agent" form.

The chosen machine's engine completes folder names. Until the user types one, recent projects are suggested.
"""

import os
from collections.abc import Callable, Iterable, Mapping
from functools import partial

from textual.containers import Horizontal
lazy from textual.worker import Worker, WorkType

from sot_tui.base.paths import WORKTREE_BRANCH_PREFIX, split_worktree_path
from sot_tui.base.user_input import RemoteEnvironmentVariables
from sot_tui.comm.names import is_file_safe_handle
from sot_tui.engine.client import BranchSuggestions, FolderSuggestions, ListBranches, ListFolders, ListShellWarnings
from sot_tui.fleet.terminals import occupies_folder
from sot_tui.screens import show
from sot_tui.screens.base_screen import OPENING, Dialog
from sot_tui.screens.start_form.form import REMOTE_HOME, WORKTREE, StartAgentForm, to_absolute_path
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan
from sot_tui.screens.widgets.suggestions import Autocomplete
lazy from sot_tui.screens.window_state import MachineState

_MAX_LINES = 6
_SHORT_WINDOW_MAX_LINES = 3
"""Maximum number of visible suggestions, in a normal window and in a short one."""
LIST_OF_FIELD = {"folder": "known", "account": "accounts", "base": "bases"}
"""The name of each field's list of suggestions, as used in the widgets' ids."""


def paint_suggestion(suggestion: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
    text = show.sanitize(suggestion)
    if show.cell_width(text) > width - 3:  # truncate the start: paths differ at the end
        while show.cell_width(text) > width - 4:
            text = text[1:]
        text = show.ELLIPSIS + text
    return (
        StyledTextSpan("▌ " if selected else "  ", "bar"),
        StyledTextSpan(show.fit_to_width(text, width - 3), "strong" if selected else ""),
    )


class StartFormSuggestions:
    """Fetches the form's suggestions, shows them below the focused field, and handles the keys that pick one."""

    def __init__(
        self,
        dialog: Dialog[str],
        form: StartAgentForm,
        *,
        on_folders_loaded: Callable[[], None],
        on_branches_loaded: Callable[[], None],
        focus_next_field: Callable[[], None],
    ) -> None:
        self._dialog = dialog
        self._form = form
        self._on_folders_loaded = on_folders_loaded
        self._focus_next_field = focus_next_field
        self._on_branches_loaded = on_branches_loaded
        self.folders = FolderSuggestions()
        self.listed_path: str | None = None
        """The value of the folder field for which `folders` was fetched."""
        self._branches = BranchSuggestions()
        self._branches_project = ""
        """The project for which `_branches` was requested."""
        self._shell_warnings: dict[tuple[str, str], str] = {}
        """By machine and project."""
        self._autocompletes: dict[str, Autocomplete] = {}

    def attach_to_fields(self) -> None:
        """Connect the form's text fields to their suggestion lists. Call it once the dialog is mounted."""
        for name, list_name in LIST_OF_FIELD.items():
            field = self._get_text_field(name)
            field.intercepted_keys = frozenset({"tab", "enter", "up", "down"})
            field.key_handler = self._handle_key_in_base_branch_field if name == "base" else self._handle_key
            container = self._dialog.get_cached_child(f"spawn-{list_name}-line", Horizontal)
            self._autocompletes[name] = Autocomplete(
                field, self._get_suggestion_list(name), partial(self._store_accepted_suggestion, name), container
            )

    def _get_text_field(self, name: str) -> TextField:
        return self._dialog.get_cached_child(f"spawn-{name}", TextField)

    def _get_suggestion_list(self, field_name: str) -> LineList:
        return self._dialog.get_cached_child(f"spawn-{LIST_OF_FIELD[field_name]}", LineList)

    def _start_worker(self, job: WorkType[None], group: str, *, exclusive: bool = False) -> Worker[None]:
        return self._dialog.run_worker(job, group=group, exclusive=exclusive, exit_on_error=False)

    # -- fetching ------------------------------------------------------------------------------------------------------

    @property
    def is_folder_list_up_to_date(self) -> bool:
        """Whether the fetched completions (`folders`) are for the path that is now in the folder field."""
        return self.listed_path == self._form.folder

    @property
    def project(self) -> str:
        """The project of the form's folder; empty if it is not known yet."""
        return self.folders.project if self.is_folder_list_up_to_date else ""

    def find_agent_working_in_folder(self) -> str:
        """Name the agents that use the form's folder; empty if there is none, or it is not known yet."""
        if not self.project:
            return ""
        return _name_agents_using_folder(
            self._dialog.machine_state, self.project, counts_outside_agents=self._form.is_chosen_program_an_agent
        )

    @property
    def shares_folder(self) -> bool:
        """Whether the new agent would start beside another one, as the form allows."""
        return self._form.agrees_to_share and bool(self.folders.can_share and self.find_agent_working_in_folder())

    def describe_use_of_folder(self) -> str:
        """Say who already works in the form's folder and what follows from that; empty if nobody does."""
        occupant = self.find_agent_working_in_folder()
        if self.shares_folder and not self._form.runs_agent:
            return f"It runs beside {occupant}, in the same folder"
        if self.shares_folder:
            return f"Shared with {occupant}: they work on the same files"
        if occupant and self._form.shown_location == WORKTREE:
            return f"A worktree keeps its files apart from those of {occupant}"
        return f"This folder is in use by {occupant}" if occupant else ""

    def warn_of_existing_branch(self) -> str:
        """Warn if the new worktree is named after a branch whose commits it will not have."""
        name = self._form.branch.strip()
        base = self._form.base.strip() or self._branches.default
        if self._form.shown_location != WORKTREE or name == base or name not in self._branches.names:
            return ""
        if name.startswith(WORKTREE_BRANCH_PREFIX):
            return ""
        return f"This is a new branch from {base}. To build on {name}, make that the Base, under More options"

    def suggest_branch_name(self, refused: Iterable[str] = ()) -> str:
        return self._form.suggest_branch_name(
            self._dialog.machine_state.fleet, self.list_worktree_names().union(refused)
        )

    def clear(self) -> None:
        """Discard everything that was fetched, because another machine was chosen."""
        self.folders = FolderSuggestions()
        self.listed_path = None
        self._branches = BranchSuggestions()
        self._branches_project = ""
        self._dialog.workers.cancel_group(self._dialog, "branches")
        self._get_text_field("base").placeholder = ""

    def load_folders_in_background(self, typed: str) -> None:
        self._start_worker(partial(self.load_folders, typed), "folders", exclusive=True)

    async def load_folders(self, typed: str) -> None:
        """Fetch the folder completions and project defaults for a typed path.

        The result is discarded if the user has changed the folder or the machine in the meantime.
        """
        machine = self._dialog.machine_state
        folders = await machine.client.run_command(
            ListFolders(to_absolute_path(typed, get_known_env_vars_of_machine(machine)))
        )
        if (
            self._dialog.is_open
            and machine is self._dialog.machine_state
            and typed == self._get_text_field("folder").value
        ):
            # A key becomes part of a click action, so another machine must not be free to choose it.
            agents = tuple(agent for agent in folders.agents if is_file_safe_handle(agent[0]))
            self.folders = folders.replace(agents=agents)
            self.listed_path = typed
            self._on_folders_loaded()
            key = (machine.name, folders.project)
            if folders.in_git and key not in self._shell_warnings:
                self._shell_warnings[key] = ""  # so that it is requested only once
                self._start_worker(partial(self._load_shell_warning, machine, folders.project), "shell")

    async def _load_shell_warning(self, machine: MachineState, project: str) -> None:
        outcome = await machine.client.run_command(ListShellWarnings(project))
        if outcome.succeeded and outcome.message and self._dialog.is_open:
            self._shell_warnings[machine.name, project] = outcome.message
            self._on_branches_loaded()

    @property
    def shell_warning(self) -> str:
        """What an agent in the form's project would not get from the user's shell."""
        return self._shell_warnings.get((self._dialog.machine_state.name, self.project), "")

    def load_branches_in_background(self) -> None:
        """Fetch the branches of the project in the folder field, unless they have been requested already."""
        if self.folders.in_git and self.folders.project != self._branches_project:
            self._branches_project = self.folders.project
            self._start_worker(partial(self._load_branches, self.folders.project), "branches", exclusive=True)

    async def _load_branches(self, project: str) -> None:
        self._branches = await self._dialog.machine_state.client.run_command(ListBranches(project))
        if self._dialog.is_open:
            self._get_text_field("base").placeholder = show.sanitize(self._branches.default)
            self.refresh_suggestion_lists()
            self._on_branches_loaded()

    def list_worktree_names(self) -> set[str]:
        """Return the names of the project's worktree branches, without their prefix, as far as they are known."""
        prefix = WORKTREE_BRANCH_PREFIX
        return {name.removeprefix(prefix) for name in self._branches.names if name.startswith(prefix)}

    # -- display -------------------------------------------------------------------------------------------------------

    def refresh_suggestion_lists(self) -> None:
        max_lines = _SHORT_WINDOW_MAX_LINES if self._dialog.app.size.height < 30 else _MAX_LINES
        suggest = {
            "folder": self._suggest_folders,
            "account": self._suggest_accounts,
            "base": self._suggest_base_branches,
        }
        for name, autocomplete in self._autocompletes.items():
            autocomplete.show_suggestions(suggest[name](), max_lines)

    def select_best_base_branch(self) -> None:
        suggestions = self._suggest_base_branches()
        if suggestions:
            self._get_suggestion_list("base").select_key(suggestions[0])

    def _suggest_folders(self) -> tuple[str, ...]:
        """Return the completions for the folder field, or the recent projects if the user has not edited it."""
        typed = self._get_text_field("folder").value.strip()
        matches = self.folders.names
        if typed == self._form.prefilled == REMOTE_HOME:
            matches = tuple(dict.fromkeys((*self._list_projects(), *matches)))
        elif typed in {"", self._form.prefilled}:
            matches = tuple(dict.fromkeys(filter(None, (typed, *self._list_projects()))))
        elif "/" not in typed:
            named = (path for path in self._list_projects() if os.path.basename(path).lower().startswith(typed.lower()))
            matches = tuple(dict.fromkeys((*matches, *named)))
        return () if matches == (typed.rstrip("/"),) else matches

    def _list_projects(self) -> list[str]:
        """List the recent folders that are free, and then the projects that have a terminal."""
        rows = self._dialog.machine_state.fleet.rows.values()
        in_use = (split_worktree_path(row.root)[1] or row.root for row in rows if not row.beside)
        return [*self.folders.recent, *filter(str.isprintable, in_use)]

    def _suggest_accounts(self) -> list[str]:
        """Return the account names that start with the typed text."""
        typed = self._get_text_field("account").value.strip()
        matches = [name for name in self.folders.accounts if name.startswith(typed)]
        return [] if matches == [typed] else matches

    def _suggest_base_branches(self) -> list[str]:
        """Return the branches that contain the typed text.

        An exact match comes first, or the default branch if nothing is typed.
        """
        typed = self._form.base.strip()
        matches = [name for name in self._branches.names if typed.lower() in name.lower()]
        matches.sort(key=lambda name: name != (typed or self._branches.default))
        return [] if matches == [typed or self._branches.default] else matches

    # -- picking one ---------------------------------------------------------------------------------------------------

    @property
    def active_autocomplete(self) -> Autocomplete:
        """The suggestions of the base branch or account field if it has focus, otherwise the folder suggestions."""
        return self._autocompletes[
            next((name for name in LIST_OF_FIELD if self._get_text_field(name).has_focus), "folder")
        ]

    def accept_clicked(self, clicked_list_id: str) -> None:
        for name, autocomplete in self._autocompletes.items():
            if self._get_suggestion_list(name).id == clicked_list_id:
                autocomplete.accept_clicked_suggestion()

    def _store_accepted_suggestion(self, field_name: str, suggestion: str) -> str:
        """Store an accepted suggestion. A folder gets a trailing slash, so that completion continues inside it."""
        if field_name == "folder":
            self._form.change_folder(suggestion.rstrip("/") + "/")
            return self._form.folder
        setattr(self._form, field_name, suggestion)
        return suggestion

    def accept_suggestion_or_focus_next_field(self) -> None:
        """Once the suggestions have loaded, accept the selected one, or focus the next field if there is none.

        The waiting happens in a background worker.
        """
        self._start_worker(self._accept_or_focus_next_field, OPENING)

    async def _accept_or_focus_next_field(self) -> None:
        """Handle Tab. A proposed folder is left as it is, and a typed one is completed once its suggestions arrive."""
        folder = self._get_text_field("folder")
        keeps = self._is_prefilled_folder_selected()
        typed = folder.value
        if not keeps and self._dialog.focused is folder and self.listed_path != typed:
            await self.load_folders(typed)
            if not self._dialog.is_open or folder.value != typed:
                return
        if keeps or not self.active_autocomplete.accept_selected_suggestion():
            self._focus_next_field()

    def accept_highlighted_project(self) -> None:
        """Take the project that the user has moved to in the list below the proposed folder."""
        field = self._get_text_field("folder")
        is_proposed = field.value == self._form.prefilled != REMOTE_HOME
        if field.has_focus and is_proposed and not self._is_prefilled_folder_selected():
            self._autocompletes["folder"].accept_selected_suggestion()

    def _is_prefilled_folder_selected(self) -> bool:
        """Return whether the folder field has focus, still holds its default, and no other suggestion is selected."""
        field = self._get_text_field("folder")
        is_first = self._get_suggestion_list("folder").selected_key == field.value or self.listed_path != field.value
        return field.has_focus and field.value == self._form.prefilled != REMOTE_HOME and is_first

    def _handle_key(self, key: str) -> bool:
        """Handle Up, Down, Tab and Enter in a field that has suggestions."""
        match key:
            case "up":
                self.active_autocomplete.select_previous()
            case "down":
                self.active_autocomplete.select_next()
            case "tab":
                self.accept_suggestion_or_focus_next_field()
            case _:
                # Enter keeps what the user typed. It accepts a suggestion only while the folder is empty or unedited.
                if self._form.folder.strip() in {"", self._form.prefilled} and not self._is_prefilled_folder_selected():
                    self._autocompletes["folder"].accept_selected_suggestion()
                self._focus_next_field()
        return True

    def _handle_key_in_base_branch_field(self, key: str) -> bool:
        """Handle a key in the base branch field. Tab and Enter accept the selected branch and go to the next field.

        If the field is empty and the default branch is selected, the field stays empty.
        """
        if key in {"up", "down"}:
            return self._handle_key(key)
        if self._form.base or self._get_suggestion_list("base").selected_key != self._branches.default:
            self._autocompletes["base"].accept_selected_suggestion()
        self._focus_next_field()
        return True


def get_known_env_vars_of_machine(machine: MachineState) -> Mapping[str, str]:
    """Return the environment variables for expanding typed paths and commands. For another machine, only HOME."""
    if not machine.name:
        return os.environ
    home = machine.fleet.user_home
    return RemoteEnvironmentVariables({"HOME": home} if home else {})


def _name_agents_using_folder(machine: MachineState, project: str, *, counts_outside_agents: bool) -> str:
    """Return the names of the agents that are already working in a project's folder, or "".

    Agents that run outside sot-tui's terminals are ignored unless `counts_outside_agents` is true.
    """
    occupants = []
    for line in machine.agents_on_this_machine.entries.values():
        row = line.agent.row
        if row:
            root = row.root if occupies_folder(row) else ""
        else:
            counts = counts_outside_agents and not line.agent.is_user and not line.agent.link.gone
            root = line.agent.root if counts and line.agent.is_local else ""
        if root == project:
            occupants.append(line.caption_in_folder)
    return ", ".join(sorted(occupants))
