"""Describes an agent or shell that works in a folder, so that a git merge can avoid disturbing it.

The `fleet` package, which tracks running agents, creates these records. The `work` package, which runs git, reads them.
"""

from __future__ import annotations

from sot_tui.base.light_typing import NamedTuple


class AgentOrShellInFolder(NamedTuple):
    """An agent or shell that works in a folder, and whether it is busy."""

    name: str
    folder: str
    handle: str = ""
    row: str = ""
    in_turn: bool = False
    at_rest: bool = False
    """Known to be idle, so ending it interrupts nothing."""
    pid: int = 0
    """The agent's process; 0 if it is unknown."""
