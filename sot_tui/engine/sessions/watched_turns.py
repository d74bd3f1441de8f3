"""Marks an agent's turn as seen if it ends while its tmux pane has focus."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.agents.sessions import seen_turns, tmux_panes

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.sessions.session import Session
    from sot_tui.comm.home import CommHome

JUST_ENDED_SECS = 15.0
"""For a turn that ended longer ago, the current focus does not show whether the user saw it."""


class FocusedPaneTurnTracker:
    """Marks just-finished turns as seen if their tmux pane has focus. It queries tmux once per turn."""

    def __init__(self, home: CommHome, environ: Mapping[str, str]) -> None:
        self._home, self._environ = home, environ
        self._checked: set[tuple[str, float]] = set()
        self._has_stored = False

    def mark_focused_turns_seen(self, sessions: list[Session], *, away: bool) -> list[Session]:
        """Mark the turns that ended in a focused pane as seen, and return their sessions."""
        unseen = {
            (session.id, session.finished): session for session in sessions if session.unseen and session.tmux_socket
        }
        now = self._home.clock.now()
        new = [
            session
            for key, session in unseen.items()
            if key not in self._checked and now - session.finished < JUST_ENDED_SECS
        ]
        self._checked = set(unseen)
        sockets = set() if away else {session.tmux_socket for session in new}
        focused = {(socket, pane) for socket in sockets for pane in tmux_panes.focused_pane_ids(socket, self._environ)}
        watched = [session for session in new if (session.tmux_socket, session.pane) in focused]
        # The first write sets the time from which finished turns count as unseen.
        is_first = (
            sessions and not self._has_stored and not seen_turns.read_seen_turns(self._home, self._environ).is_stored
        )
        self._has_stored = self._has_stored or bool(sessions)
        with suppress(OSError):  # on failure the turns stay unseen
            if watched or is_first:
                seen_turns.mark_last_turns_seen(self._home, self._environ, watched)
            return watched
        return []
