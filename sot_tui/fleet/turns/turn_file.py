"""The numbered turns on disk: `tui/turn-numbers.json`, which only the engine writes."""

from collections.abc import Mapping

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.json_values import encode_value
from sot_tui.base.records import Record
from sot_tui.fleet.turns.values import AgentTurn
lazy from sot_tui.base.disk import Disk


class NumberedTurns(Record):
    """The two fields of `Fleet` with these names."""

    turns: Mapping[str, AgentTurn]
    last_turn_number: int


def _open_file(disk: Disk, environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(disk, f"{paths.tui_state_folder(environ)}/turn-numbers.json")


def read_turns(disk: Disk, environ: Mapping[str, str]) -> NumberedTurns:
    """Without a readable file, the turns are numbered anew. Each record still knows its turn by the stamp."""
    return _open_file(disk, environ).read_or_default(stored_as(NumberedTurns), NumberedTurns({}, 0))


def write_turns(disk: Disk, environ: Mapping[str, str], turns: NumberedTurns) -> None:
    """Raises UnreadableError."""
    _open_file(disk, environ).write_or_raise_user_error(encode_value(turns), stored_as(NumberedTurns))
