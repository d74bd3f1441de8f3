"""Marks an agent's finished work as seen, and undoes that."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.engine.client import ClearDone
from sot_tui.fleet import glance, state as rules
from sot_tui.fleet.values import Stance

if TYPE_CHECKING:
    from sot_tui.fleet.glance import Line
    from sot_tui.screens.base_screen import Place


class SeenMarks:
    """Remembers the agents that this window has marked as seen."""

    def __init__(self, screen: Place[None]) -> None:
        self._screen, self._desk = screen, screen.desk
        self._history: list[str] = []
        self._last_message = self._desk.said

    def has_unseen(self, line: Line) -> bool:
        """Return whether an agent has finished work that the user has not seen."""
        return line.mark.unseen or rules.has_done(self._desk.fleet, line.one, self._desk.now())

    @property
    def can_undo(self) -> bool:
        """Whether the agent that was marked last is still listed."""
        return bool(self._history and self._desk.line(self._history[-1]))

    @property
    def is_latest_news(self) -> bool:
        """Whether the message line has shown nothing else since the last mark."""
        return self._desk.said is self._last_message

    def mark(self, line: Line | None, *, explicit: bool = True) -> None:
        """Mark an agent's work as seen. Unless `explicit`, skip agents that this window cannot mark."""
        fleet = self._desk.fleet
        if (
            line
            and self.has_unseen(line)
            and (explicit or (fleet.stance is Stance.HOST and rules.is_here(fleet, line.one)))
        ):
            self._screen.start_worker(lambda: self._mark(line, explicit=explicit))

    async def _mark(self, line: Line, *, explicit: bool) -> None:
        desk, identity = self._desk, glance.identity(self._desk.fleet, line.one)
        self._history = [*(other for other in self._history if other != identity), identity]
        if line.mark.unseen:
            desk.mark(identity, unseen=False)
        if rules.has_done(desk.fleet, line.one, desk.now()):
            outcome = await desk.client.do(ClearDone(line.one.handle))
            if not outcome.good:
                self._history = [other for other in self._history if other != identity]
            if not (
                outcome.good and rules.is_here(desk.fleet, line.one)
            ):  # for another machine, this is only a request
                desk.say(outcome)
                return
        if explicit and identity in self._history:
            desk.tell(f"Marked {line.name} as seen")
        self._last_message = desk.said
        self._screen.show_keys()

    def undo(self) -> str:
        """Undo the last mark, and return the agent's identity. The registry's `done` is never set again."""
        identity = self._history.pop()
        self._desk.mark(identity, unseen=True)
        return identity
