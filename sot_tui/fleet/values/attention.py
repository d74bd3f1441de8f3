"""What the user has put off or has missed: snoozes and absences."""

from sot_tui.base.records import Record


class AgentStateWhenSnoozed(Record):
    """An agent's state and mail when the user snoozed it. The snooze lasts while they are unchanged."""

    state: str = ""
    """The recorded work state; empty when the entry names none."""
    status_at: str = ""
    unread: int = 0
    oldest: str = ""
    """The timestamp of the oldest unread message, so that the same number of new messages ends the snooze."""


class Absence(Record):
    """A time in which the user was away. `since` is None if no absence is known, and `until` while it lasts."""

    since: float | None = None
    until: float | None = None

    NONE_AS_ZERO = ("since", "until")

    def began_by(self, moment: float | None) -> bool:
        """Return whether it had begun at that time, which may have been stored in whole seconds."""
        return self.since is None or (moment is not None and moment >= int(self.since))

    def ended_before(self, moment: float | None) -> bool:
        return self.until is not None and moment is not None and self.until < moment
