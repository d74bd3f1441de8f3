"""Decides which worktrees must be recorded again, and records them. It runs git, so use it in a thread."""

import os
from collections.abc import Mapping, Sequence
from contextlib import suppress

from sot_tui.base.errors import SotError, describe_error
from sot_tui.base.program import shell_quote
from sot_tui.base.records import Record
from sot_tui.fleet import labels
from sot_tui.fleet.checks.morning import read_cost
from sot_tui.fleet.lifecycle.records import MissingFolder
from sot_tui.fleet.planned.task_list import fingerprint
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.fleet.values.states import State
from sot_tui.git import worktrees
from sot_tui.git.changes import fingerprint_file
from sot_tui.git.checks.inputs import find_repository_without_git
from sot_tui.git.checks.results import CheckState
from sot_tui.git.outcomes import judging, known_repositories, lost_folders, recording
from sot_tui.git.outcomes.folder_ids import read_folder_id
from sot_tui.git.outcomes.recording import TaskLabel
from sot_tui.git.outcomes.task_records import Outcome, TaskRecord, read_task_records
from sot_tui.git.project_environment import find_checkout_above
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.planned.task_file import StoredTask, TaskFileContents
lazy from sot_tui.fleet.values.fleet import Fleet

RETRY_SECS = 60.0
"""How long it takes until a worktree that could not be recorded is tried again."""
_FAILURES_BEFORE_REPORT = 2


def label_planned_task(stored: StoredTask) -> TaskLabel:
    task = stored.task
    return TaskLabel(task.id, task.title, stored.keys or (fingerprint(task.text),), task.planned_at)


class _LinkedWorktree(Record):
    """The linked worktree that has, or had, an agent's folder."""

    top: str
    common: str


