"""A turn that ends while its tmux pane has focus counts as seen."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.agents.sessions import seen_turns, tmux_panes

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.sessions.session import Session
    from sot_tui.comm.home import Home

JUST_ENDED_SECS = 15.0
"""For a turn that ended longer ago, where the focus is now says nothing."""


class WatchedTurns:
    """Asks tmux once for each turn that has just ended."""

    def __init__(self, home: Home, environ: Mapping[str, str]) -> None:
        self._home, self._environ = home, environ
        self._asked: set[tuple[str, float]] = set()
        self._has_stored = False

    def mark(self, sessions: list[Session], *, away: bool) -> list[Session]:
        """Store the marks of the turns that the user has watched to their end, and return their sessions."""
        unseen = {(one.id, one.finished): one for one in sessions if one.unseen and one.tmux_socket}
        now = self._home.clock.now()
        new = [one for key, one in unseen.items() if key not in self._asked and now - one.finished < JUST_ENDED_SECS]
        self._asked = set(unseen)
        sockets = set() if away else {one.tmux_socket for one in new}
        focused = {(socket, pane) for socket in sockets for pane in tmux_panes.focused(socket, self._environ)}
        watched = [one for one in new if (one.tmux_socket, one.pane) in focused]
        # The first write fixes the moment from which turns are news.
        is_first = sessions and not self._has_stored and not seen_turns.read(self._home, self._environ).is_stored
        self._has_stored = self._has_stored or bool(sessions)
        with suppress(OSError):  # then they stay unseen
            if watched or is_first:
                seen_turns.mark(self._home, self._environ, watched)
            return watched
        return []
