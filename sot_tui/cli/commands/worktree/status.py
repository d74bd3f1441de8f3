"""`sot-tui worktree-status`: list this repository's worktrees with their unmerged work and their agents.

It locks, fetches and writes nothing, so any process may run it, registered or not.
"""

import os
from typing import Any

from sot_tui.base import options
from sot_tui.base.errors import ExitCode, SotError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared.console import print_json, print_stderr, report_failure, write_stdout
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.fleet import from_registry
from sot_tui.fleet.evidence import Moment, is_newly_registered
from sot_tui.fleet.moved_projects import describe_move
from sot_tui.fleet.reading.current import read_fleet
from sot_tui.fleet.roster import get_roster
from sot_tui.git import remove_worktree, repos, worktrees
from sot_tui.git.outcomes import way_back
from sot_tui.git.working_copy import shared_changes
from sot_tui.identity import session_identity
lazy from sot_tui.fleet.agent_view import AgentView

USAGE = """\
Examples:
  sot-tui worktree-status             list the worktrees with their changes and unmerged commits
  sot-tui worktree-status --json      the same as JSON (docs/reference/json.md)

Usage: sot-tui worktree-status [--json]
"""
_PREFIX = "sot-tui worktree-status:"


def main(argv: list[str]) -> int:
    """Print the worktrees. Exits with 1 if there is no repository or something could not be read."""
    args = options.parse_options(argv, USAGE)
    cwd = session_identity.get_working_folder()
    try:
        repo = repos.find_repository(cwd)
    except SotError as error:
        return report_failure(f"{_PREFIX} {error.message}")
    home = get_current_comm_home()
    snapshot = registry.read_registry(home)
    readable = None if isinstance(snapshot, registry.RegistryReadFailed) else snapshot
    states = [
        remove_worktree.read_worktree_state_for_removal(repo, tree, readable, home.clock.now()) for tree in repo.linked
    ]
    stopped = _list_stopped_agents(home)
    ended = {agent.address for agent in stopped}
    # A finished task's agent has been stopped, so it is in nobody's way. Its address stays live for messages.
    finished = {agent.address for agent in stopped if agent.is_resting}
    finished &= {handle for state in states for handle in state.live}
    states = exclude_from_live_agents(states, ended)
    ways = {way.folder: way for way in way_back.list_ways_back(repo)}
    if args.has_option("--json"):
        print_stderr(*(f"note: {way.describe_with_branch()}" for way in ways.values()))
        entries = [_worktree_as_json(state, cwd, finished) for state in states]
        print_json({"main": repo.main.path, "base": repo.main.branch or repo.main.head, "worktrees": entries})
    else:
        agents = from_registry.parse_registry_agents(readable).agents if readable is not None else {}
        starting = {handle for handle, agent in agents.items() if is_newly_registered(agent, Moment(home.clock.now()))}
        parts = [
            _format_worktree(state, starting - ended, finished, ways.pop(os.path.realpath(state.tree.path), None))
            for state in states
        ]
        parts += [_format_pruned_worktree(way) for way in ways.values()]
        write_stdout("".join(parts) or f"{repo.main.path} has no other worktrees\n")
        if move := describe_move(os.environ, cwd):
            print_stderr(f"{_PREFIX} {move.sentence}. {move.advice}")
    return ExitCode.FAILED if any(state.error for state in states) else ExitCode.OK


def _format_pruned_worktree(way: way_back.WayBack) -> str:
    location = f"{way.folder}  {way.record.branch}"
    return f"{sanitize_line(location, len(location) + 1)}\n    {_describe_deleted_worktree(way)}\n"


def _describe_deleted_worktree(way: way_back.WayBack) -> str:
    broken = shared_changes.describe_broken_parts(way.records.project, way.folder)
    return "\n    ".join(filter(None, (way.describe(), sanitize_line(broken, len(broken) + 1))))


