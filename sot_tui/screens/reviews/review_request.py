"""Asks the user which agent should review some work, or whether to cancel its review."""

from sot_tui.agents import catalog
from sot_tui.agents.reviewers import NO_REVIEWER, rank_reviewers
from sot_tui.engine.client import CancelReview, ListFolders, RequestReview
from sot_tui.fleet.status.reviews import AFTER_CHECK, NO_REVIEW
from sot_tui.screens.dialogs.confirm import ChoiceDialog, ConfirmDialog
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.window_state import MachineState


async def request_or_cancel_review(screen: BaseScreen[None], machine: MachineState, line: AgentListEntry) -> None:
    """Offer to stop a pending review of an agent's work or, if there is none, ask which agent should review it."""
    folder = line.agent.work_folder
    review = machine.fleet.reviews.get(folder, NO_REVIEW)
    if review.is_pending:
        # A review that waits for the check can also be started at once, with the dialog's second button.
        start_now = "Review now" if review.state == AFTER_CHECK else ""
        dialog = ConfirmDialog(
            machine, f"Stop the review of {line.caption}?", (("Now", review.describe()),), "Stop", start_now
        )
        choice = await screen.push_screen_and_await_result(dialog)
        if choice:
            command = CancelReview(folder) if choice == 1 else RequestReview(folder, review.reviewer)
            await machine.run_and_report(command)
        return
    installed = await machine.client.run_command(ListFolders(""))
    reviewers = [catalog.get_agent_definition(key) for key in rank_reviewers(line.agent.kind, dict(installed.agents))]
    if not reviewers:
        machine.show_error(installed.error or NO_REVIEWER)
        return
    vendors = " or ".join(f"{reviewer.vendor} ({reviewer.name})" for reviewer in reviewers)
    replaces = " They replace those that you have not kept." if review.open_findings else ""
    facts = (
        ("Reviewer", "Reads a copy of the work, without the files that your rules deny. It cannot write."),
        (
            "Sent",
            (
                "Your prompts, the changes and the files it reads go to its provider in this project, "
                f"by default {vendors}."
            ),
        ),
        ("Findings", f"Arrive as draft comments.{replaces}"),
    )
    names = (reviewer.name for reviewer in reviewers)
    dialog = ChoiceDialog(machine, f"Who should review {line.caption}?", facts, *names)
    choice = await screen.push_screen_and_await_result(dialog)
    if choice:
        await machine.run_and_report(RequestReview(folder, reviewers[choice - 1].key))
