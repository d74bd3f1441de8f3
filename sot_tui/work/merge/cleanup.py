"""Decides whether a merged worktree can be removed. If it can, stops the agents in it and removes it."""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import registry
from sot_tui.work import git, remove_worktree, worktrees
from sot_tui.work.merge.target import list_agents_and_shells_in_checkout
from sot_tui.work.remove_worktree import NO_CONSENT, RemovalConsent
from sot_tui.work.working_copy import disposable, teardown

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.agents.occupant import AgentOrShellInFolder
    from sot_tui.comm.home import CommHome
    from sot_tui.work.git import Repository
    from sot_tui.work.merge.context import MergeContext
    from sot_tui.work.worktrees import Worktree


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
    ending: Sequence[AgentOrShellInFolder] | None = None,
    *,
    committed: bool = False,
    consent: RemovalConsent = NO_CONSENT,
) -> str:
    """Return why `worktree-clean` would keep a worktree, or "" if it would remove it.

    If `ending` is given, assume that the merge is done and that the agents and shells in `ending` have exited.
    """
    if all(tree.path != other.path for other in repo.linked):
        return "it is the project's main folder"
    sessions = registry.read_registry(home)
    known = None if isinstance(sessions, registry.RegistryReadFailed) else sessions
    as_merged = ending is not None or git.is_known_ancestor(tree.path, "HEAD", git.to_full_ref_name(target))
    state = remove_worktree.read_worktree_state_for_removal(
        repo, tree, known, home.clock.now(), target, as_merged=as_merged
    )
    if ending is not None:
        handles = {item.handle for item in ending}
        state = state._replace(live=tuple(item for item in state.live if item not in handles))
    if committed and state.changes:
        state = state._replace(changes=state.changes._replace(changed=0, untracked=0))
    cwd = "/"
    with suppress(OSError):
        cwd = os.getcwd()
    reasons = [worktrees.find_removal_blocker(state, cwd, named=True, ignored=True)]
    if state.origin:
        reasons.append(consent.describe_other_ignored_files(state))
    if any(reasons):
        return "; ".join(filter(None, reasons))
    return (
        remove_worktree.find_reason_to_keep_parent_worktree(repo, tree, target)
        or remove_worktree.find_hidden_reason_to_keep_worktree(tree.path, [item.row for item in ending or ()])
        or teardown.find_blocker(tree.path, consent.teardown)
    )


def list_ignored_files_to_lose(folder: str) -> tuple[str, ...]:
    """Name the ignored files that exist only in a worktree of ours, as its reason to stay does. Raises RefusedError."""
    top = git.read_output(folder, "rev-parse", "--show-toplevel")
    if not os.path.exists(f"{git.find_git_folder(top)}/{worktrees.ORIGIN_FILE}"):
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
        repo = git.find_repository(source.path)
        reason = find_reason_to_keep_worktree(context.home, repo, source, target, confirmed, consent=consent)
        if reason:
            raise RefusedError(reason)
    for row in sorted(confirmed_rows):
        try:
            context.end_row(row)
        except RefusedError:
            if any(occupant.row == row for occupant in context.list_occupants()):  # a side shell ends with its agent
                raise
    if confirmed_rows:
        remove_worktree.wait_until_folder_is_unused(context.home.clock, source.path)
    repo = git.find_repository(source.path)
    if source not in repo.linked:
        raise RefusedError(f"{source.branch} has changed since")
    reason = find_reason_to_keep_worktree(context.home, repo, source, target, consent=consent)
    if reason:
        raise RefusedError(reason)
    remove_worktree.tear_down(context.home.clock, source.path, consent.teardown)
    reason = remove_worktree.remove_worktree_and_branch(repo, source)
    return f"Removed its worktree; the branch stays: {reason}" if reason else "Removed its worktree and branch"
