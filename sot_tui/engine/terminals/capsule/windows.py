"""What a capsule knows about the dashboard windows that show its terminal, and which of them may resize it.

A window in which the user types always may. One that only watches may if it was the last to have a key, and nobody
types in the terminal from another. So two windows of different sizes never take it from each other in turn.
"""

from sot_tui.base.records import Record
lazy from sot_tui.engine.terminals.capsule.capsule_server import CapsuleClientConnection


class WindowUse(Record):
    """A window that wants the terminal to have its size."""

    connection: CapsuleClientConnection
    name: str
    key_at: float | None
    """The monotonic time of its last key or click. None if it has had none."""


class TerminalWindows:
    """Tracks the windows in which the terminal has focus, and the window that had the last key."""

    def __init__(self) -> None:
        self._focused: set[CapsuleClientConnection] = set()
        """Some of these connections may have closed."""
        self._last_used: WindowUse | None = None

    @property
    def has_focus(self) -> bool:
        return any(connection.is_connected for connection in self._focused)

    def record_focus(self, connection: CapsuleClientConnection, *, has_focus: bool) -> None:
        self._focused = {other for other in self._focused if other.is_connected and other is not connection}
        if has_focus:
            self._focused.add(connection)

    def record_use(self, use: WindowUse) -> None:
        self._last_used = use

    def may_watcher_resize(self, use: WindowUse) -> bool:
        last = self._last_used
        if self.has_focus:
            return False
        if last is None or last.name == use.name:
            return True
        if use.key_at is None:
            return not last.connection.is_connected  # a new window takes over from one that no longer looks
        return last.key_at is None or last.key_at <= use.key_at
