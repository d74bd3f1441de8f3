"""Ties a record about an agent's work, such as a check, a decision or a landing, to a turn."""

from sot_tui.base.records import Record


class TurnMark(Record):
    """A turn's place among the turns of its machine. A record keeps the mark of the last turn before it."""

    number: int | None = 0
    """Turns are numbered in the order in which they end. None until the engine has numbered this one."""
    stamp: float = 0.0
    """The time that the agent gave for the turn; 0 if it has had none.

    It recognises a turn that was numbered later or twice, as after a kill of the engine. It gives no order.
    """

    def is_after(self, mark: TurnMark | None, recorded_at: float = 0.0) -> bool:
        """Return whether this turn came after a record. One without a mark is compared by its time."""
        if mark is None:
            return self.stamp > recorded_at
        if not self.stamp or self.stamp == mark.stamp:
            return False
        return self.number is None or self.number > (mark.number or 0)
