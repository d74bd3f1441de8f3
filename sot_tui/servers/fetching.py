"""At home: fetches what a server offers, describes it from the fetched commits alone, and lands it on a branch here.

The branch is only fast-forwarded, once the user's commit hooks agree. The server is told last, and cleans up only then.
If it cannot be told, it learns with the next branch that is sent. Raises SotError or OSError.
"""

import os
from functools import cached_property

from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.plurals import pluralize
from sot_tui.command_types.arrival_values import Arrival
from sot_tui.command_types.copy_values import INCOMING_REFS, Survey, SurveyQuestion
from sot_tui.git import repos, runner
from sot_tui.git.merges import fast_forward, locking, plan as plans, records, target as targets
from sot_tui.git.untrusted.values import Remedy
from sot_tui.servers import arrival, gone_branches, moving, outcomes, plan_warnings, sending
from sot_tui.servers.vetting import ArrivedWork
lazy from sot_tui.git.merges.context import MergeContext
lazy from sot_tui.git.merges.pending.offers import Offer
lazy from sot_tui.servers.connection import Server
lazy from sot_tui.servers.links import Link

_LAND_AGAIN = "To land on an existing branch, withdraw this landing, and merge again with that branch as the target"
_FIX_THERE = (
    "Nothing has landed. To have an agent fix that, first withdraw the landing: sot-tui --on {machine} merge --undo"
)


