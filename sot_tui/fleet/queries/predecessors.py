"""Lists the tasks that another could go on from, and proposes some of them. Only the user picks. No I/O."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from sot_tui.base.paths import WORKTREE_BRANCH_PREFIX
from sot_tui.base.records import Record
from sot_tui.fleet import labels
from sot_tui.fleet.identity_cache import cache_last_result
from sot_tui.fleet.lifecycle.phases import Cause, Phase
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.queries.branch_titles import TaskBranch, get_branch, get_title, list_tasks_below
from sot_tui.fleet.roster import get_roster
from sot_tui.git.checks.results import CheckState
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_UNUSABLE = frozenset({Cause.MERGE, Cause.FOLLOWS_REJECTED, Cause.UNFINISHED_MERGE, Cause.NO_BRANCH, Cause.NO_FOLDER})


class Candidate(Record):
    agent: AgentView
    title: str
    reason: str | None
    """Why it is proposed; None if it is not."""
    is_below: bool
    """The task builds on it already."""


class _BranchOwner(NamedTuple):
    agent: AgentView
    branch: TaskBranch
    title: str
    name: str


def list_candidates(fleet: Fleet, agent: AgentView, answer: str, now: float) -> list[Candidate]:
    """Return the tasks that one can go on from, those below it and the proposed ones first.

    `answer` is that task's last answer.
    """
    usable = (other for other in _iter_neighbours(fleet, agent, answer) if _is_usable(fleet, agent, other.agent, now))
    # Work that is in a pull request goes to the bottom of a chain, where it stays as it was sent.
    return sorted(usable, key=lambda other: (not other.is_below, not other.reason, not other.agent.pull_request.part))


def list_proposed(fleet: Fleet, agent: AgentView, answer: str, now: float) -> list[Candidate]:
    """Return only the proposed candidates, which is much quicker than to list all."""
    git = fleet.git.get(agent.work_folder)
    if not answer and not (git and git.conflicts):  # only these two can give a reason
        return []
    proposed = (other for other in _iter_neighbours(fleet, agent, answer) if other.reason)
    return [other for other in proposed if _is_usable(fleet, agent, other.agent, now)]


def _iter_neighbours(fleet: Fleet, agent: AgentView, answer: str) -> Iterator[Candidate]:
    """Yield one agent for each other task's branch in the same repository."""
    own = get_branch(fleet, agent)
    if own is None or not own.base:
        return
    git = fleet.git.get(agent.work_folder)
    conflicts = {conflict.branch: conflict for conflict in git.conflicts if not conflict.is_base} if git else {}
    below = list_tasks_below(fleet, agent)
    for other, branch, title, name in _list_branch_owners(fleet):
        if branch.repository != own.repository or branch.name == own.name:
            continue
        reason = None
        if branch.name in conflicts:
            reason = f"conflicts in {', '.join(conflicts[branch.name].paths)}"
        elif other not in below and _has_any_name(answer, (other.address, name, branch.name, title)):
            reason = "named in its answer"
        yield Candidate(other, title or name, reason, other in below)


@cache_last_result
def _list_branch_owners(fleet: Fleet) -> list[_BranchOwner]:
    """Return the first agent on each task's branch. Cached, since a task's page and its key hints ask many times."""
    owners: dict[tuple[str, str], _BranchOwner] = {}
    for agent in get_roster(fleet):
        branch = get_branch(fleet, agent)
        if branch and branch.name.startswith(WORKTREE_BRANCH_PREFIX):
            owner = _BranchOwner(agent, branch, get_title(agent), labels.display_name(fleet, agent))
            owners.setdefault((branch.repository, branch.name), owner)
    return list(owners.values())


def _has_any_name(text: str, names: tuple[str, ...]) -> bool:
    """Return whether a text has one of the names in full. A single plain word may mean anything, and does not count."""
    telling = (name for name in names if name and name in text and not name.isalnum())
    return any(re.search(rf"(?<![\w/-]){re.escape(name)}(?![\w/-])", text) for name in telling)


def _is_usable(fleet: Fleet, agent: AgentView, other: AgentView, now: float) -> bool:
    """Return whether `other` has finished work that can still land, and does not itself build on `agent`."""
    status = get_task_status(fleet, other, now)
    if status is None or status.phase in {Phase.LANDED, Phase.REJECTED} or status.cause in _UNUSABLE:
        return False
    is_unchanged = other.check is not None and other.check.state is CheckState.NO_CHANGES
    has_work = (status.is_finished or status.phase is Phase.CHECKING) and not is_unchanged
    return has_work and all(below.work_folder != agent.work_folder for below in list_tasks_below(fleet, other))
