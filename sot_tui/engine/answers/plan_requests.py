"""Lists Codex's "Implement this plan?" prompt as a request for the user, together with the plan.

If Codex runs in a terminal that sot-tui started, the options are read from the on-screen menu and the answer is typed
for the user. Otherwise the user has to answer in Codex's own terminal.
"""

import re
from collections.abc import Callable, Sequence
from functools import partial

from sot_tui.agents.channels.effects import NO_NUMBER
from sot_tui.agents.channels.request_form import ReplyToAgentRequest, RequestForm
from sot_tui.base.errors import RefusedError
from sot_tui.engine.answers.pending import TOO_LATE, PendingRequest, PendingRequests
from sot_tui.engine.client import AnswerDialog
from sot_tui.fleet import needs
from sot_tui.fleet.values.requests import KEYS
from sot_tui.wake.choices import ParsedDialog
from sot_tui.wake.dialog import DialogKind
lazy from sot_tui.agents.adapters.interface import ProposedPlan
lazy from sot_tui.engine.terminals.dialogs import TerminalDialogController
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.fleet.values.fleet import Fleet


class PlanApprovalTracker:
    """Keeps one pending request for each Codex plan that awaits approval."""

    def __init__(
        self, requests: PendingRequests, dialogs: TerminalDialogController, rows: Callable[[], RowManager | None]
    ) -> None:
        self._requests = requests
        self._dialogs = dialogs
        self._rows = rows
        self._pending: dict[ProposedPlan, PendingRequest] = {}

    async def sync_with_proposed_plans(self, plans: Sequence[ProposedPlan], fleet: Fleet) -> None:
        """Add and remove pending requests, so that there is one for each plan whose approval menu is open."""
        with_menu = {row.id for row in fleet.rows.values() if row.screen_report.kind == DialogKind.PLAN.value}
        waiting = [plan for plan in plans if not plan.row or plan.row in with_menu]
        for settled in self._pending.keys() - waiting:
            self._requests.remove(self._pending.pop(settled))
        for plan in waiting:
            if plan in self._pending:
                continue
            menu = await self._read_plan_menu(plan.row) if plan.row else None
            if menu or not plan.row:
                request = PendingRequest(
                    id=needs.make_attention_item_id(plan.session, plan.since),
                    session=plan.session,
                    asker="",
                    channel=KEYS,
                    since=plan.since,
                    form=_build_plan_form(plan, menu),
                    send=partial(self._type_answer, plan.row, menu),
                )
                self._pending[plan] = request
                self._requests.add(request)

    async def _read_plan_menu(self, row: str) -> ParsedDialog | None:
        rows = self._rows()
        menu = await self._dialogs.read_parsed_dialog(rows, row, enlarge=False) if rows else None
        if isinstance(menu, ParsedDialog) and menu.kind == DialogKind.PLAN.value and not menu.is_truncated:
            return menu
        return None

    async def _type_answer(self, row: str, shown: ParsedDialog | None, reply: ReplyToAgentRequest) -> str:
        """Choose the user's answer in Codex's plan menu by sending keys.

        The menu is read again first, because the highlighted option may have moved since the user saw it.
        """
        rows = self._rows()
        menu = await self._read_plan_menu(row)
        if rows is None or menu is None or shown is None:
            return TOO_LATE
        if _list_labels_without_descriptions(menu) != _list_labels_without_descriptions(shown):
            return TOO_LATE
        outcome = await self._dialogs.answer_dialog(rows, AnswerDialog(row, str(reply.data["key"]), menu.lines))
        if not outcome.succeeded:
            raise RefusedError(outcome.message)
        return ""


def _list_labels_without_descriptions(menu: ParsedDialog) -> list[str]:
    """Return a menu's option labels without the description after each, whose text depends on the terminal's width."""
    return [label.partition("  ")[0] for label in menu.labels]


def _build_plan_form(plan: ProposedPlan, menu: ParsedDialog | None) -> RequestForm:
    """Build the form that shows a plan. Without a `menu` it has no answers, and can only be read."""
    labels = menu.labels if menu else ()
    return RequestForm(
        kind=DialogKind.PLAN.value,
        title=plan.question,
        lines=(plan.question, *plan.markdown.strip("\n").split("\n")),
        options=tuple(re.sub(" {2,}", ": ", label) for label in labels),  # spaces precede an option's description
        words="",
        submit=lambda chosen, _: ReplyToAgentRequest({"key": chosen[0] + 1}),  # the menu's keys count from 1
        effects=menu.option_effects if menu else (),
        body_format="markdown",
        body_start=1,
        refusal=ReplyToAgentRequest({"key": NO_NUMBER}) if menu else None,
    )
