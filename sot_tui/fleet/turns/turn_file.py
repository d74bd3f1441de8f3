"""The numbered turns on disk: `tui/turn-numbers.json`, which only the engine writes."""

from collections.abc import Mapping

from sot_tui.base.json_file import StateFile
from sot_tui.base.records import Record
from sot_tui.fleet.turns.values import AgentTurn


class NumberedTurns(Record):
    """The two fields of `Fleet` with these names."""

    turns: Mapping[str, AgentTurn]
    last_turn_number: int


TURN_FILE = StateFile("turn-numbers.json", NumberedTurns, empty=NumberedTurns({}, 0))
"""Without a readable file, the turns are numbered anew. Each record still knows its turn by the stamp."""
