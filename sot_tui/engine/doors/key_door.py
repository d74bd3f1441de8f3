"""The last resort: a dialog without a door, read from its row's screen and answered by keys."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from sot_tui.engine.client import AnswerDialog, Outcome
from sot_tui.engine.doors.requests import chosen
from sot_tui.fleet import needs, state as rules
from sot_tui.fleet.values import Request, State

if TYPE_CHECKING:
    from sot_tui.engine.client import AnswerNeed
    from sot_tui.engine.rows.dialogs import Dialogs
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.fleet.values import Agent, Fleet


async def read(dialogs: Dialogs, rows: Rows, fleet: Fleet, now: float) -> dict[str, Request]:
    """Return the dialogs that can be read whole, by their lines. An id is of that very text at that moment."""

    async def of(one: Agent) -> Request | None:
        row, found = rules.row_of(fleet, one), rules.verdict(fleet, one, now)
        if row is None or found.state is not State.BLOCKED or rules.answerable(fleet, one, now):
            return None
        seen = await dialogs.offer(rows, row.id, whole=True)
        if isinstance(seen, str):
            return None
        name, kind = needs.id_of(row.id, found.since, seen.lines), row.screen.kind or row.report.kind or "dialog"
        labels = seen.labels[: len(seen.keys)]
        since = found.since or 0.0
        return Request(name, row.id, needs.KEYS, since, kind, found.summary, seen.lines, labels, effects=seen.effects)

    lines = rules.lines(fleet)
    return {one.handle: asked for one, asked in zip(lines, await asyncio.gather(*map(of, lines)), strict=True) if asked}


async def answer(dialogs: Dialogs, rows: Rows, fleet: Fleet, now: float, given: AnswerNeed) -> Outcome:
    """Answer the dialog of an id, or say why that id takes no answer; raises Refused for one that does not fit."""
    for asked in (await read(dialogs, rows, fleet, now)).values():
        if asked.id == given.id:
            return await dialogs.answer(
                rows, AnswerDialog(asked.session, str(chosen(asked, given)[0] + 1), asked.lines)
            )
    for need in needs.listed(fleet, {}, now):
        if need["id"] == given.id:
            where = f"; answer it where it runs: {need['where']}" if need["where"] else "; see it in the dashboard"
            return Outcome(good=False, sentence=f"{given.id} takes no answer from here{where}")
    return Outcome(
        good=False, sentence=f"nothing waits under the id {given.id[:40]}; it was answered, or is none of sot-tui needs"
    )
