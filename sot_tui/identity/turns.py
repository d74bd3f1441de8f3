"""Records when a session's current turn began and who started it, in `state/turn-<self slot>` (LAY-16).

`<self slot>` stands for the session's identity file. The turn file is needed because the registry shows a running turn
only if the session was registered when the prompt arrived. A session that registers during a turn reads the turn file
instead. The turn-end hook reads the start time from it too.

Sessions outside agent terminals share one identity file, and so one turn file. The record therefore includes the
agent's session id: nothing is recorded without an id, and another session's record is ignored.
"""

import os

from sot_tui.base.clock import format_timestamp, has_timestamp_format
from sot_tui.base.records import Record
from sot_tui.comm import scratch
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.identity.session_identity import SelfFile


class RunningTurn(Record):
    origin: str
    """Who started the turn: `user` or `machine`."""
    since: str
    """The timestamp of the turn's prompt."""
    id: str | None = None
    """The agent's own id for the turn, if its hook gave one."""


def record_turn_start(home: CommHome, slot: SelfFile, session: str, origin: str, turn_id: str = "") -> None:
    """Record the start of a turn. Does nothing if `session` is empty."""
    if session:
        line = f"{origin} {format_timestamp(home.clock.now())} {session} {scratch.make_id_safe_for_file_name(turn_id)}"
        scratch.write_file(home, _running_turn_file_name(slot), f"{line.rstrip()}\n")


def record_turn_end(home: CommHome, slot: SelfFile) -> None:
    scratch.remove_file(home, _running_turn_file_name(slot))


def get_running_turn(home: CommHome, slot: SelfFile, session: str) -> RunningTurn | None:
    """Return who started the current turn of the agent session `session`, and when; None if none is recorded."""
    if not session:
        return None
    fields = scratch.read_file(home, _running_turn_file_name(slot)).split()
    if len(fields) < 3:  # missing, or only partly written
        return None
    origin, since, recorded_session = fields[:3]
    if recorded_session != session or not has_timestamp_format(since):
        return None
    return RunningTurn(origin, since, fields[3] if len(fields) > 3 else None)


def is_turn_running(home: CommHome, slot: SelfFile, session: str, turn_id: str) -> bool:
    """Return whether the recorded turn has this id. The record alone proves nothing: an interrupt may leave it."""
    turn = get_running_turn(home, slot, session)
    return turn is not None and turn.id == turn_id


def _running_turn_file_name(slot: SelfFile) -> str:
    return f"turn-{scratch.make_id_safe_for_file_name(os.path.basename(slot.path).removesuffix('.txt'))}"
