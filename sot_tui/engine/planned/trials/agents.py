"""Tries whether an agent can run a project's check.

A trial is a planned task, so it starts exactly as one, and the next engine ends it if this one is killed. Once it has a
result, its terminal and its worktree are removed. A success is stored, and a failure is kept in memory for the plan.
No trial is offered once a real task has run in the same way.
"""

import asyncio
import os
from collections.abc import Iterator

from sot_tui.agents.permission_modes import USUAL
from sot_tui.base.errors import SotError, describe_error
from sot_tui.engine.checks.base_trial import BaseTrials
from sot_tui.engine.client import EventTopic, PlanTasks, RemovePrompt, StopAgentTerminal
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.planned import leftovers, planning
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.planned.trials import failures, script
from sot_tui.engine.terminals.agent_processes import is_start_held_up
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.lifecycle.first_starts import awaits_first_prompt
from sot_tui.fleet.lifecycle.phases import Cause, Phase, Step
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.planned.agents import TaskAgent, name_agent, runs_like
from sot_tui.fleet.planned.conditions import NOW
from sot_tui.fleet.planned.task_file import FAILED, StoredTask
from sot_tui.fleet.planned.task_list import ListedTask
from sot_tui.fleet.planned.warnings import trials as warnings
from sot_tui.fleet.roster import get_roster
from sot_tui.git import removal
from sot_tui.git.checks.inputs import read_approved_check
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.git.checks.totals import has_no_tests
from sot_tui.spawn import start_defaults
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.planned.agent_choice import AgentChoice
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning
lazy from sot_tui.git.checks.values import BaseResult

POLL_SECS = 0.5
SETTLE_SECS = 5.0
"""How long an agent must stay stopped. Our hook or its server's helper may still answer for the user."""
FIRST_TURN_SECS = 60.0
"""How long an agent that has taken its prompt may sleep before its turn begins, as it does to connect its tools."""


def _identify(agent: TaskAgent) -> str:
    return f"{agent.key} {agent.mode or USUAL}"


def _has_changed_nothing(check: WorkCheck | None) -> bool:
    return check is not None and check.state is CheckState.NO_CHANGES