class WorkKeeper:
    """Records a worktree again when its agent has had a turn, a check or a decision. Otherwise it runs no git."""

    def __init__(self, clock: Clock, environ: Mapping[str, str]) -> None:
        self._clock = clock
        self._environ = environ
        self._worktrees: dict[str, _LinkedWorktree | None] = {}
        """By work folder. None for one that is in no linked worktree."""
        self._looked_after: dict[str, float] = {}
        """By agent id, the turn after which its folder was last looked at. It may have become a worktree since."""
        self._stamps: dict[str, object] = {}
        """By worktree, what was known about it when it was last recorded or judged."""
        self._failures: dict[str, tuple[int, float]] = {}
        """By worktree: how often in a row it could not be recorded, and when that was last tried."""
        self._presence: dict[str, bool] = {}
        """Whether each worktree was there in the last round that has ended."""
        self._remembered: set[str] = set()
        self.errors: dict[str, str] = {}
        """Why the work in some worktrees is not safe."""

    @property
    def follows_worktrees(self) -> bool:
        return any(self._worktrees.values())

    def has_any_folder_come_or_gone(self) -> bool:
        return any(_is_present(top) != was_present for top, was_present in self._presence.items())

    def update(self, fleet: Fleet, agents: Sequence[AgentView], tasks: TaskFileContents) -> dict[str, MissingFolder]:
        """Record what is due, and return the tasks whose worktrees are gone, by their agents' folders."""
        folders = [agent.work_folder for agent in agents]
        self._worktrees = {
            folder: self._worktrees.get(folder) or self._find_worktree(agent)
            for agent, folder in zip(agents, folders, strict=True)
        }
        self._looked_after = {agent.id: self._looked_after.get(agent.id, 0.0) for agent in agents}
        by_worktree: dict[_LinkedWorktree, list[AgentView]] = {}
        for agent, folder in zip(agents, folders, strict=True):
            if worktree := self._worktrees[folder]:
                by_worktree.setdefault(worktree, []).append(agent)
        tops = {worktree.top for worktree in by_worktree}
        self._stamps = {top: stamp for top, stamp in self._stamps.items() if top in tops}
        self._failures = {top: failure for top, failure in self._failures.items() if top in tops}
        self.errors = {top: error for top, error in self.errors.items() if top in tops}
        planned = {stored.task.id: stored for stored in (*tasks.finished, *tasks.tasks)} if by_worktree else {}
        missing: dict[str, MissingFolder] = {}
        presence = {top: _is_present(top) for top in tops}
        repositories = set(filter(os.path.isdir, {worktree.common for worktree in by_worktree}))
        for worktree, workers in by_worktree.items():
            if worktree.common not in repositories:
                self.errors[worktree.top] = _describe_missing_repository(worktree.common)
            elif presence[worktree.top]:
                self._record_if_due(fleet, worktree, workers, planned)
            elif loss := self._judge_missing_folder(worktree):
                missing |= dict.fromkeys((agent.work_folder for agent in workers), loss)
        self._presence = presence
        return missing

    def _find_worktree(self, agent: AgentView) -> _LinkedWorktree | None:
        """Look for the worktree of an agent that has none so far, once in each turn."""
        folder = agent.work_folder
        turn = get_turn(agent, self._clock.now()).mark.stamp
        if folder in self._worktrees and self._looked_after.get(agent.id) == turn:
            return None
        self._looked_after[agent.id] = turn
        common = find_repository_without_git(folder)
        top = find_checkout_above(folder) if common else ""
        git_folder = worktrees.read_gitdir_from_dot_git_file(top) if top else ""
        if git_folder and not os.path.isdir(git_folder):  # its repository has moved
            return _LinkedWorktree(top, os.path.dirname(os.path.dirname(git_folder)))
        is_linked = bool(git_folder) and os.path.exists(f"{git_folder}/commondir")
        if common and (is_linked or agent.row):
            self._remember(common)
        if common:
            return _LinkedWorktree(top, common) if is_linked else None
        records = known_repositories.find_records_of_folder(self._environ, folder)
        record = records.find_in_folder(folder) if records else None
        if records and record:
            return _LinkedWorktree(records.get_folder(record), records.common)
        has_moved_too = agent.check and agent.check.repository and not os.path.isdir(agent.check.repository)
        return _LinkedWorktree(folder, agent.check.repository) if agent.check and has_moved_too else None

    def _remember(self, common: str) -> None:
        if common not in self._remembered:
            with suppress(OSError):  # a repository that cannot be written has no tasks
                known_repositories.remember_repository(self._environ, common)
                self._remembered.add(common)

    # -- worktrees that are there --------------------------------------------------------------------------------------

    def _record_if_due(
        self, fleet: Fleet, worktree: _LinkedWorktree, workers: Sequence[AgentView], planned: Mapping[str, StoredTask]
    ) -> None:
        now = self._clock.now()
        if worktree.top not in self._failures:
            self.errors.pop(worktree.top, None)  # its repository is back
        # Of two agents in one worktree, the planned one stands for the task.
        agent = min(workers, key=lambda worker: (worker.task is None, worker.check is None))
        stored = planned.get(agent.task_id)
        ends = [get_turn(worker, now).mark.stamp for worker in workers if not _is_working(worker, now)]
        if not (ends and (any(ends) or agent.check or agent.decision)) or (stored and stored.trial):
            return
        git = fleet.git.get(agent.work_folder)
        is_merged = bool(git and git.is_merged) or bool(agent.check and agent.check.is_merged)
        head = git.head if git else None
        stamp = (max(ends), _get_checked_commit(agent), _is_rejected(agent), is_merged, head)
        earlier = self._stamps.get(worktree.top)
        failures, tried_at = self._failures.get(worktree.top, (0, 0.0))
        is_retry_due = 0 < failures < _FAILURES_BEFORE_REPORT or (failures and now > tried_at + RETRY_SECS)
        if stamp == earlier and not is_retry_due:
            return
        self._stamps[worktree.top] = stamp
        label = _describe_task(agent, stored).replace(finished_at=max(ends) or None)
        try:
            if not _is_recorded(worktree, label, head, is_merged=is_merged):
                recording.record_work(worktree.top, label)
        except (SotError, OSError) as error:
            self._note_failure(worktree.top, failures + 1, describe_error(error))
        else:
            self._failures.pop(worktree.top, None)
            self.errors.pop(worktree.top, None)

    def _note_failure(self, top: str, failures: int, reason: str) -> None:
        """One failure proves nothing, since the worktree may just have been removed."""
        self._failures[top] = (failures, self._clock.now())
        is_ours = os.path.exists(f"{worktrees.read_gitdir_from_dot_git_file(top)}/{worktrees.ORIGIN_FILE}")
        if failures >= _FAILURES_BEFORE_REPORT and is_ours:
            self.errors[top] = f"the work in {top} is not kept under a ref: {reason}"

    # -- worktrees that are gone ---------------------------------------------------------------------------------------

    def _judge_missing_folder(self, worktree: _LinkedWorktree) -> MissingFolder | None:
        self.errors.pop(worktree.top, None)
        try:
            records = read_task_records(worktree.common)
        except SotError:
            return None
        record = records.find_in_folder(worktree.top)
        if record is None:
            return None
        stamp = (record, _fingerprint_branches(worktree.common, record))
        if self._stamps.get(worktree.top) != stamp:
            self._stamps[worktree.top] = stamp
            with suppress(SotError, OSError):  # without evidence, it has not landed
                record = judging.judge_task(records, record)
        can_be_restored = lost_folders.is_lost(records, record)
        if record.outcome is Outcome.OPEN and not can_be_restored:
            return None  # the worktree was not ours, and its branch may yet be merged
        return MissingFolder(record.outcome is Outcome.LANDED, can_be_restored, record.changed_at)


