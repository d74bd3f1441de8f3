"""The plan of a list that an agent has proposed. It also shows the list's whole text, which the user did not write."""

import os
from typing import Any

from sot_tui.agents import catalog
from sot_tui.engine.client import DeclineProposal, PlanTasks, TaskPlan
from sot_tui.fleet.planned.task_list import TaskList
from sot_tui.screens import show
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.dialogs.project import ask_if_due
from sot_tui.screens.planned.plan_dialog import PlanDialog, Unplanned
from sot_tui.screens.planned.plan_rows import PlanRow, QuotedLine
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.planned.proposals import Proposal
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.widgets.lines import StyledTextSpan
lazy from sot_tui.screens.window_state import MachineState

_SPARE_CELLS = 3
"""Kept free after each line of the text, since a row that is too long would be cut."""


async def open_proposal(screen: BaseScreen[Any], line: AgentListEntry, proposal: Proposal) -> None:
    """Let the user plan a proposal, decline it, or leave it open."""
    machine = screen.dashboard.get_machine(line)
    author = f"{line.program} ({line.name})"
    request = PlanTasks(
        root=proposal.root,
        tasks=(),
        id=os.urandom(12).hex(),
        agent=proposal.agent or catalog.DEFAULT.key,
        source=TaskList(proposal.text, run=proposal.run),
        proposal=proposal.id,
    )
    if await ask_if_due(screen, machine, request.root, for_new_worktree=True, needs_check=True) is False:
        return
    plan = await machine.client.run_command(request.replace(preview=True))
    if not screen.is_open:
        return
    if plan.succeeded and plan.reading and plan.reading.lines:
        result = await screen.push_screen_and_await_result(ProposalDialog(machine, request, plan, author))
    else:
        title = f"The list that {author} proposes cannot be planned. Decline it?"
        question = ConfirmDialog(machine, title, (("Why", plan.message),), "Decline")
        result = Unplanned.DECLINED if await screen.push_screen_and_await_result(question) else Unplanned.CANCELLED
    if result is not Unplanned.CANCELLED:
        await machine.mark_turn_seen(line.agent)
    if result is Unplanned.DECLINED:
        await machine.run_and_report(DeclineProposal(proposal.id))


class ProposalDialog(PlanDialog):
    """Until every line of the text has been on the screen, the confirming key turns the page instead."""

    def __init__(self, machine_state: MachineState, request: PlanTasks, plan: TaskPlan, author: str) -> None:
        super().__init__(machine_state, request, plan, may_be_one=False)
        self._alternative = "Decline"
        self._author = author
        self._text = request.source.text if request.source else ""
        self._quoted: list[QuotedLine] = []
        self._seen: set[QuotedLine] = set()

    @property
    def _servers(self) -> list[str]:
        return []  # its agent could not read the results on another machine

    def _name_author(self) -> str:
        return f", proposed by {self._author}"

    def _list_further_rows(self, width: int) -> list[PlanRow]:
        paragraphs = (show.sanitize_long_line(line.expandtabs(4)) for line in self._text.split("\n") if line.strip())
        lines = (line for paragraph in paragraphs for line in show.wrap_text(paragraph, width - _SPARE_CELLS))
        self._quoted = [QuotedLine(number, line) for number, line in enumerate(lines)]
        return [f"{self._author} wrote:", *self._quoted]

    def _paint(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        row = self._get_row(key)
        if isinstance(row, QuotedLine) and row not in self._seen:
            self._seen.add(row)
            self.call_later(self._label_confirm_button)
        return super()._paint(key, width, selected)

    def _find_first_unseen_line(self) -> QuotedLine | None:
        return next((line for line in self._quoted if line not in self._seen), None)

    def _choose_confirm_label(self) -> str:
        return "Read on" if self._find_first_unseen_line() else super()._choose_confirm_label()

    def action_confirm(self) -> None:
        unseen = self._find_first_unseen_line()
        if unseen is None:
            super().action_confirm()
            return
        if self._viewer.display:
            self.action_back()
        first = self._rows.index(unseen)
        self._lines.select_key(str(first + 1))
        self._redraw()
        # The list has just grown, and can be scrolled only once it has its new height.
        self.call_after_refresh(self._lines.scroll_to, y=first, animate=False, immediate=True)

    def action_confirm_alternative(self) -> None:
        self.dismiss(Unplanned.DECLINED)