class AgentTrials:
    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._clock = core.home.clock
        self._store = core.get(TaskStore)
        self._failures: dict[tuple[str, str | None], PlanWarning] = {}
        """By project and `StoredTask.trial`."""
        self._subjects: dict[str, object] = {}
        """By project, the `BaseReport.subject` of its latest plan."""

    def retire_old_failures(self, project: str, subject: object) -> None:
        """Stop quoting a project's failures once its base or its commands have changed."""
        previous = self._subjects.get(project, subject)
        self._subjects[project] = subject
        if subject == previous:
            return
        for (failed_project, trial), failure in self._failures.items():
            if failed_project == project:
                self._failures[project, trial] = warnings.offer_trial_again(failure.agent)

    def list_running(self, project: str) -> list[str]:
        return [one.trial for one in self._store.tasks.values() if one.trial and one.task.project == project]

    def list_warnings(self, project: str, choice: AgentChoice) -> Iterator[PlanWarning]:
        for agent in choice.agents.values():
            trial = _identify(agent)
            if trial in self.list_running(project):
                yield warnings.report_running_trial(agent.key)
            elif trial in choice.passed_trials:
                continue
            elif failure := self._failures.get((project, trial)):
                yield failure
            elif not self._has_done_task(project, agent):
                yield warnings.offer_trial(agent.key)

    def _has_done_task(self, project: str, agent: TaskAgent) -> bool:
        """Return whether a planned task has already come to a result with this agent and mode."""
        checks = self._core.fleet.checks
        return any(
            stored.task.project == project and runs_like(stored.task, agent)
            for stored in self._store.contents.finished
            if stored.commit or _has_changed_nothing(checks.get(make_terminal_agent_id(stored.row)))
        )

    def draft_task(self, request: PlanTasks, choice: AgentChoice) -> StoredTask | None:
        """Return the task that tries `request.try_agent`, unless one runs already. It runs git."""
        agent = choice.agents[request.try_agent]
        title = f"Trial of {name_agent(agent.key)}"
        time_limit = int(2 * self._core.settings.config.get_seconds("check_secs"))  # for the set-up and the check
        single = request.replace(source=None, tasks=(ListedTask(title),), when=NOW, time_limit=time_limit)
        single = single.replace(tries=0, review=False, in_place=False, worktree="", name="", attach_files=False)
        (task,) = planning.draft_plan(self._core, choice.environments[agent.key], single, self._store.contents).tasks
        if _identify(agent) in self.list_running(task.project):
            return None
        allowed = script.COMMAND if choice.allows_check else None
        task = task.replace(text=script.PROMPT, list_title=title, allowed_check=allowed)
        return StoredTask(task, size=request.size, trial=_identify(agent)).give_to(agent)

    async def see_through(self, stored: StoredTask) -> None:
        """Wait for the result of a trial that has started or could not, record it, and leave nothing behind."""
        core = self._core
        task = stored.task
        try:
            failure = await self._wait_for_failure(stored)
            if stored.trial and not failure:
                await core.pool.run(
                    start_defaults.save_passed_trial, core.home, core.environ, task.project, stored.trial
                )
        except Exception as error:  # noqa: BLE001  (or the plan would wait for this trial for ever)
            failure = warnings.warn_of_unknown_result(task, describe_error(error))
        if failure:
            self._failures[task.project, stored.trial] = failure
        try:
            await self._remove(stored)
        except (SotError, OSError) as error:
            core.log_event(
                EventTopic.NOTICE, f"{task.folder} was not removed: {describe_error(error)}", succeeded=False
            )
        async with self._store:
            await self._store.save(removed={task.id} & self._store.tasks.keys())
        message = failure.problem if failure else f"{name_agent(task.agent)} has passed its trial"
        core.log_event(EventTopic.NOTICE, f"{os.path.basename(task.project)}: {message}", succeeded=not failure)

    async def _wait_for_failure(self, stored: StoredTask) -> PlanWarning | None:
        """Return None once the check has passed."""
        task = stored.task
        if stored.stage == FAILED:
            return warnings.warn_of_failed_start(task)
        steady_time = asyncio.get_running_loop().time  # it leaves out the time for which this engine could not look
        active_at = steady_time()
        looked_at = active_at
        while agent := self._find_agent(stored):
            run = await self._core.pool.run(script.read_run, task.start_folder)
            status = decide_agent_phase(self._core.fleet, agent, self._clock.now())
            now = steady_time()
            # A task would wait for the end of a limit or be restarted, but the user waits for this result.
            if status.phase is Phase.WORKING and status.step is Step.NONE and status.cause is not Cause.CONTINUES:
                active_at = now
            # Between taking its prompt and showing a turn, an agent on a busy machine looks as if it had stopped.
            may_still_begin = status.phase is Phase.WORKING and status.cause in {Cause.STARTING, Cause.NO_STATUS}
            if may_still_begin and await is_start_held_up(self._core, stored.row):
                active_at = min(now, active_at + now - looked_at)
            looked_at = now
            has_stopped = now > active_at + (FIRST_TURN_SECS if may_still_begin else SETTLE_SECS)
            if run is None and has_stopped:
                status = status.replace(detail=status.detail or agent.status(self._clock.now()).summary)
                answer = agent.evidence.session.answer
                return failures.describe_stop(task, status, answer, has_prompt=not awaits_first_prompt(agent))
            if run and run.exit_code == 0:
                return None
            if run and run.exit_code and has_no_tests(run.output, run.exit_code):  # the agent could run the check
                return None
            if run and (run.exit_code or has_stopped):
                check = await self._core.pool.run(read_approved_check, task.project)
                base = self._get_base_result(task)
                return failures.describe_failed_check(task, check, run, base_fails=bool(base and not base.has_passed))
            await asyncio.sleep(POLL_SECS)
        return warnings.warn_of_removed_terminal(task)

    def _get_base_result(self, task: PlannedTask) -> BaseResult | None:
        trial = self._core.get(BaseTrials).latest.get(task.project)
        return trial.result if trial else None

    def _find_agent(self, stored: StoredTask) -> AgentView | None:
        return get_roster(self._core.fleet).find_in_terminal(stored.row) if stored.row else None

    async def _remove(self, stored: StoredTask) -> None:
        core = self._core
        run_command = CommandContext(core).run_command
        if agent := self._find_agent(stored):
            if awaits_first_prompt(agent):  # or it would be kept as a draft
                await run_command(RemovePrompt(stored.task.prompt_id))
            await run_command(StopAgentTerminal(stored.row, remove=True))
            await core.pool.run(leftovers.end_detached_commands, core.home, stored.row, stored.task.folder)
        if stored.owns_folder:
            await core.pool.run(removal.discard_throwaway_worktree, core.home, stored.task.folder)
