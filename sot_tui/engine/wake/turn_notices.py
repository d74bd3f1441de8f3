"""Tells a busy session of new mail within its turn, through its agent's server.

Such a notice counts for that turn only. The server drops it if the turn is interrupted, it can arrive just after the
model's last request, and a model at work may put it off. So when the turn is over, the claim on the mail is released,
and if any is still unread, the session is notified like any idle one.
"""

from sot_tui.base.records import Record
from sot_tui.comm import notice_claims
lazy from sot_tui.agents.adapters.server import AgentServer
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.comm.inbox import UnreadCount


class _TurnNotice(Record):
    turn: str
    read_lines: int
    """The inbox's lines up to the newest message that were not unread. A poll makes it grow."""


class TurnNotifier:
    """The notices within the turns of one session. Calls that take a server block, and belong in its thread."""

    def __init__(self, home: CommHome, session_id: str) -> None:
        self._home = home
        self._session_id = session_id
        self._last_try: _TurnNotice | None = None
        self.has_claim = False

    def release_claim_if_turn_ended(self, server: AgentServer | None, session: Session) -> None:
        """Raises OSError."""
        turn = server.find_running_turn(session) if server else None
        if self._last_try and self._last_try.turn != turn:
            self.release_claim()

    def notify(self, server: AgentServer | None, session: Session, count: UnreadCount) -> bool:
        """Add a notice to the running turn if one is due, and return whether it was added. Raises OSError."""
        turn = server.find_running_turn(session) if server else None
        if server is None or turn is None:
            return False
        notice = _TurnNotice(turn, read_lines=count.newest - count.unread)
        is_repeat = notice == self._last_try
        if is_repeat and not self.has_claim:  # the server has refused it
            return False
        if not notice_claims.try_claim(self._home, self._session_id, count):
            return False
        if is_repeat:  # the poll that the last notice asks for will show this mail too
            return False
        self._last_try = notice
        self.has_claim = True
        # After an error of the connection the notice may still arrive, so the claim stays.
        if not server.add_notice_to_turn(self._session_id, notice_claims.NOTICE):
            self.release_claim()
            raise ConnectionError("its server did not take the notice")
        return True

    def release_claim(self) -> None:
        if self.has_claim:
            self.has_claim = False
            notice_claims.release_claim(self._home, self._session_id)