def _is_present(top: str) -> bool:
    return os.path.lexists(f"{top}/.git")


def _describe_missing_repository(common: str) -> str:
    project = common.removesuffix("/.git")
    step = f"sotd stop; sotd moved {shell_quote(project)} NEW"
    return f"{project} is not there; if it has moved to NEW, close the dashboard and run: {step}"


def _is_working(agent: AgentView, now: float) -> bool:
    return agent.status(now).reported is State.WORKING or agent.is_setting_up


def _is_rejected(agent: AgentView) -> bool:
    decision = agent.decision
    return bool(decision and decision.rejected_version and decision.rejected_version == decision.version)


def _get_checked_commit(agent: AgentView) -> str | None:
    check = agent.check
    if check is None or check.state is CheckState.NO_CHANGES:
        return None
    return check.commit or None


def _describe_task(agent: AgentView, stored: StoredTask | None) -> TaskLabel:
    label = label_planned_task(stored) if stored else TaskLabel(agent.task_id)
    return label.replace(
        title=label.title or labels.build_agent_label_from_unique_name(agent, "", "").title,
        is_rejected=_is_rejected(agent),
        checked_commit=_get_checked_commit(agent),
        cost=read_cost(agent),
    )


def _is_recorded(worktree: _LinkedWorktree, label: TaskLabel, head: str | None, *, is_merged: bool) -> bool:
    """Return whether the record has all that is known of a worktree, so that a new engine or dashboard runs no git."""
    worktree_id = read_folder_id(worktrees.read_gitdir_from_dot_git_file(worktree.top))
    record = read_task_records(worktree.common).find_in_worktree(worktree_id) if worktree_id else None
    if record is None or (record.turn, record.task_id) != (label.finished_at, label.task_id):
        return False
    if is_merged and record.outcome is not Outcome.LANDED:
        return False
    has_same_work = label.checked_commit in {None, record.commit} and head in {None, record.head}
    return has_same_work and label.is_rejected == (record.outcome is Outcome.REJECTED)


def _fingerprint_branches(common: str, record: TaskRecord) -> list[object]:
    """Return what changes when a task's branch or target moves. The main checkout's log stands in for a renamed one."""
    refs = (f"refs/heads/{record.branch}", f"refs/heads/{record.target}", f"refs/remotes/origin/{record.target}")
    return [fingerprint_file(f"{common}/{name}") for name in (*refs, "logs/HEAD", "packed-refs", "reftable")]
