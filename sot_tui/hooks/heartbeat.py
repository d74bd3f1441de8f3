"""Rate-limits the heartbeat hook, so that it reads the agent registry at most every ten seconds per session.

The hook runs after every tool call, so it checks this limit before it imports or reads anything else. The time of the
last read is the modification time of the empty file `state/hb-<key>.tick`.
"""

from sot_tui.comm import scratch
lazy from sot_tui.comm.home import CommHome

MIN_INTERVAL_SECS = 10.0
"""The minimum interval between registry checks (golden test `hook-heartbeat`)."""


def is_heartbeat_due(home: CommHome, session: str) -> bool:
    """Return whether enough time has passed for a session's heartbeat hook to check the registry again.

    Always True if `session` is empty.
    """
    age = scratch.get_file_age_seconds(home, _heartbeat_file_name(session)) if session else None
    # A negative age means that the clock was set back, which must not pause the heartbeat.
    return age is None or not 0 <= age < MIN_INTERVAL_SECS


def record_heartbeat_check_time(home: CommHome, session: str) -> None:
    """Record that the session's heartbeat hook has just checked the registry, for its rate limit."""
    if session:
        scratch.write_file(home, _heartbeat_file_name(session))


def reset_heartbeat_rate_limit(home: CommHome, session: str) -> None:
    """Lift the rate limit on a session's heartbeat hook once.

    Its next run can then record at once that a dialog has closed.
    """
    if session:
        scratch.remove_file(home, _heartbeat_file_name(session))


def _heartbeat_file_name(session: str) -> str:
    return f"hb-{session}.tick"
