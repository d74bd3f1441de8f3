"""Remembers which commands from other machines have run, for callers whose connection broke before the reply.

The caller gives each command a random id, and asks about that id after reconnecting. If the command has not arrived,
the answer is "it did not run" and the id is cancelled. The command then cannot run even if it arrives late over the old
connection.
"""

import asyncio
from enum import StrEnum

from sot_tui.base.records import Record

RECEIPTS_LIMIT = 2000
"""How many commands are remembered."""


class CommandRunStatus(StrEnum):
    """Whether a command from another machine has run, as reported to a caller that lost the reply."""

    RAN = "ran"
    NOT_RUN = "not_run"
    UNKNOWN = "unknown"


class RemoteCommandOutcome(Record):
    """Whether a command ran and, if it did, its result as JSON text."""

    fate: CommandRunStatus
    result: str = ""


class RemoteCommandResultCache:
    """Remembers in memory whether recent commands from other machines ran, and their results.

    A caller that lost its connection before the reply can look up the outcome here.
    """

    def __init__(self) -> None:
        self._receipts: dict[str, tuple[float, asyncio.Future[RemoteCommandOutcome]]] = {}
        """By command id, oldest first: when the id was first seen, and the command's outcome."""
        self._forgotten_until = float("-inf")
        """The time of the newest receipt that was dropped to make room."""

    def reserve_command_id(self, command_id: str, now: float) -> asyncio.Future[RemoteCommandOutcome] | None:
        """Reserve a command id and return a future for its outcome, or None if that id already ran or was cancelled."""
        if command_id in self._receipts:
            return None
        receipt: asyncio.Future[RemoteCommandOutcome] = asyncio.get_running_loop().create_future()
        self._receipts[command_id] = (now, receipt)
        if len(self._receipts) > RECEIPTS_LIMIT:
            self._forgotten_until, _ = self._receipts.pop(next(iter(self._receipts)))
        return receipt

    async def get_result_or_cancel_command(self, command_id: str, sent_at: float, now: float) -> RemoteCommandOutcome:
        """Return whether a command ran and its result, waiting if it is still running.

        An id that has not arrived yet is cancelled, so that the command cannot run later.
        """
        # A command from before the oldest receipt may have run and been forgotten.
        is_certain = sent_at > self._forgotten_until
        cancelled = self.reserve_command_id(command_id, now)
        if cancelled:
            cancelled.set_result(
                RemoteCommandOutcome(CommandRunStatus.NOT_RUN if is_certain else CommandRunStatus.UNKNOWN)
            )
        _, outcome = self._receipts[command_id]
        return await asyncio.shield(outcome)
