"""On a server: makes a copy's branch the same as at home, and ends the offer that this decides.

Every step can be repeated, since home sends the branch again after a broken connection. The server's own commits and
edits are never overwritten. The functions raise SotError or OSError.
"""

import os
import tempfile
from contextlib import suppress

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.plurals import pluralize
from sot_tui.command_types.copy_values import INCOMING_REFS, BranchUpdate, name_branch_for_own_work
from sot_tui.git import checkout, copies, repos, runner
from sot_tui.git.decisions import guard
from sot_tui.git.merges import (
    fast_forward,
    inspection,
    locking,
    plan as plans,
    planning,
    records,
    steps,
    target as targets,
)
from sot_tui.git.merges.pending import offering, offers
from sot_tui.git.merges.pending.offers import Offer, OfferedTask
from sot_tui.git.outcomes import recording
from sot_tui.git.remove_worktree import RemovalConsent
from sot_tui.servers import lfs, settings
from sot_tui.servers.creating import require_copy
from sot_tui.servers.surveying import count_own_commits
lazy from sot_tui.git.merges.context import MergeContext


def find_undone_landing(update: BranchUpdate) -> str | None:
    """Return the commit at which the copy's branch is, if that is the result of a landing that home has undone."""
    tip = plans.read_branch_tip(update.folder, update.branch)
    return tip if tip in update.undone and not repos.is_known_ancestor(update.folder, tip, update.commit) else None


def receive_branch(context: MergeContext, update: BranchUpdate) -> dict[str, str]:
    """Return what has become of each task that has now landed, by its folder."""
    folder = update.folder
    common = f"{folder}/.git"
    settings.apply_settings(folder, require_copy(folder), dict(update.settings))
    lfs.keep_pointers(folder)
    tip = plans.read_branch_tip(folder, update.branch)
    is_current = tip == update.commit == require_copy(folder).sent.get(update.branch)
    if is_current and folder not in offers.read_offers(os.environ):
        return {}  # taking the lock would interrupt a check
    with locking.lock_repository(context, common, folder):
        _move_branch(context, update)
        copy = require_copy(folder)
        copies.write_copy(common, copy.replace(sent={**copy.sent, update.branch: update.commit}))
        _keep_only_incoming_ref(folder, update.commit)
        offer = offers.read_offers(os.environ).get(folder)
        if offer is None:
            return {}
        if not repos.is_known_ancestor(folder, offer.new, update.commit):
            if _is_outdated(context, offer):
                offering.end_offer(folder)
            return {}
        _record_landing(context, offer, update.branch)
    landed = f"Landed on {update.branch} of {offer.home}"
    messages = {
        task.folder: ". ".join(filter(None, (landed, _clean_up(context, task, update.branch)))) for task in offer.tasks
    }
    offering.end_offer(folder)  # last, so that an interrupted clean-up is taken up again
    return messages


def _list_incoming_refs(folder: str) -> list[str]:
    return runner.read_git(folder, "for-each-ref", "--format=%(refname)", INCOMING_REFS).split()


def _keep_only_incoming_ref(folder: str, commit: str) -> None:
    """Keep one ref that home knows. Otherwise git sends the whole history again once the branch has own commits."""
    kept = f"{INCOMING_REFS}/{commit}"
    runner.read_git(folder, "update-ref", kept, commit)
    for ref in _list_incoming_refs(folder):
        if ref != kept:
            runner.read_git(folder, "update-ref", "-d", ref)


def _check_out_first_branch(folder: str, branch: str, commit: str) -> None:
    if os.listdir(folder) != [".git"]:
        for ref in _list_incoming_refs(folder):
            _delete_files_of_failed_checkout(folder, ref)
    result = runner.run_git(folder, "checkout", "--quiet", "-B", branch, commit, "--", timeout=runner.WRITE_TIMEOUT_S)
    if not result.ok:
        raise RefusedError(result.error)


