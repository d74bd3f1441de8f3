"""The values of the "Start an agent" form, their validation, and user-facing messages for the engine's errors."""

import os
import shlex
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field as dataclass_field

from textual.content import Content

from sot_tui.agents import arguments, catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.permission_modes import SANDBOX, USUAL
from sot_tui.base.paths import split_worktree_path
from sot_tui.base.records import Record
from sot_tui.base.task_text import make_unique, make_worktree_name
from sot_tui.base.user_input import RemoteEnvironmentVariables, resolve_typed_path, split_shell_command as command_words
from sot_tui.engine.client import CreateRow, FolderSuggestions, StartRowResult, format_command_failure
from sot_tui.fleet.machine_keys import name_machine
from sot_tui.fleet.planned.agents import has_new_mode_argument
from sot_tui.fleet.planned.task_list import is_clearly_list, parse_list_path
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
lazy from sot_tui.fleet.values.fleet import Fleet

HERE = "here"
WORKTREE = "worktree"
FOLDER_IN_USE_CODES = frozenset({"duplicate_root", "label_in_use", "handle_in_use"})
"""Error codes which mean that the folder already has an agent."""

EXAMINED_CHARS = 20_000
"""How much of the task is read at each key, to tell whether it is a list."""
_TITLES = {catalog.SHELL.key: "Start a shell", "command": "Run a command"}

REMOTE_HOME = "~/"
"""The folder that the form proposes on another machine if no agent there is selected."""


def to_absolute_path(text: str, environ: Mapping[str, str] = os.environ) -> str:
    """Make a path that the user typed absolute.

    A relative path starts in the dashboard's working directory or, if it is for another machine, in that machine's home
    folder. This cannot be left to the daemon, which has a different working directory.
    """
    try:
        base = environ.get("HOME", "") if isinstance(environ, RemoteEnvironmentVariables) else os.getcwd()
    except OSError:  # the working directory was deleted
        base = ""
    resolved = resolve_typed_path(text, environ, base)
    return os.path.normpath(resolved) if text.strip() in {".", ".."} else resolved.replace("/./", "/")


def _split_unfinished(command: str) -> tuple[str, ...]:
    """Split a command that is still being typed, and so may have an open quote."""
    try:
        return tuple(shlex.split(command))
    except ValueError:
        return tuple(command.split())


class FormError(Record):
    """An error message for the form, and the field that caused it."""

    field: str
    message: str


