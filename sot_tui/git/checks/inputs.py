"""Reads what a check's result depends on, far more cheaply than the check itself."""

import os

from sot_tui.base.text import short_hash
from sot_tui.git import project, repos, runner, worktrees
from sot_tui.git.branches.operations import read_operation
from sot_tui.git.checks.values import CheckInputs
from sot_tui.git.merges import uncommitted
from sot_tui.git.project_environment import find_checkout_above
from sot_tui.git.working_copy import approval
lazy from sot_tui.git.checkout import Checkout


def find_repository_without_git(folder: str) -> str:
    """Return the shared git folder of the checkout that contains `folder`, or ""."""
    top = find_checkout_above(folder) if os.path.isdir(folder) else ""
    if not top:
        return ""
    own = worktrees.read_gitdir_from_dot_git_file(top) or f"{top}/.git"
    return os.path.realpath(f"{own}/../.." if os.path.exists(f"{own}/commondir") else own)


def find_unapproved_command(common: str, settings: project.ProjectSettings) -> str:
    """Name a command that may not run unattended, or return ""."""
    commands = {"check": settings.check, "set-up": settings.setup, "teardown": settings.teardown}
    return next((name for name, command in commands.items() if not approval.is_approved(common, command)), "")


def read_approved_check(folder: str) -> str | None:
    """Return the project's check, or None if it has none that may run unattended. Raises SotError."""
    check = project.read_project_settings(folder).check
    return check if check and approval.is_approved(repos.find_common_git_folder(folder), check) else None


def read_inputs(work_tree: Checkout) -> CheckInputs:
    refs = (f"refs/heads/{work_tree.branch}", *work_tree.related_refs)
    shared = (f"{work_tree.common}/{name}" for name in ("config", "packed-refs", "reftable", *refs))
    own = (f"{work_tree.git_folder}/{name}" for name in ("HEAD", "MERGE_HEAD"))
    watched = (*own, approval.get_approvals_folder(), *shared)
    is_main = work_tree.git_folder == work_tree.common
    return read_inputs_again(CheckInputs(work_tree.top, work_tree.common, refs, watched, is_main))


def read_inputs_again(inputs: CheckInputs) -> CheckInputs:
    """Return `inputs` with the current hashes. Raises SotError or OSError."""
    settings = project.read_project_settings(inputs.top)
    facts: tuple[object, ...] = (
        runner.read_git_or_empty(inputs.top, "rev-parse", "HEAD"),
        runner.read_git(inputs.top, "for-each-ref", *inputs.refs),
        settings.check_recipe,
        find_unapproved_command(inputs.common, settings),
    )
    if settings.finds_untested:
        facts += (project.UNTESTED_KEY,)
    operation = read_operation(inputs.top)
    if operation:
        facts += (operation,)
    files = uncommitted.read_uncommitted_files(inputs.top).fingerprint
    head, _related_refs, *commands = facts
    return inputs.replace(
        commits_and_commands=short_hash(repr(facts)),
        own_commit_and_commands=short_hash(repr((head, commands))),
        files=files,
    )
