"""Carries out a submitted "Start an agent" form. This goes on if the form is closed meanwhile."""

import os
from collections.abc import Callable, Collection

from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.engine.client import REPLY_LOST, CreateRow, ListFolders, PlanTasks, StartRowResult
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.planned.conditions import parse_condition
from sot_tui.fleet.planned.task_list import ListedTask, begins_with_command, quote_command
from sot_tui.fleet.planned.values import PROMPT_CHARS, parse_tries
from sot_tui.screens.dialogs.confirm import ChoiceDialog
from sot_tui.screens.dialogs.project import ask_if_due
from sot_tui.screens.planned.from_form import plan_from_form
from sot_tui.screens.planned.plan_dialog import Unplanned
from sot_tui.screens.start_form.draft import reset_form
from sot_tui.screens.start_form.form import FOLDER_IN_USE_CODES, HERE, FormError, StartAgentForm, explain_start_failure
from sot_tui.screens.text_box.recall import remember_prompt
lazy from sot_tui.screens.base_screen import Dialog
lazy from sot_tui.screens.start_form.suggestions import StartFormSuggestions
lazy from sot_tui.screens.window_state import MachineState

_MAX_TRIES = 20


class AgentStarter:
    """Starts the form's agent, or plans its task, on the machine that was chosen when it was submitted."""

    def __init__(self, dialog: Dialog[str], form: StartAgentForm, suggestions: StartFormSuggestions) -> None:
        self._dialog = dialog
        self._machine = dialog.machine_state
        self._form = form
        self._suggestions = suggestions

    async def start_or_plan(self, request: CreateRow) -> str | FormError | None:
        """Return the result with which the form closes, an error to show in it, or None if the user went back to it."""
        planned = await self._plan(request) if self._form.is_chosen_program_an_agent else Unplanned.ONE_TASK
        if isinstance(planned, str):
            reset_form(self._machine.dashboard, self._form.agent)
            await remember_prompt(request.task)
        if planned is not Unplanned.ONE_TASK:
            return planned if isinstance(planned, str | FormError) else None
        if len(request.task) > PROMPT_CHARS:
            return FormError("task", f"A task has at most {PROMPT_CHARS:,} characters")
        task = await self._confirm_command(request.task)
        if task is None:
            return None
        request = request.replace(task=task)
        if (
            request.worktree
            and await ask_if_due(self._dialog, self._machine, request.root, for_new_worktree=True) is False
        ):
            return None
        result = await self._request_start(request)
        if result.succeeded:
            await remember_prompt(request.task)
            return self._announce_start(result, result.worktree or request.root)
        error = await self._prepare_retry(request, result)
        if result.code == REPLY_LOST:  # trying again could start a second agent
            self._machine.show_error(error.message)
            return ""
        return error

    async def _plan(self, start: CreateRow) -> str | Unplanned | FormError:
        """Plan the task unless it is an ordinary start, and return the id to select."""
        form = self._form
        # `field` names the field that the next step reads, so that an error puts the cursor there.
        field = "when"
        try:
            when = parse_condition(form.when, self._machine.dashboard.now())
            field = "tries"
            request = PlanTasks(
                root=start.root,
                tasks=(ListedTask(start.task),),
                when=when,
                id=os.urandom(12).hex(),
                agent=start.agent,
                account=start.account,
                arguments=start.arguments,
                mode=form.request_mode_of_plan(self._suggestions.folders),
                tries=parse_tries(form.tries),
                review=form.review,
                base=start.base,
                in_place=not start.worktree,
                worktree=start.worktree if form.branch.strip() else "",
                name=form.name.strip(),
                size=start.size,
            )
            field = ""
            return await plan_from_form(self._dialog, request)
        except (UsageError, RefusedError) as error:
            return FormError(field, f"Not planned: {error.message}")

    async def _confirm_command(self, task: str) -> str | None:
        """Return the task as it is to be sent, or None to go back.

        Asks only about a command with more text after it, since a command alone can mean nothing else.
        """
        if not begins_with_command(task) or len(task.split()) < 2:
            return task
        lines = (("Text", "The model reads all of it as its task"), ("Command", "The agent runs its own command"))
        question = f"Send {task.split(maxsplit=1)[0]} as text, or as a command?"
        dialog = ChoiceDialog(self._machine, question, lines, "Text", "Command", focus_confirm=True)
        choice: int = await self._dialog.push_screen_and_await_result(dialog)
        if not choice:
            return None
        return quote_command(task) if choice == 1 else task

    async def _request_start(self, request: CreateRow) -> StartRowResult:
        """Ask the engine to start the agent. A branch name that the user typed is never replaced by another."""
        if self._form.branch.strip():
            return await self._machine.client.run_command(request)
        return await start_with_free_worktree_name(self._machine, request, self._suggestions.suggest_branch_name)

    async def _prepare_retry(self, request: CreateRow, result: StartRowResult) -> FormError:
        """Update the form after a failed start, and return the error to show."""
        form = self._form
        suggestions = self._suggestions
        machine = self._machine
        if result.code in FOLDER_IN_USE_CODES:
            typed = form.folder
            suggestions.folders = await machine.client.run_command(ListFolders(request.root))
            suggestions.listed_path = typed
        occupant = suggestions.find_agent_working_in_folder()
        # Outside git, "this folder" is selected already, so the user agrees to share it by starting again.
        if result.code in FOLDER_IN_USE_CODES and occupant and not suggestions.folders.in_git:
            form.where = HERE
        if result.worktree:  # a retry reuses this worktree instead of creating another
            form.folder = result.worktree
            form.where = ""
            form.branch = ""
            form.keeps_worktree = False
        return explain_start_failure(result, request, occupant, suggestions.folders, machine.name)

    def _announce_start(self, result: StartRowResult, folder: str) -> str:
        """Name the new agent, say that it has started, and return its id."""
        machine = self._machine
        key = make_terminal_agent_id(result.row)
        reset_form(machine.dashboard, self._form.agent)
        name = self._form.name.strip()
        if name:
            machine.update_agent_marks(key, name=name)
        line = machine.find_agent_list_entry(key)
        started = f"Started {line.caption_in_folder if line else 'an agent'}"
        if result.warnings:
            base = f" from {result.base}" if result.base else ""
            machine.show_error("; ".join((started + base, *result.warnings)))
        else:
            base = f", from {result.base}" if result.base else ""
            machine.show_success(f"{started} in {folder}{base}")
        return key


async def start_with_free_worktree_name(
    machine_state: MachineState, request: CreateRow, suggest: Callable[[Collection[str]], str]
) -> StartRowResult:
    """Start an agent. While its worktree's name is taken, try again with `suggest(refused names)`.

    A screen cannot know every name: the branches may not have loaded yet, and a folder can outlive its branch.
    """
    refused = set()
    while True:
        result = await machine_state.client.run_command(request)
        refused.add(request.worktree)
        if not result.is_name_taken or len(refused) >= _MAX_TRIES:
            return result
        request = request.replace(worktree=suggest(refused))
