"""The fallback way to answer an agent: reads a dialog from its screen and answers it with keystrokes."""

import asyncio

from sot_tui.engine.answers.pending import parse_chosen_option_indexes
from sot_tui.engine.client import AnswerAgentRequest, AnswerDialog, CommandOutcome
from sot_tui.fleet import needs
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.requests import KEYS, PendingAgentRequest
from sot_tui.fleet.values.states import State
lazy from sot_tui.engine.terminals.dialogs import TerminalDialogController
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet


async def read_screen_dialogs_as_requests(
    dialogs: TerminalDialogController, rows: RowManager, fleet: Fleet, now: float
) -> dict[str, PendingAgentRequest]:
    """Read the dialogs on blocked agents' screens, and return each as a `PendingAgentRequest`, keyed by agent id.

    A dialog that cannot be read in full is left out. A request's id depends on the dialog's exact text and on when it
    opened.
    """

    async def read_agent_dialog_as_request(agent: AgentView) -> PendingAgentRequest | None:
        row = agent.row
        verdict = agent.status(now)
        if row is None or verdict.reported is not State.BLOCKED or agent.answerable_requests(now):
            return None
        dialog = await dialogs.read_parsed_dialog(rows, row.id, enlarge=True)
        if isinstance(dialog, str):
            return None
        request_id = needs.make_attention_item_id(row.id, verdict.since, dialog.lines)
        kind = row.screen_report.kind or row.report.kind or "dialog"
        labels = dialog.labels[: len(dialog.option_number_keys)]
        since = verdict.since or 0.0
        return PendingAgentRequest(
            id=request_id,
            session=row.id,
            channel=KEYS,
            since=since,
            kind=kind,
            title=verdict.summary,
            lines=dialog.lines,
            options=labels,
            effects=dialog.option_effects,
        )

    agents = get_roster(fleet)
    requests = await asyncio.gather(*map(read_agent_dialog_as_request, agents))
    return {agent.id: request for agent, request in zip(agents, requests, strict=True) if request}


async def answer_dialog_by_typing_keys(
    dialogs: TerminalDialogController, rows: RowManager, fleet: Fleet, now: float, command: AnswerAgentRequest
) -> CommandOutcome:
    """Type the answer to the on-screen dialog whose id is in `command`, or explain why it cannot be answered.

    Raises RefusedError if the answer is invalid for the dialog.
    """
    for request in (await read_screen_dialogs_as_requests(dialogs, rows, fleet, now)).values():
        if request.id == command.id:
            key = str(parse_chosen_option_indexes(request, command)[0] + 1)
            return await dialogs.answer_dialog(rows, AnswerDialog(request.session, key, request.lines))
    for need in needs.list_items_needing_user(fleet, {}, now):
        if need["id"] == command.id:
            hint = f"; answer it where it runs: {need['where']}" if need["where"] else "; see it in the dashboard"
            return CommandOutcome(succeeded=False, message=f"{command.id} takes no answer from here{hint}")
    return CommandOutcome(
        succeeded=False,
        message=f"no open request has the id {command.id[:40]}; sot-tui needs lists those that are not answered yet",
    )
