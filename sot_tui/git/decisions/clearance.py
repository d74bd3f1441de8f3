"""The answer of `guard.py`, as a plan carries it. No I/O."""

from collections.abc import Iterable

from sot_tui.base.records import Record


class Clearance(Record):
    """What the user's decisions say about one checkout. Each text is a reason why it may not land."""

    is_accepted: bool = False
    """Its files, with the uncommitted ones, are the version that was accepted."""
    rejection: str | None = None
    late_change: str | None = None
    predecessor: tuple[str, str] | None = None
    """For accepted work that follows another task: that task's branch, and the commit at which the review began."""

    def explain_refusal(self, commits: Iterable[str]) -> str | None:
        """Return why a landing that brings these commits is refused, or None."""
        if self.rejection or self.late_change:
            return self.rejection or self.late_change
        if self.predecessor:
            branch, start = self.predecessor
            if start in commits:
                return f"It follows {branch}, whose work you did not accept with it. Land the two together"
        return None