@dataclass(slots=True)
class StartAgentForm:
    """The values entered in the "Start an agent" form."""

    folder: str = ""
    agent: str = catalog.DEFAULT.key
    name: str = ""
    account: str = ""
    command: str = ""
    task: str = ""
    where: str = ""
    """Empty until the user chooses. Until then, the form proposes a worktree if the folder is in use."""
    branch: str = ""
    base: str = ""
    prefilled: str = ""
    chose_agent: bool = False
    """Until the user chooses, the form proposes the agent that was last used in the project."""
    typed_arguments: dict[str, str] = dataclass_field(default_factory=dict)
    """Arguments typed by the user, per agent. Without an entry, the project's remembered arguments are proposed."""
    machine: str = ""
    """The name of the machine to start on; empty for this one."""
    prefilled_by_machine: dict[str, str] = dataclass_field(default_factory=dict)
    """The folders that were proposed on the machines that were chosen before."""
    modes: dict[str, str] = dataclass_field(default_factory=dict)
    """The chosen permission mode, per agent; "" is the user's usual one. Without an entry, the form proposes one."""
    when: str = ""
    tries: str = ""
    review: bool = False
    shown_location: str = dataclass_field(default=HERE, compare=False)
    """The choice of folder or worktree that the form shows, whether the user made it or the form proposed it."""
    prefers_folder: bool = False
    """Whether the user chose "this folder" for an earlier folder. That holds for any other that is not in use."""
    keeps_worktree: bool = False
    """Whether a proposed worktree stays selected, although the folder that it was proposed for has been changed."""
    is_folder_from_draft: bool = dataclass_field(default=False, compare=False)
    """Whether the form was reopened with its earlier folder, in place of the one that it would have proposed."""
    draft_text: str = dataclass_field(default="", compare=False)
    """These values as this window last gave them to the store of drafts."""

    @property
    def is_chosen_program_an_agent(self) -> bool:
        """Whether the chosen program is an agent rather than a shell or a command."""
        return self.agent not in {catalog.SHELL.key, "command"}

    @property
    def runs_agent(self) -> bool:
        """Whether an agent is started, which a command such as `claude --model opus` does too."""
        if self.agent != "command":
            return self.is_chosen_program_an_agent
        words = _split_unfinished(self.command)
        return bool(words and arguments.find_interactive_agent_in_command(words, catalog.BUILT_IN))

    @property
    def is_draft(self) -> bool:
        texts = (self.task, self.name, self.command, self.branch, self.base, self.account, self.when, self.tries)
        return self.folder != self.prefilled or any(texts) or any(self.typed_arguments.values())

    @property
    def is_list(self) -> bool:
        return is_clearly_list(self.task[:EXAMINED_CHARS]) or bool(parse_list_path(self.task[:1000]))

    @property
    def waits(self) -> bool:
        """Whether the task is planned for later. While it is being typed, any beginning of "now" counts as now."""
        return not "now".startswith(self.when.strip().lower()) or self.is_list

    @property
    def is_planned(self) -> bool:
        """Whether a plan follows the form."""
        is_followed_up = self.tries.strip() not in {"", "0"} or self.review
        is_sandboxed = self.modes.get(self.agent) == SANDBOX
        return self.is_chosen_program_an_agent and (self.waits or is_followed_up or is_sandboxed)

    @property
    def agrees_to_share(self) -> bool:
        """Whether the folder may be one in which another agent works.

        A shell or a server is meant to run beside it. An agent needs the user's choice, and a planned task needs a
        folder of its own all the same.
        """
        if not self.runs_agent:
            return self.shown_location == HERE
        return self.where == HERE and not self.is_planned

    def proposes_sandbox(self, folders: FolderSuggestions) -> bool:
        """Return whether a plan takes the sandbox over from the project's last one, unless a mode is chosen."""
        if not (folders.prefers_sandbox and get_adapter(self.agent).load_sandbox()):
            return False
        remembered = dict(folders.arguments).get(self.agent, ())
        table = catalog.get_agent_definition(self.agent)
        return not has_new_mode_argument(table, self.list_extra_arguments(folders), remembered)

    def choose_mode_of_plan(self, folders: FolderSuggestions) -> str:
        return self.modes.get(self.agent, SANDBOX if self.proposes_sandbox(folders) else "")

    def choose_mode(self, folders: FolderSuggestions) -> str:
        """Return the permission mode that the form shows; "" is the user's usual one."""
        return self.choose_mode_of_plan(folders) if self.is_planned else self.modes.get(self.agent, "")

    def request_mode_of_plan(self, folders: FolderSuggestions) -> str:
        """Return the mode to ask a plan for. It would take an empty one as leave to use the last plan's."""
        declines_sandbox = self.proposes_sandbox(folders) and self.modes.get(self.agent) == ""
        return USUAL if declines_sandbox else self.choose_mode(folders)

    def preselect_last_used_agent(self, folders: FolderSuggestions) -> None:
        """Preselect the project's last used agent, if it is still installed and the user has not chosen one."""
        if not self.chose_agent and folders.last_agent in dict(folders.agents):
            self.agent = folders.last_agent

    def get_extra_arguments_text(self, folders: FolderSuggestions) -> str:
        """Return the extra arguments for the chosen agent: the typed ones, or else those remembered for the project."""
        return self.typed_arguments.get(self.agent, shlex.join(dict(folders.arguments).get(self.agent, ())))

    def list_extra_arguments(self, folders: FolderSuggestions) -> tuple[str, ...]:
        return _split_unfinished(self.get_extra_arguments_text(folders))

    def prefill_folder(self, folder: str) -> None:
        """Prefill the folder, defaulting to the working directory. A form that the user has edited keeps its folder."""
        if not self.is_draft or not self.folder:
            self.folder = self.prefilled = self._choose_default_folder(folder)
            self.prefers_folder = self.keeps_worktree = False
            if self.where == HERE:  # it must not share another folder unasked
                self.where = ""
        self.is_folder_from_draft = self.folder.rstrip("/") != self._choose_default_folder(folder).rstrip("/")

    def change_folder(self, folder: str) -> None:
        """Change the folder that the agent will start in.

        A proposed worktree stays only if the user has typed its branch or its base.
        """
        self.keeps_worktree = self.shown_location == WORKTREE and bool(self.branch or self.base)
        if folder.rstrip("/") != self.folder.rstrip("/"):
            self._withdraw_consent_to_share()
        self.folder = folder
        self.is_folder_from_draft = False

    def _withdraw_consent_to_share(self) -> None:
        if self.where == HERE:
            self.where = ""
            self.prefers_folder = True

    def choose_folder_or_worktree(
        self, *, is_in_git: bool | None, is_in_use: bool, was_last_choice: bool = False, can_share: bool = False
    ) -> str:
        """Return where the agent will work: `HERE` (in the folder itself) or `WORKTREE`.

        An explicit choice by the user wins. Otherwise the result is `WORKTREE` if another agent uses the folder, the
        project's last agent got one, the task waits, or `keeps_worktree` is set, but never for a folder outside git.
        With `prefers_folder`, only the first reason counts. `is_in_git` is None if that is not known yet.

        A shell or a command stays in a folder that is in use, provided that it `can_share` that.
        """
        must_leave = is_in_use and (self.runs_agent or not can_share)
        suits_agent = (was_last_choice or self.waits) and self.is_chosen_program_an_agent
        is_proposed = (self.keeps_worktree or suits_agent) and not self.prefers_folder
        wants_worktree = is_in_git is not False and (must_leave or is_proposed)
        self.shown_location = self.where or (WORKTREE if wants_worktree else HERE)
        return self.shown_location

    def get_main_repo_for_new_worktree(self, project: str) -> str:
        """Return the main repository of `project`, if `project` is a worktree and the agent is to get a new one.

        Otherwise return "".
        """
        return split_worktree_path(project)[1] if self.shown_location == WORKTREE else ""

    def format_title(self, project: str) -> Content:
        """Return the form's title, such as "Start an agent in shop". An empty `project` means the typed folder."""
        name = os.path.basename(
            (self.get_main_repo_for_new_worktree(project) or project or self.folder.strip()).rstrip("/")
        )
        place = f"{name}@{self.machine}" if name and self.machine else name
        action = _TITLES.get(self.agent, "Start an agent")
        title = Content.styled(f"{action} in " if place else action, "b")
        source = Content.styled(" (from your draft)" if self.is_folder_from_draft else "", "$warning")
        return title + show.make_sanitized_content(place, "b $primary") + source

    def _choose_default_folder(self, folder: str) -> str:
        with suppress(OSError):  # the working directory was deleted
            folder = folder or (REMOTE_HOME if self.machine else os.getcwd())
        return folder if folder.isprintable() else ""

    def select_machine(self, machine: str, folder: str = "") -> None:
        """Choose the machine on which to start the agent.

        The folder changes to the default for that machine, unless the user has typed one.
        """
        if machine != self.machine:
            self.prefilled_by_machine[self.machine] = self.prefilled
            self.machine = machine
            self._withdraw_consent_to_share()
            proposed = self._choose_default_folder(folder or self.prefilled_by_machine.get(machine, ""))
            self.folder = proposed if self.folder in {"", self.prefilled} else self.folder
            self.prefilled = proposed
            self.is_folder_from_draft = False

    def suggest_branch_name(self, fleet: Fleet, taken: Collection[str]) -> str:
        """Suggest a short branch name from the agent's name or task, or else from its kind, as in `codex-2`.

        A name that is `taken` gets a number, as in `fix-the-tests-2`.
        """
        stem = make_worktree_name(self.name or self.task)
        if stem:
            return make_unique(stem, taken)
        kind = "shell" if self.agent == catalog.SHELL.key else make_worktree_name(self.agent) or "agent"
        return make_unique(kind, {kind, *taken, *(row.root.rpartition("-wt-")[2] for row in fleet.rows.values())})

    def build_request(
        self, folders: FolderSuggestions, environ: Mapping[str, str] = os.environ
    ) -> CreateRow | FormError:
        """Validate the form and return the command that starts the agent, or the first error."""
        command: tuple[str, ...] = ()
        if not self.folder.strip():
            return FormError("folder", "Choose a folder first")
        if self.agent == "command":
            try:
                command = tuple(command_words(self.command, environ))
            except ValueError as error:
                return FormError("command", f"Check the command: {error}")
            if not command:
                return FormError("command", "Type the command to run")
            if self.task.strip() and not arguments.find_interactive_agent_in_command(command, catalog.BUILT_IN):
                return FormError("task", "This command is not a known agent, so it cannot take a task. Leave it empty")
        try:
            extra = (
                tuple(command_words(self.get_extra_arguments_text(folders), environ))
                if self.is_chosen_program_an_agent
                else ()
            )
        except ValueError as error:
            return FormError("arguments", f"Check the arguments: {error}")
        if self.agent == "none" and self.task.strip():
            return FormError("task", "A shell cannot take a task. Leave it empty, or choose an agent")
        return CreateRow(
            "",
            to_absolute_path(self.folder, environ).rstrip("/") or "/",
            "none" if self.agent == "command" else self.agent,
            task=self.task.strip(),
            account=self.account.strip() if catalog.get_agent_definition(self.agent).accounts else "",
            command=command,
            arguments=extra,
            mode=self.modes.get(self.agent, ""),
        )


