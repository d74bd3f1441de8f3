"""`sot-tui merge --undo`: takes back the last landing, or withdraws a combined pull request."""

import os
from collections.abc import Callable, Iterable
from functools import partial

from sot_tui.base.errors import ExitCode, RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.worktree.asking import find_engine_for_user
from sot_tui.cli.commands.worktree.merge_plan_text import print_plan
from sot_tui.cli.shared import agent_lookup
from sot_tui.cli.shared.console import print_result
from sot_tui.fleet.reading.current import update_engine
from sot_tui.git.merges import undo
from sot_tui.git.merges.pending import offering
from sot_tui.git.merges.pending.expectation import RESUMES_LABEL
from sot_tui.git.pulls.cache import PullRequestCache
from sot_tui.git.pulls.combined import following
from sot_tui.history.merge_status import locate_removed_worktree
from sot_tui.identity import session_identity
from sot_tui.servers.undoing import undo_landing
lazy from sot_tui.base import options
lazy from sot_tui.client.local_engine import LocalEngineClient
lazy from sot_tui.command_types.merges import PlanMergeUndo, UndoMerge
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.git.merges.context import MergeContext

_UNDO_SECS = 600.0
"""How long to wait for the engine to undo a merge."""


class UndoCommand:
    """One run of the command. `confirm` asks the user about the plan with the given title."""

    def __init__(
        self, context: MergeContext, fleet: Fleet, args: options.ParsedArgs, confirm: Callable[[str], bool]
    ) -> None:
        self._context = context
        self._home = context.home
        self._fleet = fleet
        self._args = args
        self._confirm = confirm

    def run(self, machine: str = "") -> int:
        """Take back the repository's last landing, or withdraw the combined pull request of the named agent.

        A named agent must have been part of that landing. With `machine`, the landing must have come from there.
        """
        folder = session_identity.get_working_folder()
        if machine:
            return self._undo_landing_from(machine, folder)
        agent_folder = ""
        if self._args.positionals:
            agent = agent_lookup.resolve_agent(self._home, self._fleet, self._args.positionals[0])
            combined = PullRequestCache(self._home, os.environ).read().find_combined_request(agent.work_folder)
            if combined:
                title, facts = following.describe_withdrawal(combined)
                return self._withdraw(title, facts, lambda: following.withdraw_request(self._context, combined).summary)
            agent_folder = os.path.realpath(agent_lookup.require_local_agent_folder(agent))
            if os.path.isdir(agent_folder):
                folder = agent_folder
            else:  # the merge has removed its worktree
                _, repository = locate_removed_worktree(agent_folder)
                folder = repository or folder
        if offer := offering.find_offer(folder):
            return self._withdraw(
                *offering.describe_withdrawal(offer), partial(offering.withdraw_offer, self._context, offer)
            )
        plan = undo.plan_undo(self._home, folder, self._context.list_occupants())
        # The trailing slashes let the agent's folder match a landed worktree or any folder inside it.
        landed_folders = tuple(f"{os.path.realpath(record.folder)}/" for record in plan.landing)
        if agent_folder and not f"{agent_folder}/".startswith(landed_folders):
            raise RefusedError(f"The last merge was that of {plan.subject}, and only the last can be undone")
        return self._confirm_and_undo(plan)

    def _undo_landing_from(self, machine: str, folder: str) -> int:
        plan = undo.plan_undo(self._home, folder, self._context.list_occupants())
        if plan.record.machine != machine:
            raise RefusedError(
                f"The last landing did not come from {machine}: it is the {plan.record.method} of {plan.subject} "
                f"into {plan.record.target}. Only the last can be undone, and `sot-tui merge --undo` does that"
            )
        return self._confirm_and_undo(plan)

    def _confirm_and_undo(self, plan: undo.UndoPlan) -> int:
        """Show the plan, ask, and undo the merge. The engine does the undo only if it has an agent to resume."""
        engine = find_engine_for_user(self._home, _UNDO_SECS)
        engine_facts = _fetch_undo_facts(engine, plan.repo.main.path) if engine else []
        resumes_agent = RESUMES_LABEL in dict(engine_facts)
        title = undo.format_undo_title(plan)
        print_plan(title, engine_facts if resumes_agent else undo.describe_undo(plan))
        if plan.blocker:
            raise RefusedError(plan.blocker)
        if self._args.has_option("--dry-run"):
            return ExitCode.OK
        if not self._confirm(title):
            raise RefusedError("Cancelled. Nothing was undone")
        if engine and resumes_agent:
            text = engine.run(UndoMerge(plan.repo.main.path, plan.record.new)).message
        else:
            result = undo_landing(self._context, plan)
            if not result.ok:
                raise RefusedError(result.message)
            text = result.message
            update_engine(self._home, os.environ, [record.folder for record in plan.landing])
        print_result(sanitize_line(text))
        return ExitCode.OK

    def _withdraw(self, title: str, facts: Iterable[tuple[str, str]], withdraw: Callable[[], str]) -> int:
        print_plan(title, list(facts))
        if self._args.has_option("--dry-run"):
            return ExitCode.OK
        if not self._confirm(title):
            raise RefusedError("Cancelled. Nothing was withdrawn")
        print_result(sanitize_line(withdraw()))
        update_engine(self._home, os.environ)
        return ExitCode.OK


def _fetch_undo_facts(engine: LocalEngineClient, repository: str) -> list[tuple[str, str]]:
    """Return the engine's plan for the undo as (label, text) lines. Empty if it refuses: the undo needs no engine."""
    try:
        return list(engine.ask(PlanMergeUndo(repository)).facts)
    except RefusedError:
        return []
