"""Validates data from another machine's daemon, and removes the parts that are unsafe for this dashboard to use."""

from collections.abc import Mapping
from typing import Any

from msgspec.structs import astuple

from sot_tui.base import json_values
from sot_tui.base.errors import SotError
from sot_tui.base.text import sanitize_line
from sot_tui.client.machines import untrusted
from sot_tui.engine.client import TerminalUnavailable
from sot_tui.engine.terminals import last_screen
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.engine.window.window_client import CollectedReply
lazy from sot_tui.fleet.values.fleet import Fleet

ENTRIES_LIMIT = 5000
"""The most agents, terminals, requests and so on that are accepted from one machine, each."""


def restrict_remote_fleet(before: Fleet, fleet: Fleet) -> Fleet:
    """Return what may be used of another machine's fleet. `before` is the previous result. Raises ValueError.

    Sessions' tmux panes and attach commands are dropped, because they would be opened or run on this machine.
    """
    if any(len(part) > ENTRIES_LIMIT for part in astuple(fleet) if isinstance(part, Mapping | tuple)):
        raise ValueError(f"it lists more than {ENTRIES_LIMIT} entries")
    if fleet.sessions is not before.sessions:
        sessions = {key: _drop_local_parts(session) for key, session in fleet.sessions.items()}
        fleet = fleet.replace(sessions=frozendict(sessions))
    resting = {}
    for key, row in fleet.rows.items():
        safe_session = _drop_local_parts(row.last_session) if row.last_session else None
        if safe_session != row.last_session:
            resting[key] = row.replace(last_session=safe_session)
    return fleet.replace(rows=frozendict({**fleet.rows, **resting})) if resting else fleet


def _drop_local_parts(session: Session) -> Session:
    return session.replace(pane="", tmux_socket="", attach="")


def decode_stopped_terminal(reply: CollectedReply) -> TerminalUnavailable:
    """Decode a remote daemon's reply about a terminal that could not be opened: the reason and its last screen.

    A malformed screen is left out.
    """
    payload = reply.response.payload
    reason = sanitize_line(reply.response.error_message or str(payload.get("reason")), 300)
    try:
        ended = json_values.decode_value(
            float | None, untrusted.sanitize_json_value(payload.get("ended")), lenient=True
        )
        saved = untrusted.parse_untrusted_json(reply.text) if 0 < len(reply.text) <= last_screen.LIMIT else None
        screen = None
        if saved:
            for part in saved["parts"]:
                remove_file_links(part)
            screen = last_screen.decode_saved_screen(saved)
    except SotError, LookupError, TypeError, ValueError, AttributeError:
        return TerminalUnavailable(reason)
    return TerminalUnavailable(reason, screen, ended)


def remove_file_links(screen_part: dict[str, Any]) -> None:
    """Remove a remote screen's links to files, which would open this machine's file of the same name."""
    if "links" in screen_part:
        screen_part["links"] = {key: url for key, url in screen_part["links"].items() if url[:5].lower() != "file:"}
