"""How the list answers what its selected line asks: through a door where one is open, else by keys in its row.

No key answers what has only just come into sight, or what is not all in sight.
"""

from __future__ import annotations

from asyncio import get_running_loop
from typing import TYPE_CHECKING

from textual import work
from textual.containers import Vertical

from sot_tui.engine.client import AnswerDialog, AnswerNeed, ReadDialog, ReadWholeDialog, RowDialog, SetAway
from sot_tui.fleet import state as rules
from sot_tui.fleet.values import Agent, Fleet, Request, State
from sot_tui.screens import show
from sot_tui.screens.list import nav_words
from sot_tui.screens.place import Place
from sot_tui.screens.widgets.lines import Lines

if TYPE_CHECKING:
    from textual.widget import AwaitMount

    from sot_tui.screens.desk import Desk


class Answering(Place[None]):
    """A list of lines (`#fleet`) with a detail below it, in which a dialog stands."""

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        self._dialog: tuple[str, RowDialog] = ("", RowDialog())
        """A row, and the dialog that was read on its screen."""
        self._fits = False
        """Whether the detail has room for all of it."""
        self._reading = ""
        """The row whose screen is being read."""
        self._replaced = 0.0
        """When another dialog took the place of one, by the loop's clock: a key may be meant for the one before."""
        self._asked: tuple[str, Request | None] = ("", None)
        """The selected line, and the request of it that is shown."""

    def _show_detail(self, fleet: Fleet, now: float) -> None:
        raise NotImplementedError

    @work(group="away", exit_on_error=False)
    async def action_away(self) -> None:
        """Say that the person is away, or back."""
        self.desk.say(await self.desk.client.do(SetAway(not self.desk.fleet.away)))

    def _why_no_answer(self, fleet: Fleet, one: Agent) -> str:
        row, (line, asked) = rules.row_of(fleet, one), self._asked
        who = f"row '{row.label}'" if row else rules.named(one)
        if row is None and asked is None:
            return nav_words.outside(fleet, one) or f"{who} has no row on this box"
        if not self._is_blocked(one):
            return f"{rules.named(one)} is not blocked, so there is nothing to answer"
        if get_running_loop().time() - self._replaced < nav_words.READ_SECS or line != one.handle:
            return f"{who} asks something else now; read it first"
        if not self._dialog_of(fleet, one).lines:
            return f"{who}: {self._dialog[1].fault or 'its screen is being read; press the key again'}"
        return ""

    def action_answer(self, key: str) -> AwaitMount | None:
        """Give an answer to what the selected line asks."""
        whose, dialog = self._asked[1] or self._dialog[0], self._dialog_of(self.desk.fleet, self._chosen())
        body = self.piece("detail-body", show.Words).region
        if self._fits and all(
            room.contains_region(body) for room in (self.piece("detail", Vertical).region, self.region)
        ):
            return self._give(whose, key, dialog)
        if not any(worker.group == "whole" and not worker.is_finished for worker in self.workers):
            self._show_whole(self._chosen(), whose, dialog)
        return None

    def _give(self, whose: Request | str, key: str, dialog: RowDialog) -> AwaitMount | None:
        """Answer a request, or the dialog on the screen of a row."""
        if isinstance(whose, str):
            self._answer(whose, key, dialog)
        elif key == dialog.keys[-1]:
            return self.visit("own words", whose)
        else:
            self._choose(whose, int(key))
        return None

    @work(group="answer", exit_on_error=False)
    async def _choose(self, asked: Request, number: int) -> None:
        self.desk.say(await self.desk.client.do(AnswerNeed(asked.id, (number,))))

    @work(group="whole", exit_on_error=False)
    async def _show_whole(self, one: Agent, whose: Request | str, dialog: RowDialog) -> None:

        if dialog.cut and isinstance(whose, str):
            dialog = await self.desk.client.do(ReadWholeDialog(whose))
        if dialog.fault:
            self.desk.refuse(f"{rules.named(one)}: {dialog.fault}")
        elif self.is_active and (key := await self.ask("whole dialog", rules.called(one), dialog)):
            self._give(whose, key, dialog)

    def _is_blocked(self, one: Agent) -> bool:
        return rules.verdict(self.desk.fleet, one, self.desk.now()).state is State.BLOCKED

    @work(group="answer", exit_on_error=False)
    async def _answer(self, row: str, key: str, dialog: RowDialog) -> None:
        outcome = await self.desk.client.do(AnswerDialog(row, key, dialog.lines))
        self.desk.say(outcome)
        asked = rules.line_of(self.desk.fleet, rules.row_key(row))
        # What an agent reports now is a new question; only the registry's word lags behind the answer.
        if outcome.good and asked is not None and rules.verdict(self.desk.fleet, asked, self.desk.now()).fact:
            self.desk.have_answered(asked.handle)
        self._look_for_dialog()

    def _dialog_of(self, fleet: Fleet, one: Agent | None) -> RowDialog:
        """Return the dialog of a line whose handle is blocked, as it was read last; none for any other."""
        (row, dialog), (line, asked) = self._dialog, self._asked
        if one is not None and asked is not None and line == one.handle:
            return nav_words.as_dialog(asked, len(rules.requests_of(fleet, one)) - 1)
        if one is None or not self._is_blocked(one) or not row or self._row_id(fleet, one) != row:
            return RowDialog()
        return dialog

    def _look_for_dialog(self) -> None:
        """Take the oldest request of the selected line; without one, read its row's screen while it is blocked."""
        one = self._one(self.desk.fleet)
        asked = next(iter(rules.requests_of(self.desk.fleet, one)), None) if one else None
        was, self._asked = self._asked, (one.handle if one else "", asked)
        # Who moves to a line knows that it asks; any other change may come between the eye and the key.
        if was[1] != asked and (was[0] == self._asked[0] or was[0] not in self.piece("fleet", Lines).keys):
            self._replaced = get_running_loop().time()
        row = self._row_id(self.desk.fleet, one) if one is not None and self._is_blocked(one) and not asked else ""
        if not row:
            self._dialog = ("", RowDialog())
        elif self.is_current and row != self._reading:  # begun anew at each change, a read would never end
            self._reading = row
            self._read_dialog(row)

    @work(group="dialog", exclusive=True, exit_on_error=False)
    async def _read_dialog(self, row: str) -> None:
        try:
            was, found = self._dialog, (row, await self.desk.client.do(ReadDialog(row)))
        finally:
            self._reading = "" if self._reading == row else self._reading
        if was[1].lines and found[1].lines and found != was:
            self._replaced = get_running_loop().time()
        self._dialog = found
        if self.is_open:
            self._show_detail(self.desk.fleet, self.desk.now())

    def _chosen(self) -> Agent:
        """Return the selected agent, of which `why_not` has said that there is one."""
        one = self._one(self.desk.fleet)
        if one is None:
            raise LookupError("no handle is selected")
        return one

    def _one(self, fleet: Fleet) -> Agent | None:
        selected = self.piece("fleet", Lines).selected
        return rules.line_of(fleet, selected) if selected is not None else None

    @staticmethod
    def _row_id(fleet: Fleet, one: Agent) -> str:
        row = rules.row_of(fleet, one)
        return row.id if row else ""
