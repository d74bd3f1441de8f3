"""Limits a session's heartbeat hook to one registry check every ten seconds.

The hook runs after every tool call of every session, so this is tested before anything else is imported or read. The
file `state/hb-<key>.tick` is empty; only its modification time matters.
"""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.session import scratch

if TYPE_CHECKING:
    from sot_tui.comm.home import Home

TICK_S = 10.0
"""The minimum interval between registry checks (golden test `hook-heartbeat`)."""


def is_due(home: Home, session: str) -> bool:
    """Return whether this heartbeat should check the registry. Always True without a session key."""
    age = scratch.age_s(home, _tick(session)) if session else None
    return age is None or not 0 <= age < TICK_S


def looked(home: Home, session: str) -> None:
    """Record that the session's heartbeat has just checked the registry."""
    if session:
        scratch.write(home, _tick(session))


def look_next_time(home: Home, session: str) -> None:
    """Make the session's next heartbeat check the registry however soon it comes, because it must close a dialog."""
    if session:
        scratch.remove(home, _tick(session))


def _tick(session: str) -> str:
    return f"hb-{session}.tick"
