"""Decides whether a merged worktree can be removed. If it can, stops the agents in it and removes it."""

import os
from collections.abc import Sequence
from contextlib import suppress

from sot_tui.base.errors import RefusedError
from sot_tui.git import removal, remove_worktree, repos, runner, worktrees
from sot_tui.git.merges.target import list_agents_and_shells_in_checkout
from sot_tui.git.remove_worktree import NO_CONSENT, RemovalConsent
from sot_tui.git.working_copy import disposable
from sot_tui.git.worktrees import Repository, Worktree
lazy from sot_tui.agents.occupant import AgentOrShellInFolder
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.git.merges.context import MergeContext


def predict_reason_to_keep_worktree(
    home: CommHome,
    repo: Repository,
    tree: Worktree,
    target: str,
    present: Sequence[AgentOrShellInFolder],
    *,
    committed: bool,
    consent: RemovalConsent,
) -> str:
    """Return why a worktree would be kept after its merge, or "" if it would be removed.

    With `committed`, assume that its uncommitted files will have been committed by then.
    """
    for occupant in present:
        if occupant.command:
            return f"a shell there is running {occupant.command}; end it first"
        if occupant.in_turn or (occupant.row and not occupant.at_rest):
            reason = "has not finished its turn" if occupant.in_turn else "may still be busy; end it first"
            return f"{occupant.name} {reason}"
    ending = [occupant for occupant in present if occupant.row]
    return find_reason_to_keep_worktree(home, repo, tree, target, ending, committed=committed, consent=consent)


def find_reason_to_keep_worktree(
    home: CommHome,
    repo: Repository,
    tree: Worktree,
    target: str,
    ending: Sequence[AgentOrShellInFolder] = (),
    *,
    committed: bool = False,
    consent: RemovalConsent = NO_CONSENT,
) -> str:
    """Return why a worktree would stay once it is merged and the agents and shells in `ending` have exited, or ""."""
    if all(tree.path != other.path for other in repo.linked):
        return "it is the project's main folder"
    state = removal.read_state(home, repo, tree, target, as_merged=True)
    if committed and state.changes:
        state = state.replace(changes=state.changes._replace(changed=0, untracked=0))
    return removal.find_reason_to_keep(repo, state, _state_terms(target, consent, ending))


def _state_terms(target: str, consent: RemovalConsent, ending: Sequence[AgentOrShellInFolder]) -> removal.RemovalTerms:
    cwd = "/"
    with suppress(OSError):
        cwd = os.getcwd()
    return removal.RemovalTerms(
        consent=consent,
        merged_into=target,
        cwd=cwd,
        ending_addresses=[occupant.handle for occupant in ending],
        ending_rows=[occupant.row for occupant in ending],
    )


def list_ignored_files_to_lose(folder: str) -> tuple[str, ...]:
    """Name the ignored files that exist only in a worktree of ours, as its reason to stay does. Raises RefusedError."""
    top = runner.read_git(folder, "rev-parse", "--show-toplevel")
    if not os.path.exists(f"{repos.find_git_folder(top)}/{worktrees.ORIGIN_FILE}"):
        return ()
    return disposable.find_files_blocking_removal(top, disposable.list_ignored_paths(top, "traditional"))


def remove_merged_worktree(
    context: MergeContext,
    source: Worktree,
    target: str,
    confirmed: Sequence[AgentOrShellInFolder],
    consent: RemovalConsent = NO_CONSENT,
) -> str:
    """Remove a merged worktree and its branch, after stopping the agents and shells in it.

    `confirmed` lists those that the user agreed to stop. Returns a message for the user. Raises RefusedError with the
    reason if the worktree is kept.
    """
    confirmed_rows = {occupant.row for occupant in confirmed}
    busy = [
        occupant.name
        for occupant in list_agents_and_shells_in_checkout(source.path, context.list_occupants())
        if occupant.in_turn or (occupant.row and not (occupant.at_rest and occupant.row in confirmed_rows))
    ]
    if busy:
        raise RefusedError(f"{busy[0]} has started working there")
    if confirmed:
        # The check may have taken minutes, and no agent should end for a worktree that stays.
        repo = repos.find_repository(source.path)
        reason = find_reason_to_keep_worktree(context.home, repo, source, target, confirmed, consent=consent)
        if reason:
            raise RefusedError(reason)
    for row in sorted(confirmed_rows):
        try:
            context.end_row(row)
        except RefusedError:
            if any(occupant.row == row for occupant in context.list_occupants()):  # an idle shell ends with its agent
                raise
    if confirmed_rows:
        remove_worktree.wait_until_folder_is_unused(context.home.clock, source.path)
    repo = repos.find_repository(source.path)
    if source not in repo.linked:
        raise RefusedError(f"{source.branch} has changed since")
    is_merged = repos.is_known_ancestor(source.path, "HEAD", repos.to_full_ref_name(target))
    state = removal.read_state(context.home, repo, source, target, as_merged=is_merged)
    reason = removal.remove(context.home.clock, repo, state, _state_terms(target, consent, ())).branch_error
    return f"Removed its worktree; the branch stays: {reason}" if reason else "Removed its worktree and branch"
