"""Lists Codex's "Implement this plan?" prompt as a request, together with the plan.

In one of our terminals, the options are read from the on-screen menu and the answer is typed. In any other terminal the
user has to answer there.
"""

from __future__ import annotations

import re
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.agents import codex
from sot_tui.agents.doors.effects import NO_NUMBER
from sot_tui.agents.doors.request_form import Form, Reply
from sot_tui.base.errors import Refused
from sot_tui.engine.client import AnswerDialog
from sot_tui.engine.doors.requests import TOO_LATE, Waiting
from sot_tui.fleet import needs
from sot_tui.wake.choices import Offer
from sot_tui.wake.dialog import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from sot_tui.agents.sessions.codex_plans import Plan
    from sot_tui.engine.doors.requests import Requests
    from sot_tui.engine.rows.dialogs import Dialogs
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.fleet.values import Fleet


class PlanDoor:
    """Keeps one pending request for each Codex plan that awaits approval."""

    def __init__(self, requests: Requests, dialogs: Dialogs, rows: Callable[[], Rows | None]) -> None:
        self._requests, self._dialogs, self._rows = requests, dialogs, rows
        self._waiting: dict[Plan, Waiting] = {}

    async def update(self, plans: Sequence[Plan], fleet: Fleet) -> None:
        """Add and remove requests, so that they match the plans whose menu is open."""
        with_menu = {row.id for row in fleet.rows.values() if row.screen.kind == Kind.PLAN.value}
        waiting = [plan for plan in plans if not plan.row or plan.row in with_menu]
        for settled in self._waiting.keys() - waiting:
            self._requests.remove(self._waiting.pop(settled))
        for plan in waiting:
            if plan in self._waiting:
                continue
            menu = await self._read_menu(plan.row) if plan.row else None
            if menu or not plan.row:
                request_id, send = needs.id_of(plan.session, plan.since), partial(self._send, plan.row, menu)
                request = Waiting(request_id, plan.session, "", needs.KEYS, plan.since, _form(plan, menu), send)
                self._waiting[plan] = request
                self._requests.add(request)

    async def _read_menu(self, row: str) -> Offer | None:
        rows = self._rows()
        menu = await self._dialogs.offer(rows, row, whole=False) if rows else None
        return menu if isinstance(menu, Offer) and menu.kind == Kind.PLAN.value and not menu.cut else None

    async def _send(self, row: str, shown: Offer | None, reply: Reply) -> str:
        """Type the answer. The menu is read again, because its selection may have moved since it was shown."""
        rows, menu = self._rows(), await self._read_menu(row)
        if rows is None or menu is None or shown is None or _names(menu) != _names(shown):
            return TOO_LATE
        outcome = await self._dialogs.answer(rows, AnswerDialog(row, str(reply.data["key"]), menu.lines))
        if not outcome.good:
            raise Refused(outcome.sentence)
        return ""


def _names(menu: Offer) -> list[str]:
    """Return the labels without their descriptions, which depend on the terminal's width."""
    return [label.partition("  ")[0] for label in menu.labels]


def _form(plan: Plan, menu: Offer | None) -> Form:
    lines = (codex.PLAN_QUESTION, *plan.markdown.strip("\n").split("\n"))
    return Form(
        Kind.PLAN.value,
        codex.PLAN_QUESTION,
        lines,
        tuple(re.sub(" {2,}", ": ", label) for label in menu.labels) if menu else (),
        "",
        lambda chosen, _: Reply({"key": chosen[0] + 1}),
        effects=menu.effects if menu else (),
        body_format="markdown",
        body_start=1,
        refusal=Reply({"key": NO_NUMBER}) if menu else None,
    )