def explain_start_failure(
    result: StartRowResult, request: CreateRow, occupant: str, folders: FolderSuggestions, machine: str = ""
) -> FormError:
    """Turn the engine's error into a form error. Unknown error codes keep the engine's message."""
    program = "command" if request.command else "agent"
    missing = result.missing_program
    there = f" on {machine}" if machine else ""
    not_found = f"{missing} was not found on your PATH{there}. Install it, or choose another {program}"
    # Each error code maps to the field that gets the focus ("" for none) and its message.
    field, message = {
        "no_such_path": ("folder", f"There is no folder {request.root}{there}"),
        "not_a_directory": ("folder", f"{request.root} is not a folder"),
        "state_root_inside_project": ("folder", "This folder contains sot-tui's own files. Choose a project folder"),
        "registry_unread": ("", name_machine("The address book cannot be read. Run sot-tui doctor", machine)),
        "no_worktree": (
            "base" if request.base and result.is_base_missing else "branch",
            f"Could not create the worktree: {result.message}",
        ),
        "unknown_account": ("account", f"There is no account named {request.account}{there}"),
        "bad_arguments": ("command" if request.command else "arguments", f"Check the arguments: {result.message}"),
        "bad_agent": ("agent", f"There is no agent named {request.agent}{there}"),
        "unsupported_agent_on_this_host": (program, not_found if missing else result.message),
    }.get(
        result.code,
        (
            "folder" if result.code in FOLDER_IN_USE_CODES else "",
            format_command_failure("started", result.message, result.code),
        ),
    )
    if result.is_name_taken:
        return FormError("branch", f"That name is taken, so choose another Branch: {result.message}")
    if result.worktree:
        return FormError(
            field,
            f"{message}. The worktree was created; {key_label_for('start', KeyContext.NEW_AGENT)} tries again there",
        )
    if result.code in FOLDER_IN_USE_CODES and occupant:
        return _explain_folder_in_use(occupant, folders)
    return FormError(field, message)


def _explain_folder_in_use(occupant: str, folders: FolderSuggestions) -> FormError:
    field, other = ("where", "a new worktree") if folders.in_git else ("folder", "another folder")
    advice = f"In use by {occupant}. Start in {other}"
    if folders.can_share and folders.in_git:
        return FormError(field, f'{advice}, or choose "this folder" to share it')
    if folders.can_share:
        return FormError(field, f"{advice}, or press {key_label_for('start', KeyContext.NEW_AGENT)} again to share it")
    review, hand_over, end = map(key_label_for, ("review", "account", "end"))
    return FormError(field, f"{advice}, or in the list: {review} review, {hand_over} hand over, {end} end")
