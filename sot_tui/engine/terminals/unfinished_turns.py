"""Records on disk which agents are in the middle of a turn.

This way, a turn that a reboot or a kill interrupted is not mistaken for a finished one.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from sot_tui.agents.report import DONE, ERROR, IDLE, WORKING
from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile
from sot_tui.engine.rows.row import FINAL_PHASES, TerminalPhase

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.executors import ThreadRunner
    from sot_tui.engine.rows.row import Row


class UnfinishedTurnStore:
    """Records in `tui/turns.json` which agents are in the middle of a turn, and when each turn started."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], blocking: ThreadRunner) -> None:
        self._home, self._blocking = home, blocking
        self._file = JsonFile(home.disk, f"{paths.tui_state_folder(environ)}/turns.json")
        self._turns: dict[str, tuple[str, float]] = {}
        self._saving: asyncio.Task[None] | None = None

    async def load(self) -> None:
        """Load the saved record of which agents were in the middle of a turn when the last engine stopped."""
        self._turns = await self._blocking(lambda: self._file.read_or_default(_parse_turns, self._turns))

    async def close(self) -> None:
        """Wait until any save of the unfinished turns has completed."""
        if self._saving:
            await self._saving

    def record_turn_start_or_end(self, row: Row, state: str) -> None:
        """Record the start or end of a turn, based on the state that an agent reports."""
        if row.phase is not TerminalPhase.READY:
            return
        in_this_run = row.id in self._turns and self._turns[row.id][0] == row.run
        if state == WORKING and not in_this_run:
            self._set_and_save_turns({**self._turns, row.id: (row.run, self._home.clock.now())})
        elif state == DONE or (state in {IDLE, ERROR} and in_this_run):  # a quick turn may never show as working
            self.forget_all_terminals_except(self._turns.keys() - {row.id})

    def forget_interrupted_turn(self, row: Row | None) -> None:
        """Clear the record that an agent's last turn was interrupted. A turn still in progress stays recorded."""
        if row and self.get_interrupted_turn_start(row):
            self.forget_all_terminals_except(self._turns.keys() - {row.id})

    def forget_all_terminals_except(self, row_ids: Collection[str]) -> None:
        """Forget the recorded turns of every agent terminal (row) whose id is not among the given ones."""
        self._set_and_save_turns({row: turn for row, turn in self._turns.items() if row in row_ids})

    def get_interrupted_turn_start(self, row: Row) -> float:
        """Return the start time of the turn that was interrupted when the agent's process ended; 0 if there is none."""
        run, since = self._turns.get(row.id, ("", 0.0))
        return since if row.run and (run != row.run or row.phase in FINAL_PHASES) else 0.0

    def _set_and_save_turns(self, turns: dict[str, tuple[str, float]]) -> None:
        if turns != self._turns:
            self._turns = turns
            if self._saving is None or self._saving.done():
                self._saving = asyncio.create_task(self._save(), name="sot-turns")

    async def _save(self) -> None:
        saved = None
        while saved is not self._turns:
            saved = self._turns
            fields = {"turns": {row: list(turn) for row, turn in saved.items()}}
            with suppress(OSError):  # the next change tries again
                await self._blocking(partial(self._file.write, fields))


def _parse_turns(fields: dict[str, Any]) -> dict[str, tuple[str, float]]:
    return {row: (str(run), float(since)) for row, (run, since) in fields["turns"].items()}