def _delete_files_of_failed_checkout(folder: str, ref: str) -> None:
    """Delete the untracked files that are exactly as in `ref`. Git would refuse to overwrite them."""
    untracked = set(runner.read_git_entries(folder, "ls-files", "--others", "-z"))
    with tempfile.TemporaryDirectory() as temporary:
        index = {"GIT_INDEX_FILE": f"{temporary}/index"}
        runner.read_git(folder, "read-tree", ref, extra_env=index)
        sent = set(runner.read_git_entries(folder, "ls-files", "-z", extra_env=index))
        edited = set(runner.read_git_entries(folder, "ls-files", "--modified", "-z", extra_env=index))
    for name in (untracked & sent) - edited:
        os.unlink(f"{folder}/{name}")


def _move_branch(context: MergeContext, update: BranchUpdate) -> None:
    folder, branch, commit = update.folder, update.branch, update.commit
    runner.read_git(folder, "rev-parse", "--verify", f"{commit}^{{commit}}")
    tip = plans.read_branch_tip(folder, branch)
    if tip == commit:
        return
    if not runner.run_git(folder, "rev-parse", "-q", "--verify", "HEAD").ok:  # the first branch is the one to check out
        _check_out_first_branch(folder, branch, commit)
        return
    own_count = count_own_commits(folder, branch, commit, require_copy(folder).sent.get(branch))
    if own_count and not update.sets_own_work_aside:
        raise RefusedError(f"its {branch} has {pluralize(own_count, 'commit')} of its own")
    changes = inspection.list_changed_paths(folder, tip, commit) if tip else ()
    state = targets.inspect_target_checkout(repos.find_repository(folder), branch, changes, context.list_occupants())
    if state.blocker:
        raise RefusedError(state.blocker)
    if state.interrupted:
        fast_forward.undo_interrupted_fast_forward(state.folder)
    kept = name_branch_for_own_work(branch, tip)
    if own_count and plans.read_branch_tip(folder, kept) != tip:
        runner.read_git(folder, "branch", "--no-track", kept, tip)
    if state.folder:
        fast_forward.rewind_branch(state.folder, branch, tip, commit, "sent from home")
    else:
        runner.read_git(folder, "update-ref", "-m", "sent from home", f"refs/heads/{branch}", commit, tip)


def _is_outdated(context: MergeContext, offer: Offer) -> bool:
    """Return whether an offer's target has moved, or the user has rejected one of its tasks since."""
    if plans.read_branch_tip(offer.repository, offer.target) != offer.old:
        return True
    present = (checkout.find_checkout(task.folder) for task in offer.tasks if os.path.isdir(task.folder))
    return any(guard.read_rejection(context.home.disk, work_tree, offer.target) for work_tree in present)


def _is_as_offered(task: OfferedTask) -> bool:
    return os.path.isdir(task.folder) and runner.read_git_or_empty(task.folder, "rev-parse", "HEAD") == task.tip


def _record_landing(context: MergeContext, offer: Offer, branch: str) -> None:
    common = f"{offer.repository}/.git"
    if branch != offer.target:  # home has made a new branch of it
        merges = (merge for merge in records.read_merge_records(context.home, common) if merge.new == offer.new)
        records.add_merge_records(context.home, common, [merge.replace(target=branch) for merge in merges])
    for task in filter(_is_as_offered, offer.tasks):
        if task.has_work or task.is_to_be_removed:
            landing = recording.Landing(
                target=branch,
                result=offer.new,
                has_moved_target=True,
                has_work=task.has_work,
                title=task.title,
                commits=task.commits,
            )
            with suppress(SotError, OSError):  # the landing stands, and git tells of it when it is next asked
                recording.record_landing(task.folder, landing)


def _clean_up(context: MergeContext, task: OfferedTask, branch: str) -> str:
    """Remove a landed task's worktree, if the user has agreed to that and it is still safe. Return a sentence."""
    if not os.path.lexists(task.folder):
        return ""
    consent = RemovalConsent(task.ignored, task.teardown)
    try:
        plan = planning.plan_merge(context.home, task.folder, context.list_occupants(), branch, consent=consent)
    except (SotError, OSError) as error:
        return f"Its folder stays: {describe_error(error)}"
    if plan.commit_subjects or plan.source.head != task.tip:
        return f"Its folder stays: {task.branch} has changed since"
    rows = tuple(occupant for occupant in plan.rows if occupant.row in task.rows)
    options = plans.MergeOptions(plans.MERGE, clean=task.is_to_be_removed)
    return steps.clean_up_landed_merge(context, plan.replace(rows=rows), options)
