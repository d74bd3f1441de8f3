"""`sot-tui merge` for another machine. If the work is in the copy of a project here, it lands on the branch here."""

import os
from collections.abc import Callable, Sequence
from contextlib import closing
from functools import partial

from sot_tui.base.errors import ExitCode, RefusedError, describe_error
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.machines import copy_links, sent_projects
from sot_tui.cli.commands.machines.arrived_work import confirm_arrival, undo_landing_of_server
from sot_tui.cli.commands.machines.on_machine import run_on_remote_machine
from sot_tui.cli.commands.worktree.merge_fleet import list_running_agents_and_shells
from sot_tui.cli.commands.worktree.merge_plan_text import print_plan
from sot_tui.cli.commands.worktree.merge_usage import SELECTING_OPTIONS
from sot_tui.cli.shared.command_output import CommandOutputForwarder
from sot_tui.cli.shared.console import print_result, print_stderr
from sot_tui.cli.shared.planned import project_question
from sot_tui.cli.shared.planned.connection import PlanConnection
from sot_tui.comm.home import get_current_comm_home
from sot_tui.command_types.copy_values import Survey, SurveyQuestion
from sot_tui.git.branches import refs
from sot_tui.git.merges import plan as plans
from sot_tui.git.merges.context import MergeContext
from sot_tui.git.runner import GitReader
from sot_tui.servers import gone_branches, sending
from sot_tui.servers.fetching import FetchedOffer
lazy from sot_tui.base import options
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.git.merges.pending.offers import Offer
lazy from sot_tui.servers.connection import Server
lazy from sot_tui.servers.links import Link

_MAX_LANDINGS = 3
"""How often the tasks land again if the branch here keeps moving."""


def merge_on_machine(
    machine: RemoteMachine, argv: list[str], args: options.ParsedArgs, merge_here: Callable[[list[str]], int]
) -> int:
    """Run `merge` with these valid arguments for a machine, and return the exit code. Raises SotError."""
    if copy_links.may_have_copy(machine.name):
        try:
            with sent_projects.open_server(get_current_comm_home(), machine.name) as server:
                may_ask = _may_ask(args) and not args.has_option("--dry-run")
                if link := copy_links.find_link(server, args.positionals, may_ask=may_ask):
                    return _ServerMerge(server, link, machine, argv, args).run(merge_here)
        except OSError as error:
            raise RefusedError(describe_error(error)) from error
    code = run_on_remote_machine(machine, ["merge", *argv])
    if code == ExitCode.FAILED and args.has_option(*SELECTING_OPTIONS, "--undo") and not args.positionals:
        print_stderr(
            f"note: this ran in the home folder of {machine.name}, and not in its projects. "
            "Name the agents, or run it in a project that you have sent there"
        )
    return code


def _may_ask(args: options.ParsedArgs) -> bool:
    return os.isatty(0) and not args.has_option("--yes")


def _without_target(argv: list[str]) -> list[str]:
    words = (word for before, word in zip(["", *argv], argv, strict=False) if before != "--into")
    return [word for word in words if word.partition("=")[0] != "--into"]


class _ServerMerge:
    """One run of the command: send the newest commits, land in the copy, fetch, and fast-forward."""

    def __init__(
        self, server: Server, link: Link, machine: RemoteMachine, argv: list[str], args: options.ParsedArgs
    ) -> None:
        self._server = server
        self._link = link
        self._machine = machine
        self._args = args
        self._may_ask = _may_ask(args)
        into = args.values_by_option_name.get("--into", "")
        is_local_branch = bool(into and plans.read_branch_tip(link.project, into))
        self._target = into if is_local_branch else ""
        self._new_branch = "" if is_local_branch else into
        self._argv = _without_target(argv) if self._new_branch else argv

    def run(self, merge_here: Callable[[list[str]], int]) -> int:
        if self._args.has_option("--undo"):
            return self._undo(merge_here)
        if not (self._target or self._new_branch):
            self._refuse_if_deleted(self._survey().open_targets)
        if self._args.has_option("--dry-run"):
            print_stderr(f"note: a dry run sends no commit, so it builds on what {self._server.name} has")
            return self._run_there()
        for _ in range(_MAX_LANDINGS):
            sent_projects.send_targets(self._server, self._link, self._target, may_ask=self._may_ask)
            self._settle_commands()
            earlier = self._read_offer()
            code = self._run_there()
            offer = self._read_offer()
            if offer is None or offer == earlier:
                return code
            if not self._new_branch:
                self._refuse_if_deleted([offer.target])
            if self._fetch():
                return code
        raise RefusedError("The branch here keeps moving, so nothing has landed. Try again")

    def _settle_commands(self) -> None:
        """Sending may have given the copy a new check, which does not run after a turn until it is approved."""
        link = self._link
        with closing(PlanConnection(self._server.home, self._machine)) as connection:
            is_approved = project_question.is_check_approved(connection, link.copy)
            if self._may_ask and not is_approved:
                project_question.settle_copy(connection, link.project, link.copy, link.machine, agreed=None)
                is_approved = project_question.is_check_approved(connection, link.copy)
        if not is_approved:
            print_stderr(
                f"note: the project's check is not approved on {link.machine}, so its tasks count as not checked. "
                "In a terminal and without --yes, this offers to approve it"
            )

    def _run_there(self) -> int:
        return run_on_remote_machine(self._machine, ["merge", *self._argv], self._link.copy)

    def _survey(self) -> Survey:
        return sending.survey_copy(self._server, self._link, SurveyQuestion(self._link.copy))

    def _read_offer(self) -> Offer | None:
        return self._survey().offer

    def _refuse_if_deleted(self, targets: Sequence[str]) -> None:
        """Refuse if all of `targets` were deleted here. The server gets no other branch unless the user names it."""
        deleted = {branch.name for branch in gone_branches.list_deleted_branches(self._link)}
        gone = [target for target in targets if target in deleted]
        if not gone:
            return
        existing = refs.find_default_branch(GitReader(self._link.project)) or "BRANCH"
        advice = f"Add `--into {existing}` to land only their own changes there, or `--into NAME` for a new branch"
        if len(gone) == len(targets):
            raise RefusedError(f"The tasks started from {gone[0]}, which was deleted here. {advice}")
        print_stderr(sanitize_line(f"note: some tasks started from {gone[0]}, which was deleted here. {advice}", 600))

    def _fetch(self) -> bool:
        """Show what has arrived, ask, and land it. Return False if it has to land again on the server first."""
        home = self._server.home
        output = CommandOutputForwarder()
        context = MergeContext(
            home,
            lambda: list_running_agents_and_shells(home),
            end_row=lambda _: None,
            on_output=output.print_complete_lines,
            requester=f"the user (pid {home.procs.pid()})",
        )
        runs_hooks = not self._args.has_option("--no-verify")
        read_offer = partial(FetchedOffer, context, self._server, self._link, self._new_branch, runs_hooks=runs_hooks)
        arrival = read_offer().describe()
        print_plan(arrival.title, arrival.facts)
        if arrival.is_outdated or arrival.has_landed:
            return arrival.has_landed
        confirm_arrival(self._link, arrival, may_ask=self._may_ask)
        # The user may have taken long, so both sides are read again.
        with output:
            message = read_offer().land(arrival.commit)
        print_result(sanitize_line(message))
        return True

    def _undo(self, merge_here: Callable[[list[str]], int]) -> int:
        """Withdraw what waits to be fetched. What has landed is undone here, which also tells the server."""
        if self._read_offer():
            return self._run_there()
        return undo_landing_of_server(self._link, self._argv, merge_here)
