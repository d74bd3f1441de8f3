"""Records a session's current turn in `state/turn-<self slot>`, from its prompt until it stops (LAY-16).

The registry shows a running turn only if the entry existed when the prompt arrived. A session that joins during a turn
learns from this file that the turn is running and who started it. The turn-end hook reads the start time here. The file
includes the agent's session id, because the self file outside rows is shared: nothing is recorded without an id, and
another session's record is ignored.
"""

from __future__ import annotations

import os

from sot_tui.base.clock import is_stamp_shape, stamp
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.session import scratch

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.session.identity import SelfFile


class Turn(NamedTuple):
    origin: str
    """Who started the turn: `user` or `machine`."""
    since: str
    """The timestamp of the turn's prompt."""


def begin(home: Home, slot: SelfFile, session: str, origin: str) -> None:
    """Record the start of a turn. Does nothing if `session` is empty."""
    if session:
        scratch.write(home, _name(slot), f"{origin} {stamp(home.clock.now())} {session}\n")


def end(home: Home, slot: SelfFile) -> None:
    scratch.remove(home, _name(slot))


def running(home: Home, slot: SelfFile, session: str) -> Turn | None:
    """Return the turn that `session` is running; None if none is recorded."""
    if not session:
        return None
    origin, since, recorded_session, *_ = [*scratch.read(home, _name(slot)).split(), "", "", ""]
    return Turn(origin, since) if recorded_session == session and is_stamp_shape(since) else None


def _name(slot: SelfFile) -> str:
    return f"turn-{scratch.key(os.path.basename(slot.path).removesuffix('.txt'))}"
