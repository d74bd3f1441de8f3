"""Remembers which commands from other machines have run, so that a caller whose connection broke can find out.

The caller gives each command a random id. Asking about an id that has not arrived also cancels it, because the command
may still be on its way in the old connection. So the answer "it did not run" stays true.
"""

from __future__ import annotations

import asyncio
from enum import StrEnum
from typing import NamedTuple

RECEIPTS_LIMIT = 2000
"""How many commands are remembered."""


class CommandFate(StrEnum):
    """What became of a command whose reply was lost."""

    RAN = "ran"
    NOT_RUN = "not_run"
    UNKNOWN = "unknown"


class CommandReceipt(NamedTuple):
    """A command's fate and, if it ran, its result as JSON text."""

    fate: CommandFate
    result: str = ""


class CommandReceipts:
    """The receipts of the most recent commands. They are kept in memory only."""

    def __init__(self) -> None:
        self._receipts: dict[str, tuple[float, asyncio.Future[CommandReceipt]]] = {}
        self._forgotten_until = float("-inf")

    def claim(self, command_id: str, now: float) -> asyncio.Future[CommandReceipt] | None:
        """Reserve an id and return the future for its receipt; None if it has already run or been cancelled."""
        if command_id in self._receipts:
            return None
        receipt: asyncio.Future[CommandReceipt] = asyncio.get_running_loop().create_future()
        self._receipts[command_id] = (now, receipt)
        if len(self._receipts) > RECEIPTS_LIMIT:
            self._forgotten_until, _ = self._receipts.pop(next(iter(self._receipts)))
        return receipt

    async def look_up_or_cancel(self, command_id: str, sent_at: float, now: float) -> CommandReceipt:
        """Return a command's receipt, waiting if it still runs. A command that has not arrived will never run."""
        is_certain = sent_at > self._forgotten_until
        if cancelled := self.claim(command_id, now):
            cancelled.set_result(CommandReceipt(CommandFate.NOT_RUN if is_certain else CommandFate.UNKNOWN))
        return await asyncio.shield(self._receipts[command_id][1])