class FetchedOffer:
    """The offer that a copy has now, with its commits fetched. `into` is a new branch, in place of its target.

    If the target was deleted here, `into` may also be a branch that is where the target was.
    """

    def __init__(
        self, context: MergeContext, server: Server, link: Link, into: str = "", *, runs_hooks: bool = True
    ) -> None:
        link = sending.require_link(link.project, link.machine)  # a branch may have been sent since it was read
        self._context = context
        self._server = server
        self._link = link
        self._runs_hooks = runs_hooks
        self._project = link.project
        self._survey = sending.survey_copy(server, link, SurveyQuestion(link.copy))
        if self._survey.offer is None:
            raise RefusedError(f"{server.name} has nothing to fetch for {os.path.basename(link.project)}")
        self._offer: Offer = self._survey.offer
        self._target = gone_branches.find_sent_branch(link, self._offer.target)
        if into and not _is_branch_name(link.project, into):
            raise RefusedError(f"{into} cannot be the name of a branch")
        self._branch = into or self._target.present_name or ""
        """Empty until the user names one in place of a deleted target."""
        self._is_new_branch = self._branch != self._target.present_name
        if self._target.present_name is None and plans.read_branch_tip(link.project, into) == self._offer.old:
            self._is_new_branch = False

    def describe(self) -> Arrival:
        """Fetch the offer, and say what landing it would do. One that has landed or cannot land any more is ended."""
        offer = self._offer
        target = self._target
        if holder := self._find_branch_with_offer():
            message = f"{holder} has the work from {self._server.name} already{self._tell_server(holder)}"
            return Arrival(message, (), offer.new, has_landed=True)
        if not self._branch:
            title = f"Land the work from {self._server.name}"
            return Arrival(title, (), offer.new, self._explain_deleted_target(), remedy=Remedy.NEW_BRANCH)
        if not self._starts_from_our_commit():
            if target.commit is None:
                raise RefusedError(f"{target.name} was deleted here, and its last commit is not known. {_LAND_AGAIN}")
            self._send_target(target.commit)
            message = f"{target.present_name or target.name} has moved since, so the tasks must land again"
            return Arrival(message, (), offer.new, is_outdated=True)
        if self._send_target(offer.old).offer != offer:
            raise RefusedError("That landing is withdrawn, since one of its tasks was rejected or landed anew")
        self._server.fetch_offer(self._project, self._link.copy, offer.new, offer.old)
        self._require_fetched()
        state = self._inspect_checkout()
        kind = "the new branch " if self._is_new_branch else ""
        title = f"Land the work from {self._server.name} on {kind}{self._branch}"
        weaker = plan_warnings.list_weaker_guards(self._server, self._link)
        arrived = arrival.describe_arrival(self._project, title, offer, state, weaker)
        return arrived.replace(facts=(*self._describe_hooks(), *self._describe_start(), *arrived.facts))

    def land(self, shown_commit: str) -> str:
        """Move the branch to the commit that the user was shown, and return a sentence."""
        offer = self._offer
        if offer.new != shown_commit:
            raise RefusedError(f"{self._server.name} offers other work now")
        if not self._branch:
            raise RefusedError(self._explain_deleted_target())
        self._require_fetched()
        common = repos.find_common_git_folder(self._project)
        with locking.lock_repository(self._context, common, self._project):
            if not self._find_branch_with_offer():
                self._move_branch(common)
            folders = {task.folder for task in offer.tasks if task.has_work}
            landed = (task for task in self._survey.tasks if task.folder in folders)
            outcomes.record_landed_tasks(self._link, landed, self._branch, offer.new)
        message = f"Landed {pluralize(len(folders), 'task')} from {self._server.name} on {self._branch}"
        text = f"{message} ({offer.old[:12]}..{offer.new[:12]})"
        records.log_merge_event(self._context, self._project, text, succeeded=True)
        return message + self._tell_server(self._branch)

    def _explain_deleted_target(self) -> str:
        return (
            f"{self._target.name} was deleted here. Put the work on a new branch, "
            "or withdraw this landing and merge into another branch"
        )

    def _starts_from_our_commit(self) -> bool:
        """A new branch needs no second landing after the target has moved on. It starts from the earlier commit."""
        commit = self._target.commit
        if commit is None:
            return False
        if self._is_new_branch:
            return repos.is_known_ancestor(self._project, self._offer.old, commit)
        return commit == self._offer.old

    def _send_target(self, commit: str) -> Survey:
        branch = sending.ProjectBranch(self._project, self._target.name, commit)
        return sending.send_branch(self._server, self._link, branch)

    @cached_property
    def _work(self) -> ArrivedWork:
        return ArrivedWork(self._project, self._branch, self._offer)

    def _has_hooks_to_run(self) -> bool:
        return self._runs_hooks and bool(self._work.list_hooks())

    def _will_run_hooks(self) -> bool:
        return self._has_hooks_to_run() and self._work.can_be_checked_out()

    def _describe_hooks(self) -> tuple[tuple[str, str], ...]:
        names = ", ".join(self._work.list_hooks())
        if self._will_run_hooks():
            return (("Hooks", f"Once you confirm, these run here on the arrived files, with your rights: {names}"),)
        return (("Skips", f"Your hooks: {names}"),) if names else ()

    def _describe_start(self) -> tuple[tuple[str, str], ...]:
        if self._target.present_name or not self._is_new_branch:
            return ()
        return (("Starts", gone_branches.describe_start(self._project, self._target, self._offer.old)),)

    def _find_branch_with_offer(self) -> str | None:
        """Return the branch on which the offer has landed here, if it has."""
        merges = records.read_merge_records(self._context.home, repos.find_common_git_folder(self._project))
        chosen = (merge.target for merge in merges if merge.machine and merge.new == self._offer.new)
        for branch in filter(None, dict.fromkeys((self._target.present_name, *chosen))):
            if repos.is_known_ancestor(self._project, self._offer.new, f"refs/heads/{branch}"):
                return branch
        return None

    def _require_fetched(self) -> None:
        offer = self._offer
        fetched = runner.read_git_or_empty(self._project, "rev-parse", "-q", "--verify", f"{INCOMING_REFS}/{offer.new}")
        if fetched != offer.new or not repos.is_known_ancestor(self._project, offer.old, offer.new):
            raise RefusedError(f"What {self._server.name} sent is not built on your {self._target.name}")

    def _inspect_checkout(self) -> targets.TargetCheckout:
        is_taken = self._is_new_branch and plans.read_branch_tip(self._project, self._branch)
        if is_taken:
            return targets.TargetCheckout(blocker=f"There is a branch {self._branch} already. {_LAND_AGAIN}")
        if private := self._work.find_blocker():
            return targets.TargetCheckout(blocker=private, remedy=Remedy.WITHDRAW)
        is_new = self._is_new_branch
        state = moving.inspect_checkout(self._context, self._project, self._branch, self._offer, is_new=is_new)
        if not (state.blocker or is_new) and self._has_hooks_to_run() and not self._work.can_be_checked_out():
            blocker = "Your hooks cannot judge this work, since git would run its code when it checks the files out"
            return state.replace(blocker=blocker, remedy=Remedy.NEW_BRANCH)
        return state

    def _require_movable_branch(self) -> targets.TargetCheckout:
        has_moved = not self._is_new_branch and plans.read_branch_tip(self._project, self._branch) != self._offer.old
        if has_moved or not self._starts_from_our_commit():
            moved = self._target.present_name or self._branch
            raise RefusedError(f"{moved} has moved meanwhile, so nothing has landed")
        state = self._inspect_checkout()
        if state.interrupted and not state.blocker:
            fast_forward.undo_interrupted_fast_forward(state.folder)
            state = self._inspect_checkout()
        if state.blocker:
            raise RefusedError(state.blocker)
        return state

    def _move_branch(self, common: str) -> None:
        offer = self._offer
        context = self._context
        name = self._server.name
        state = self._require_movable_branch()
        if self._will_run_hooks():
            try:
                self._work.run_hooks(context)
            except RefusedError as error:
                raise RefusedError(f"{error.message.rstrip('.')}. {_FIX_THERE.format(machine=name)}") from error
            state = self._require_movable_branch()  # the user may have gone on working while they ran
        record = records.MergeRecord(
            id=os.urandom(8).hex(),
            at=format_timestamp(context.home.clock.now()),
            requester=context.requester,
            method=plans.MERGE,
            branch="",
            tip=offer.new,
            folder="",
            target=self._branch,
            old=offer.old,
            new=offer.new,
            machine=name,
        )
        records.add_merge_records(context.home, common, [record])
        moving.move_branch(self._project, record, state.folder, is_new=self._is_new_branch)

    def _tell_server(self, branch: str) -> str:
        """Have the server clean up. Return what to add to the message if that fails."""
        try:
            sending.send_branch(self._server, self._link, sending.find_branch(self._project, branch))
        except (SotError, OSError) as error:
            return f". {self._server.name} has not cleaned up yet, and does at the next fetch: {describe_error(error)}"
        return ""


def _is_branch_name(project: str, name: str) -> bool:
    is_plain = not name.startswith("-") and name != "HEAD"
    return is_plain and runner.run_git(project, "check-ref-format", f"refs/heads/{name}").ok
