"""An agent or a shell, as far as a merge has to know it: `fleet` finds them, `work` keeps out of their way."""

from __future__ import annotations

from sot_tui.base.light_typing import NamedTuple


class Occupant(NamedTuple):
    """One line of the list that has a folder."""

    name: str
    folder: str
    handle: str = ""
    row: str = ""
    in_turn: bool = False
    at_rest: bool = False
    """It is known to be doing nothing, so ending it interrupts nothing."""
