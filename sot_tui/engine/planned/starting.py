"""Starts one planned task. Every step can be repeated, so an engine that was killed in between just begins again."""

import os
from collections.abc import Mapping
from contextlib import suppress
from functools import partial

from sot_tui.agents.talk import row_briefing
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError, SotError, UnreadableError, describe_error
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import CreateRow, EventTopic
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.fleet_events import LogOnlyEvent
from sot_tui.engine.limits.auto_continue import AutoContinuer
from sot_tui.engine.outcomes.keeper import label_planned_task
from sot_tui.engine.planned.missing_programs import MissingProgram, MissingPrograms
from sot_tui.engine.planned.places import Places
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.planned.trials import script
from sot_tui.engine.prompts.prompt_intake import send_first_task
from sot_tui.engine.reviews.reviewers import ReviewerService
from sot_tui.engine.terminals import new_row
from sot_tui.engine.terminals.environment import planned_environment
from sot_tui.engine.terminals.row import FINAL_PHASES, Row, TerminalPhase, TerminalRequestRefused
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.engine.terminals.starting import start_terminal
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.planned.task_file import FAILED, RUNNING, WAITING, StoredTask
from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.git import repos, worktrees
from sot_tui.git.branches import refs
from sot_tui.git.checks.inputs import read_approved_check
from sot_tui.git.checks.stray_files import remember_main_checkout
from sot_tui.git.outcomes import recording
from sot_tui.git.runner import GitReader
from sot_tui.hooks import task_briefing
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.planned.values import PlannedTask


class _ProgramNotFound(RefusedError):
    def __init__(self, message: str, program: str) -> None:
        super().__init__(message)
        self.program = program


async def build_first_prompt(core: EngineCore, task: PlannedTask, row: str, environ: Mapping[str, str]) -> str:
    """Return the first prompt of a task whose agent has been started in the terminal `row`."""
    if await core.pool.run(row_briefing.was_briefed, paths.row_folder(core.environ, row)):
        return task.text
    has_siblings = core.get(TaskStore).has_siblings(task)
    build = partial(task_briefing.build_first_prompt, core.home, task, environ, has_siblings=has_siblings)
    return await core.pool.run(build)


