"""Rewrites what git's side says about branches, so that each task is called by its title. No I/O."""

import re
from collections.abc import Iterable, Mapping

from sot_tui.base.paths import WORKTREE_BRANCH_PREFIX
from sot_tui.base.records import Record
from sot_tui.fleet import labels
from sot_tui.fleet.overview import quote_title
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.merges import MergeQueueEntry
lazy from sot_tui.fleet.values.fleet import Fleet

# A name without a slash could be an ordinary word. After "Branch" or "on", the text is about the branch itself.
_BRANCH = re.compile(r"(?<![^\s(])(?<!Branch )(?<! on )[^\s/]+/[^\s,;:()]*[^\s,;:().?]")


def replace_branches(text: str, titles: Mapping[str, str]) -> str:
    """Put a quoted title in place of each branch that has one in `titles`."""
    return _BRANCH.sub(lambda match: quote_title(titles[match[0]]) if titles.get(match[0]) else match[0], text)


def add_titles_to_branches(text: str, titles: Mapping[str, str]) -> str:
    """Like `replace_branches`, but keep each branch behind its title, for a reader who has git at hand."""

    def add_title(match: re.Match[str]) -> str:
        title = titles.get(match[0])
        return f"{quote_title(title)} ({match[0]})" if title else match[0]

    return _BRANCH.sub(add_title, text)


def get_title(agent: AgentView) -> str:
    return labels.build_agent_label_from_unique_name(agent, "", "").title


class TaskBranch(Record):
    """Where an agent's work is. `repository` is the shared git folder."""

    repository: str
    name: str
    base: str


def get_branch(fleet: Fleet, agent: AgentView) -> TaskBranch | None:
    git = fleet.git.get(agent.work_folder) if agent.is_local else None
    if agent.check and agent.check.branch:
        # A check keeps its base while the next turn runs, and the git status knows better.
        return TaskBranch(agent.check.repository, agent.check.branch, git.base if git else agent.check.base)
    return TaskBranch(git.common, git.branch, git.base) if git else None


def find_agent_on_branch(fleet: Fleet, neighbour: AgentView, branch: str) -> AgentView | None:
    """Return the agent that works on a branch of the repository in which `neighbour` works."""
    own = get_branch(fleet, neighbour)
    for agent in get_roster(fleet) if own else ():
        other = get_branch(fleet, agent)
        if own and other and (other.repository, other.name) == (own.repository, branch):
            return agent
    return None


def list_tasks_below(fleet: Fleet, agent: AgentView) -> list[AgentView]:
    """List the tasks on whose work an agent builds, the nearest first."""
    chain = [agent]
    for task in chain:  # it grows by each base that is found
        branch = get_branch(fleet, task)
        is_follower = branch is not None and branch.base.startswith(WORKTREE_BRANCH_PREFIX)
        below = find_agent_on_branch(fleet, task, branch.base) if branch and is_follower else None
        if below and below not in chain:
            chain.append(below)
    return chain[1:]


def name_branch(fleet: Fleet, neighbour: AgentView, branch: str) -> str:
    """Return the quoted title of the task on a branch, or else the branch's name."""
    owner = find_agent_on_branch(fleet, neighbour, branch)
    return replace_branches(branch, {branch: get_title(owner)}) if owner else branch


def name_tasks_in(fleet: Fleet, neighbour: AgentView, text: str) -> str:
    """Return a text with titles in place of the branches of all tasks in the repository of `neighbour`."""

    def name_task(match: re.Match[str]) -> str:
        return name_branch(fleet, neighbour, match[0]) if match[0].startswith(WORKTREE_BRANCH_PREFIX) else match[0]

    return _BRANCH.sub(name_task, text)


def collect_task_titles_by_folder(fleet: Fleet) -> dict[str, str]:
    """Return this machine's tasks that were planned, or that the user has accepted or rejected. A title may be ""."""
    tasks = (agent for agent in get_roster(fleet) if agent.is_local and (agent.task or agent.decision))
    return {agent.work_folder: get_title(agent) for agent in tasks}


def collect_titles(merges: Iterable[MergeQueueEntry], repository: str) -> dict[str, str]:
    """Return the titles of a repository's tasks in the merge queue, by branch. A commit in place has no branch."""
    own = (merge for merge in merges if merge.repository == repository and merge.branch != merge.target)
    return {merge.branch: merge.title for merge in own}


def omit_own_title(merge: MergeQueueEntry) -> str:
    """Return a merge's text for a line that shows its title already."""
    if not merge.title:
        return merge.text
    title = re.escape(quote_title(merge.title))
    text = re.sub(f"^{title}", "It", merge.text)
    return re.sub(f" {title}(?= (?:into|onto) )", "", text)