def _format_worktree(
    state: worktrees.WorktreeState, starting: set[str], finished: set[str], way: way_back.WayBack | None
) -> str:
    tree = state.tree
    location = f"{tree.path}  {tree.branch or 'no branch'}"
    notes = (
        dict.fromkeys(starting, " (starting)") | dict.fromkeys(finished, " (finished)") | dict.fromkeys(state.live, "")
    )
    agents = "".join(f"  agent @{handle}{notes.get(handle, ' (offline)')}" for handle in state.handles)
    description = _describe_deleted_worktree(way) if way else ", ".join(_describe_git_state(state))
    return f"{location}{agents}\n    {description}\n"


def _describe_git_state(state: worktrees.WorktreeState) -> list[str]:
    """Return the phrases that describe a worktree: its files, its commits, and anything unusual about it."""
    if state.interrupted:
        return [f"its {state.interrupted} is not finished; worktree-clean removes what is left"]
    parts = []
    if state.changes is not None:
        changed, untracked, ignored = state.changes
        counts = {"changed": changed, "untracked": untracked, "ignored": ignored}
        if not changed and not untracked:
            parts.append("clean")
        parts += [f"{count} {kind}" for kind, count in counts.items() if count]
    if state.ahead is not None and state.behind is not None:
        parts += _compare_with_base(state)
    if state.operation:
        parts.append(f"{state.operation} is in progress")
    if state.tree.locked:
        parts.append("locked")
    if not (state.origin or state.error):
        parts.append("not made by worktree-new")
    if state.error:
        parts.append(f"not known: {state.error}")
    return parts


def _compare_with_base(state: worktrees.WorktreeState) -> list[str]:
    """Return the phrases that compare a worktree's commits with its base branch."""
    parts = []
    if state.ahead:
        parts.append(f"{state.ahead} ahead of {state.base}")
        # The base lacks the commits, but has all of their changes.
        if state.unsaved == 0:
            parts.append("squashed")
    elif not state.reverted:
        if state.has_commits is None:
            parts.append(f"no commits that {state.base} lacks")
        else:
            parts.append(f"merged into {state.base}" if state.has_commits else "no commits")
    if state.reverted:
        parts.append(f"{state.reverted} reverted in {state.base}")
    if state.behind:
        parts.append(f"{state.behind} behind")
    return parts


def _worktree_as_json(state: worktrees.WorktreeState, cwd: str, finished: set[str]) -> dict[str, Any]:
    changed, untracked, ignored = state.changes or (None, None, None)
    return {
        "path": state.tree.path,
        "shortname": state.shortname or None,
        "branch": state.tree.branch or None,
        "made_here": state.origin is not None,
        "base": state.base,
        "changed": changed,
        "untracked": untracked,
        "ignored": ignored,
        "ahead": state.ahead,
        "behind": state.behind,
        "merged": state.is_merged,
        "has_commits": state.has_commits,
        "busy": state.operation or None,
        "locked": state.tree.locked,
        "handles": list(state.handles),
        "live": [handle for handle in state.handles if handle in state.live or handle in finished],
        "stays": worktrees.find_removal_blocker(state, cwd, named=True, ignored=False) or None,
        "fault": state.error or None,
    }


def find_addresses_of_ended_agents(home: CommHome) -> set[str]:
    """Return the addresses of the agents whose terminal in sot-tui is known to have ended."""
    return {agent.address for agent in _list_stopped_agents(home)}


def _list_stopped_agents(home: CommHome) -> list[AgentView]:
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        return []
    fleet = read_fleet(home, os.environ, snapshot, is_brief=True)
    return [agent for agent in get_roster(fleet) if agent.is_registered and (agent.end_reason or agent.is_resting)]


def exclude_from_live_agents(states: list[worktrees.WorktreeState], ended: set[str]) -> list[worktrees.WorktreeState]:
    return [state.replace(live=tuple(handle for handle in state.live if handle not in ended)) for state in states]
