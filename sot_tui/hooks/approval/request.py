"""A shell command that an agent wants to run. It stands apart because every approval needs it, even that of a poll."""

from __future__ import annotations

from sot_tui.base.light_typing import NamedTuple


class CommandRequest(NamedTuple):
    agent: str
    """The key of the program that asks."""
    line: str
    folder: str = ""
    """Where the command would run; empty if that is unknown."""
    conversation: str = ""
    """The id of the conversation that asks; empty for the terminal's current one."""
    is_planning: bool = False
    """The agent has said so with this request, which is newer than its screen."""
    leaves_sandbox: bool = False
    """Claude Code asks to run it outside the sandbox that the user has switched on."""
