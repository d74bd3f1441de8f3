"""Ends a landing in a server's copy: its result is kept for home to fetch, and nothing moves or is removed yet.

`servers/receiving.py` does the rest once home has the result.
"""

import os
from collections.abc import Sequence

from sot_tui.base.errors import RefusedError
from sot_tui.git import repos, runner
from sot_tui.git.merges import locking, moving, wording
from sot_tui.git.merges.context import MergeContext, MergeResult, MergeStage
from sot_tui.git.merges.moving import BuiltTask
from sot_tui.git.merges.pending import offers
from sot_tui.git.merges.pending.offers import OFFERED_REFS, Offer, OfferedTask


def offer_chain(context: MergeContext, chain: Sequence[BuiltTask], old: str, home: str) -> MergeResult:
    """Offer the chain's last commit, in place of any earlier offer. Return the result of each of its tasks.

    The caller holds the repository's lock.
    """
    plan = chain[-1].plan
    new = chain[-1].built.commit
    repository = os.path.realpath(plan.repo.main.path)
    context.begin_stage(MergeStage.LANDING)
    moving.record_merges(context, chain, old)
    runner.read_git(repository, "update-ref", f"{OFFERED_REFS}/{new}", new)
    tasks = tuple(map(_describe_task, chain))
    check = plan.settings.check if all(task.options.check for task in chain) else ""
    _replace_offer(repository, Offer(repository, home, plan.target, old, new, context.home.clock.now(), tasks, check))
    return MergeResult(
        ok=True, message=f"Ready for {home} to fetch into its {plan.target}", commit=new, is_offered=True
    )


def find_offer(folder: str) -> Offer | None:
    """Return the offer of the repository that `folder` is in."""
    stored = offers.read_offers(os.environ)
    return stored.get(os.path.realpath(repos.find_repository(folder).main.path)) if stored else None


def describe_withdrawal(offer: Offer) -> tuple[str, tuple[tuple[str, str], ...]]:
    facts = (("Tasks", "They stay as they were before you merged them"), ("Moves", "No branch, on either machine"))
    return f"Withdraw the landing that waits for {offer.home}", facts


def withdraw_offer(context: MergeContext, shown: Offer) -> str:
    """Take the repository's lock, end the offer, and return a sentence. Raises SotError or OSError."""
    with locking.lock_repository(context, f"{shown.repository}/.git"):
        if find_offer(shown.repository) != shown:
            raise RefusedError("That landing no longer waits. Look again")
        end_offer(shown.repository)
    return f"Withdrew the landing that waited for {shown.home}"


def end_offer(repository: str) -> None:
    """Forget a copy's offer. Unless it has landed, its tasks are as they were before it."""
    _replace_offer(repository, None)


def _replace_offer(repository: str, offer: Offer | None) -> None:
    offers.replace_offer(os.environ, repository, offer)
    for ref in runner.read_git(repository, "for-each-ref", "--format=%(refname)", OFFERED_REFS).split():
        if not (offer and ref.endswith(offer.new)):
            runner.read_git(repository, "update-ref", "-d", ref)


def _describe_task(task: BuiltTask) -> OfferedTask:
    plan = task.plan
    return OfferedTask(
        folder=plan.source.path,
        branch=plan.source.branch,
        tip=plan.source.head,
        title=task.options.subject,
        has_work=task.has_own_work,
        commits=task.own_commits,
        turn=next((occupant.turn for occupant in plan.rows if occupant.turn), None),
        is_to_be_removed=wording.will_remove_worktree(plan, task.options),
        rows=tuple(occupant.row for occupant in plan.rows),
        ignored=plan.consent.ignored,
        teardown=plan.consent.teardown,
    )
