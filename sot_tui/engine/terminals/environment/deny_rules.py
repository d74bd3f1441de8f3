"""Finds the copies of a project's files that the user's deny rules must cover when an agent starts."""

import os
from collections.abc import Mapping
from functools import partial

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.carried_rules import ProjectCopies
from sot_tui.agents.project_rules import AgentInProject, escape_glob
from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.git import ignored_files, repos, side_folders, worktrees
from sot_tui.git.reviews.reviewer_run import locate_agent
lazy from sot_tui.agents.definition import Argv
lazy from sot_tui.engine.terminals.row import Row


def add_deny_rules(setup: Argv, row: Row, options: Argv, environ: Mapping[str, str]) -> Argv:
    """Return `setup`, the arguments that we add to an agent's own `options`, with the rules for the copies."""
    agent = _locate(row, options, environ)
    return get_adapter(row.agent).carry_deny_rules(setup, agent, partial(_find_copies, agent.originals[0]))


def are_lost_with_server(row: Row, options: Argv, environ: Mapping[str, str]) -> bool:
    return get_adapter(row.agent).loses_rules_with_server(_locate(row, options, environ))


def _locate(row: Row, options: Argv, environ: Mapping[str, str]) -> AgentInProject:
    try:
        return locate_agent(row.agent, environ, options, row.cwd)
    except SotError:  # git fails in this worktree, but its path still tells whose it is
        root = os.path.realpath(row.root)
        return AgentInProject(row.agent, environ, options, (root,), (paths.split_worktree_path(root)[1] or root,))


def _find_copies(main: str) -> ProjectCopies:
    try:
        repo = repos.find_repository(main)
        names = ignored_files.list_files_to_copy(main, ignored_files.list_copy_patterns(main))
    except OSError, SotError:  # then nothing can be copied either
        return ProjectCopies()
    scratch = escape_glob(side_folders.get_path(side_folders.SCRATCH, repos.find_common_git_folder(main)))
    return ProjectCopies(
        # Installed packages hold no secret of the project's, and are too many for a command line.
        names=tuple(name for name in names if set(name.split("/")).isdisjoint(ignored_files.DEPENDENCY_FOLDERS)),
        checkouts=(escape_glob(main), f"{scratch}/work/*"),
        worktrees=tuple(escape_glob(os.path.realpath(tree.path)) for tree in repo.linked),
        any_worktree=(f"{escape_glob(os.path.realpath(worktrees.worktree_path(main, '')))}*",),
    )