class TaskStart:
    """One attempt to start a planned task.

    `run` restores the planner's environment, claims the folder, creates the worktree, starts the agent and queues the
    task as its first prompt. The task ends up `RUNNING`, `FAILED` with a note, or `WAITING` for its program.
    """

    def __init__(self, core: EngineCore, stored: StoredTask) -> None:
        self._core = core
        self._store = core.get(TaskStore)
        self._context = CommandContext(core)
        self._stored = stored
        self._task = stored.task
        self._rows = core.get(TerminalServices).require_rows()
        self._was_begun = stored.owns_folder
        """Whether an earlier attempt at this start has already claimed the folder."""
        self._environ: dict[str, str] = {}

    async def run(self) -> None:
        """Start the task, or leave it in the list with the reason. Raises SotError if that cannot be saved."""
        core = self._core
        try:
            restore = partial(planned_environment.restore_environment, core.home, core.environ, self._stored)
            self._environ, lacks = await core.pool.run(restore)
            if lacks not in {"", self._stored.lacks}:
                await self._fail(f"held: {lacks}", lacks)
                return
            row = await self._start()
        except _ProgramNotFound as error:
            await self._wait_for_program(error)
        except (SotError, OSError) as error:
            await self._fail(f"could not start: {describe_error(error)}")
        else:
            terminal = self._rows.find_terminal(row)
            started_at = terminal.started_at if terminal and not self._was_begun else None
            await self._save(self._stored.replace(stage=RUNNING, row=row, run_started_at=started_at or None))
            self._log("started as planned", succeeded=True)

    async def _wait_for_program(self, error: _ProgramNotFound) -> None:
        since = self._core.home.clock.monotonic()
        self._core.get(MissingPrograms).add(MissingProgram(self._task.agent, error.program, self._environ, since))
        await self._save(self._stored.replace(task=self._task.replace(note=""), stage=WAITING))
        self._log(f"waits to start: {error.message}", succeeded=False)

    async def _fail(self, note: str, lacks: str = "") -> None:
        failed = self._task.replace(note=note, held_since=self._core.home.clock.now())
        await self._save(self._stored.replace(task=failed, stage=FAILED, lacks=lacks))
        self._log(note, succeeded=False)

    async def _start(self) -> str:
        """Start the agent, queue its task, and return the terminal's id."""
        core = self._core
        task = self._task
        # The claim is saved before anything is created, so that a later attempt knows that what it finds is its own.
        if not self._stored.owns_folder:
            if self._find_row() or (task.has_worktree and await core.pool.run(partial(os.path.lexists, task.folder))):
                raise RefusedError(f"{task.folder} is in use")
            await self._save(self._stored.replace(owns_folder=True))
        row = await self._start_agent()
        agent_id = make_terminal_agent_id(row)
        try:
            await core.get(AutoContinuer).enable(agent_id)
        except UnreadableError as error:
            self._log(f"it will not continue after a limit: {error.message}", succeeded=False)
        if task.name:
            marks = UserPreferencesFile(core.home, core.environ)
            await core.pool.run(partial(marks.update_preferences, agent_id, {"name": task.name}))
        prompt = await build_first_prompt(core, task, row, self._environ)
        sent = await send_first_task(self._context, agent_id, prompt, task.prompt_id)
        if not sent.succeeded:
            raise RefusedError(sent.reason)
        core.get(Places).expect_turn(agent_id)
        return row

    def _find_row(self) -> Row | None:
        """Return the terminal in the task's folder. In the project's own folder, an ended one is replaced."""
        rows = (row for row in self._rows.list_rows() if row.root == self._task.folder and not row.beside)
        return next((row for row in rows if self._task.has_worktree or row.phase not in FINAL_PHASES), None)

    async def _start_agent(self) -> str:
        """Return the id of the task's terminal, which is created with its worktree unless an earlier attempt did so."""
        core = self._core
        task = self._task
        if row := self._find_row():
            if not (row.task and task.text.startswith(row.task)):
                raise RefusedError(f"{task.folder} is in use")
            if row.phase in {*FINAL_PHASES, TerminalPhase.STOPPED}:
                await self._rows.restarts.restart_agent(row.id)
            return row.id
        request = CreateRow("", task.root, task.agent, task=task.text, account=task.account, arguments=task.arguments)
        if task.has_worktree:
            root, warnings = await core.pool.run(partial(self._find_or_create_worktree, request))
            request = request.replace(root=root)
            await core.pool.run(remember_main_checkout, task.folder)
            await self._record_start()
            for warning in warnings:
                self._log(warning, succeeded=False)
            await self._arrange_check()
        if task.wants_review:
            await core.get(ReviewerService).request(task.folder, after_check=True)
        request = request.replace(size=self._stored.size, title=task.list_title)
        result = await start_terminal(core, self._rows, request, self._environ)
        if result.code == "unsupported_agent_on_this_host" and result.cause:
            raise _ProgramNotFound(result.message, result.cause)
        if not result.succeeded:
            raise RefusedError(result.message)
        return result.row

    async def _record_start(self) -> None:
        if not self._stored.trial:
            with suppress(SotError, OSError):  # its first turn's end records it too, and reports a failure
                await self._core.pool.run(recording.record_start, self._task.folder, label_planned_task(self._stored))

    async def _arrange_check(self) -> None:
        core = self._core
        task = self._task
        if self._stored.trial:
            check = await core.pool.run(read_approved_check, task.project)
            await core.pool.run(script.write_script, task.folder, task.start_folder, check)
            return
        try:
            await core.get(CheckStore).request_checks(task.folder, task.max_tries)
        except RefusedError as error:
            self._log(f"it will not be checked: {error.message}", succeeded=False)

    def _find_or_create_worktree(self, request: CreateRow) -> tuple[str, tuple[str, ...]]:
        """Return the folder to start in, and any warnings."""
        task = self._task
        verdict = self._stored.verdict
        if task.folder in worktrees.list_created_worktrees(task.folder):  # it is listed only once it is complete
            return task.start_folder if os.path.isdir(task.start_folder) else task.folder, ()
        # A follower builds on its predecessor's work only if both are in one repository.
        is_same_repository = verdict.repository and os.path.samefile(
            verdict.repository, repos.find_common_git_folder(task.root)
        )
        base = verdict.base if is_same_repository else task.base
        with suppress(SotError):  # creating the worktree reports it
            base = refs.find_present_name(GitReader(task.root), base)
        request = request.replace(worktree=task.short_name, base=base)
        stack_on = verdict.stack_on if is_same_repository else ""
        created = new_row.create_worktree(self._core.home, self._core.environ, request, stack_on)
        if isinstance(created, TerminalRequestRefused):
            raise RefusedError(created.message)
        return created.path, created.errors

    async def _save(self, stored: StoredTask) -> None:
        async with self._store:
            await self._store.save(stored)
        self._stored = stored

    def _log(self, text: str, *, succeeded: bool) -> None:
        self._core.apply_event(LogOnlyEvent(EventTopic.ROW, f"{self._task.listed_as}: {text}", succeeded))
