"""Tells the way back when a command names a worktree that has been deleted. Usually it costs one `stat`."""

import os

from sot_tui.base.errors import RefusedError
from sot_tui.cli.shared.console import print_stderr
lazy from sot_tui.comm.registry import Registry
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.git.outcomes import way_back


def describe_folder(folder: str) -> str | None:
    """Name the branch of a deleted worktree, and say how to get that back. None for any other folder."""
    if not folder or os.path.isdir(folder):
        return None
    way = way_back.find_way_back(os.path.abspath(folder))
    return way.describe_with_branch() if way else None


def describe_name(name: str) -> str | None:
    """Like `describe_folder`, for the name of a worktree in the current project."""
    way = way_back.find_way_back_by_name(name)
    return way.describe_with_branch() if way else None


def refuse_agent(agent: AgentView) -> None:
    """Raise RefusedError if an agent has lost its folder."""
    advice = describe_folder(agent.work_folder) if agent.is_local else None
    if advice:
        raise RefusedError(advice)


def note_folder(folder: str) -> None:
    """For a command that goes on without the folder, or has a failure of its own to report."""
    advice = describe_folder(folder)
    if advice:
        print_stderr(f"note: {advice}")


def note_agent(agent: AgentView) -> None:
    if agent.is_local:
        note_folder(agent.work_folder)


def note_address(snapshot: Registry, handle: str) -> None:
    root = (snapshot.entry(handle) or {}).get("root")
    if isinstance(root, str) and os.path.isabs(root):
        note_folder(root)
