"""Finds where an agent in its vendor's sandbox works, and which parts of git it must be able to write."""

import os

from sot_tui.agents import arguments
from sot_tui.agents.sandboxes.interface import AgentSandbox, SandboxSite
from sot_tui.base import paths
from sot_tui.git import repos, runner, side_folders, worktrees
from sot_tui.git.outcomes.known_repositories import read_known_repositories
lazy from sot_tui.agents.definition import AgentDefinition, Argv
lazy from sot_tui.engine.terminals.row import Row
lazy from sot_tui.git.shell.agent_call import AgentCall

_OPTIONAL_FOLDERS = ("reftable", "rr-cache", "lfs")
"""A commit or a merge also writes to these, in a repository that has them."""


def add_sandbox(sandbox: AgentSandbox, table: AgentDefinition, call: AgentCall, argv: Argv) -> Argv:
    """Return an agent's arguments with its sandbox. Raises RefusedError if the user's shell would undo that."""
    # A start replaces the mode of an alias, but a function passes on its arguments itself.
    added = call.arguments if call.script else arguments.strip_permission_mode(table, call.arguments)
    return sandbox.apply(argv, (*table.start, *added))


def find_repository_of_own_worktree(root: str) -> str:
    """Return the main checkout if `root`, a real path, is a worktree that we made; else ""."""
    repository = paths.split_worktree_path(root)[1]
    if not repository:
        return ""
    # The project may have been renamed or moved since.
    name = worktrees.worktree_name_from_path(root, repository)
    known = (common.removesuffix("/.git") for common in read_known_repositories(os.environ))
    candidates = (repository, *(path for path in known if worktrees.is_from_former_location(path, root, name)))
    # Any folder can have such a name, so the repository itself must list it.
    return next(
        (path for path in candidates if root in map(os.path.realpath, worktrees.list_created_worktrees(path))), ""
    )


def find_sandbox_site(row: Row) -> SandboxSite:
    """Raises RefusedError if git fails."""
    site = SandboxSite(os.path.realpath(row.root), os.path.realpath(row.cwd))
    repository = find_repository_of_own_worktree(site.root)
    if not repository:
        return site
    site = site.replace(cache=f"{side_folders.get_path(side_folders.CACHES, site.root)}/tools")
    # The agent can write to its worktree's git folder, so nothing in there may choose what else it gets.
    common = repos.find_common_git_folder(repository)
    own = os.path.realpath(worktrees.read_gitdir_from_dot_git_file(site.root))
    if os.path.dirname(own) != f"{common}/worktrees":
        return site
    names = ["objects", *(name for name in _OPTIONAL_FOLDERS if os.path.isdir(f"{common}/{name}"))]
    if "reftable" not in names:
        branches = f"refs/heads/{worktrees.BRANCH_PREFIX}".rstrip("/")
        names += (branches, f"logs/{branches}")
    git_folders = (own, *(f"{common}/{name}" for name in names))
    return site.replace(git_folders=git_folders, branch=_find_own_branch(site.root, repository))


def _find_own_branch(root: str, repository: str) -> str:
    """The agent can check out another branch, so its HEAD counts only after the user has renamed ours."""
    branch = worktrees.branch_name_for_worktree(worktrees.worktree_name_from_path(root, repository))
    if runner.read_git_or_empty(repository, "rev-parse", "--quiet", "--verify", f"refs/heads/{branch}"):
        return branch
    trees = repos.find_repository(repository).linked
    return next((tree.branch for tree in trees if os.path.realpath(tree.path) == root), "") or branch


def create_writable_folders(site: SandboxSite) -> None:
    for folder in site.git_folders:  # git removes a folder of branches once it has packed them
        os.makedirs(folder, exist_ok=True)
    if site.cache:
        side_folders.create(side_folders.CACHES, site.root)
        os.makedirs(site.cache, exist_ok=True)
