"""Handlers of the commands that continue stopped agents or move one to another account."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.errors import Refused
from sot_tui.engine.client import ChangeAccount, ContinueLimited, Outcome, What
from sot_tui.engine.commands import Context, handles

if TYPE_CHECKING:
    from sot_tui.engine.rows.supervisor import Rows


@handles(ContinueLimited, log=What.ROW)
async def _continue(context: Context, command: ContinueLimited) -> Outcome:
    return await context.limits.continue_stopped(_rows(context), command)


@handles(ChangeAccount, log=What.ROW)
async def _change_account(context: Context, command: ChangeAccount) -> Outcome:
    return await context.limits.change_account(_rows(context), command)


def _rows(context: Context) -> Rows:
    if (rows := context.running.rows()) is None:
        raise Refused("The agents are not known yet; try again in a moment")
    return rows
