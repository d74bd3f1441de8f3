"""Undoes a landing. If that came from a server, it is undone here first, and the server then restores the tasks."""

import os

from sot_tui.base.errors import SotError, describe_error
from sot_tui.client.machines import stored
from sot_tui.command_types.copy_values import SurveyQuestion
from sot_tui.git.merges import undo
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeResult
from sot_tui.servers import links, outcomes, sending
from sot_tui.servers.connection import Server


def undo_landing(context: MergeContext, plan: undo.UndoPlan) -> MergeResult:
    """Undo the landing that the user was shown. Failures are returned, not raised."""
    record = plan.record
    if not record.machine:
        return undo.execute_undo(context, plan)
    result = None
    try:
        link = links.find_link_of_project(os.environ, os.path.realpath(plan.repo.main.path), record.machine)
        if link is None or not stored.find_machine(stored.list_machines(context.home, os.environ), link.machine):
            return _undo_here(context, plan)  # the user has removed that machine
        with Server(context.home, link.machine) as server:
            # A task that has started from the landing there would bring its work back.
            blocker = server.survey(SurveyQuestion(link.copy, record.target, undo_commit=record.new)).undo_blocker
            if blocker:
                return MergeResult(
                    ok=False, message=f"On {link.machine}: {blocker}", failure=MergeFailureReason.BLOCKED
                )
            result = _undo_here(context, plan)
            if result.ok:
                sending.send_branch(server, link, sending.find_branch(link.project, record.target))
                result = result.replace(message=f"{result.message}. Its tasks are back on {link.machine}")
            return result
    except (SotError, OSError) as error:
        if result is None:
            message = f"{describe_error(error)}; nothing was undone"
            return MergeResult(ok=False, message=message, failure=MergeFailureReason.ERROR)
        later = f"{record.machine} restores its tasks at your next plan or merge there: {describe_error(error)}"
        return result.replace(message=f"{result.message}. {later}")


def _undo_here(context: MergeContext, plan: undo.UndoPlan) -> MergeResult:
    result = undo.execute_undo(context, plan)
    if result.ok:
        outcomes.record_undone_tasks(plan.common, plan.record.new)
    return result
