"""Rewrites what git's side says about branches, so that each task is called by its title. No I/O."""

from __future__ import annotations

import re

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import labels
from sot_tui.fleet.overview import quote_title
from sot_tui.fleet.roster import get_roster

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.merges import MergeQueueEntry
    from sot_tui.fleet.values import Fleet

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


def find_agent_on_branch(fleet: Fleet, neighbour: AgentView, branch: str) -> AgentView | None:
    """Return the agent that works on a branch of the repository in which `neighbour` works."""
    place = _get_repository_and_branch(fleet, neighbour)
    if place is None:
        return None
    wanted = (place[0], branch)
    return next((agent for agent in get_roster(fleet) if _get_repository_and_branch(fleet, agent) == wanted), None)


def _get_repository_and_branch(fleet: Fleet, agent: AgentView) -> tuple[str, str] | None:
    if agent.check and agent.check.branch:
        return agent.check.repository, agent.check.branch
    git = fleet.git.get(agent.work_folder) if agent.is_local else None
    return (git.common, git.branch) if git else None


def name_branch(fleet: Fleet, neighbour: AgentView, branch: str) -> str:
    """Return the quoted title of the task on a branch, or else the branch's name."""
    owner = find_agent_on_branch(fleet, neighbour, branch)
    return replace_branches(branch, {branch: get_title(owner)}) if owner else branch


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
