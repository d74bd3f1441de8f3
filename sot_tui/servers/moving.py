"""At home: moves a branch to the work that has arrived from a server. Raises SotError or OSError."""

from sot_tui.command_types.copy_values import INCOMING_REFS
from sot_tui.git import repos, runner
from sot_tui.git.merges import fast_forward, hooks, inspection, plan as plans, records, target as targets
from sot_tui.git.untrusted import lfs
from sot_tui.git.untrusted.values import Remedy
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.git.merges.context import MergeContext
lazy from sot_tui.git.merges.pending.offers import Offer

_LISTED_FILES = 3


def inspect_checkout(
    context: MergeContext, project: str, branch: str, offer: Offer, *, is_new: bool
) -> targets.TargetCheckout:
    """Say where the branch is checked out, and why it cannot move to the offer now."""
    if in_lfs := lfs.list_added_content(project, offer.old, offer.new):
        names = join_names_with_limit(in_lfs, _LISTED_FILES)
        blocker = f"This work adds content for Git LFS, which sot-tui cannot bring from a server: {names}"
        return targets.TargetCheckout(blocker=blocker, remedy=Remedy.WITHDRAW)
    if is_new:
        return targets.TargetCheckout()
    repo = plans.find_repository(project)
    if unsafe := targets.find_unsafe_checkout(repo, branch, offer.old, offer.new):
        return unsafe
    changes = inspection.list_changed_paths(project, offer.old, offer.new)
    return targets.inspect_target_checkout(repo, branch, changes, context.list_occupants())


def move_branch(project: str, record: records.MergeRecord, folder: str, *, is_new: bool) -> None:
    """Fast-forward the record's target, which is checked out in `folder` if that is given, or create it."""
    options = hooks.list_options_without_hooks(project, folder)
    source = f"the work from {record.machine}"
    if folder:
        changes = inspection.list_changed_paths(project, record.old, record.new)
        fast_forward.fast_forward_checked_out_branch(
            folder, record.target, record.old, record.new, source, changes, options
        )
    else:
        expected = "" if is_new else record.old
        update = ("update-ref", "-m", f"merge {source}", f"refs/heads/{record.target}", record.new, expected)
        runner.read_git(project, *options, *update)
    for ref in runner.read_git(project, "for-each-ref", "--format=%(refname)", INCOMING_REFS).split():
        if repos.is_known_ancestor(project, f"{ref}^", record.new):  # also an earlier attempt at these tasks
            runner.read_git(project, *options, "update-ref", "-d", ref)
