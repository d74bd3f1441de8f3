"""Starts one planned task. Every step can be repeated, so an engine that was killed in between just begins again."""

from __future__ import annotations

import os
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base.errors import RefusedError, SotError, UnreadableError, describe_error
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import CreateRow, EventTopic
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.conditions.judge import ConditionJudge
from sot_tui.engine.conditions.prompt_intake import send_first_task
from sot_tui.engine.fleet_events import LogOnlyEvent
from sot_tui.engine.git.reviewers import ReviewerService
from sot_tui.engine.limits.auto_continue import AutoContinuer
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.rows import new_row, planned_environment
from sot_tui.engine.rows.row import FINAL_PHASES, TerminalPhase, TerminalRequestRefused
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.engine.terminals.starting import start_terminal
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.planned.task_file import FAILED, RUNNING
from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.work import git, worktrees

if TYPE_CHECKING:
    from sot_tui.engine.core import EngineCore
    from sot_tui.engine.rows.row import Row
    from sot_tui.fleet.planned.task_file import StoredTask


class TaskStart:
    def __init__(self, core: EngineCore, stored: StoredTask) -> None:
        self._core, self._store, self._context = core, core.get(TaskStore), CommandContext(core)
        self._stored, self._task, self._rows = stored, stored.task, core.get(TerminalServices).require_rows()
        self._was_begun = stored.owns_folder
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
        except (SotError, OSError) as error:
            await self._fail(f"could not start: {describe_error(error)}")
        else:
            terminal = self._rows.find_terminal(row)
            started = terminal.started_at if terminal and not self._was_begun else 0.0
            await self._save(self._stored._replace(stage=RUNNING, row=row, run_started=started))
            self._log("started as planned", good=True)

    async def _fail(self, note: str, lacks: str = "") -> None:
        failed = self._task._replace(note=note, held_since=self._core.home.clock.now())
        await self._save(self._stored._replace(task=failed, stage=FAILED, lacks=lacks))
        self._log(note, good=False)

    async def _start(self) -> str:
        core, task = self._core, self._task
        if not self._stored.owns_folder:
            if self._find_row() or (task.has_worktree and await core.pool.run(partial(os.path.lexists, task.folder))):
                raise RefusedError(f"{task.folder} is in use")
            await self._save(self._stored._replace(owns_folder=True))
        row = await self._start_agent()
        agent_id = make_terminal_agent_id(row)
        try:
            await core.get(AutoContinuer).enable(agent_id)
        except UnreadableError as error:
            self._log(f"it will not continue after a limit: {error.message}", good=False)
        if task.name:
            marks = UserPreferencesFile(core.home, core.environ)
            await core.pool.run(partial(marks.update_preferences, agent_id, {"name": task.name}))
        sent = await send_first_task(self._context, agent_id, task.text, task.prompt_id)
        if not sent.good:
            raise RefusedError(sent.reason)
        core.get(ConditionJudge).expect_turn(agent_id)
        return row

    def _find_row(self) -> Row | None:
        """Return the terminal in the task's folder. In the project's own folder, an ended one is replaced."""
        rows = (row for row in self._rows.list_rows() if row.root == self._task.folder and not row.beside)
        return next((row for row in rows if self._task.has_worktree or row.phase not in FINAL_PHASES), None)

    async def _start_agent(self) -> str:
        core, task = self._core, self._task
        if row := self._find_row():
            if not (row.task and task.text.startswith(row.task)):
                raise RefusedError(f"{task.folder} is in use")
            if row.phase in {*FINAL_PHASES, TerminalPhase.STOPPED}:
                await self._rows.restarts.restart_agent(row.id)
            return row.id
        request = CreateRow("", task.root, task.agent, task=task.text, account=task.account, arguments=task.arguments)
        if task.has_worktree:
            root, warnings = await core.pool.run(partial(self._find_or_create_worktree, request))
            request = replace(request, root=root)
            for warning in warnings:
                self._log(warning, good=False)
            try:
                await core.get(CheckStore).request_checks(task.folder, task.tries)
            except RefusedError as error:
                self._log(f"it will not be checked: {error.message}", good=False)
        if task.review:
            await core.get(ReviewerService).request(task.folder, after_check=True)
        request = replace(request, size=self._stored.size, title=task.list_title)
        result = await start_terminal(core, self._rows, request, self._environ)
        if not result.good:
            raise RefusedError(result.sentence)
        return result.row

    def _find_or_create_worktree(self, request: CreateRow) -> tuple[str, tuple[str, ...]]:
        """Return the folder to start in, and any warnings."""
        task, verdict = self._task, self._stored.verdict
        if task.folder in worktrees.list_created_worktrees(task.folder):  # it is listed only once it is complete
            inner = task.folder + task.root.removeprefix(task.project)
            return inner if os.path.isdir(inner) else task.folder, ()
        follows = verdict.repository and os.path.samefile(verdict.repository, git.find_common_git_folder(task.root))
        request = replace(request, worktree=task.short_name, base=verdict.base if follows else task.base)
        created = new_row.create_worktree(
            self._core.home, self._core.environ, request, verdict.stack_on * bool(follows)
        )
        if isinstance(created, TerminalRequestRefused):
            raise RefusedError(created.sentence)
        return created.path, created.errors

    async def _save(self, stored: StoredTask) -> None:
        async with self._store:
            await self._store.save(stored)
        self._stored = stored

    def _log(self, text: str, *, good: bool) -> None:
        self._core.apply_event(LogOnlyEvent(EventTopic.ROW, f"{self._task.listed_as}: {text}", good))
