"""Identifies operator handles, which belong to users, and prevents sessions from using them.

A handle is an operator's if a dashboard's self file names it, on any machine that shares the comm home. The name alone
is not enough, because a repository may be called `operator`.
"""

from __future__ import annotations

from sot_tui.base.disk import read_head
from sot_tui.base.errors import Unreadable, told_by
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.session import ancestry
from sot_tui.session.identity_slots import SELF_FILE_LIMIT, claim_in

if TYPE_CHECKING:
    from sot_tui.comm.home import Home

PREFIX = "operator-"
"""The prefix of an operator's self file, and of the default operator handle."""


def has(home: Home, handle: str) -> bool:
    """Return whether a handle belongs to a user rather than an agent. Raises UnreadableError."""
    try:
        slots = [
            name
            for name in home.disk.listdir(home.selves)
            if name.startswith(PREFIX) and name.endswith(".txt") and "__" not in name
        ]
        claims = [claim_in(read_head(home.disk, f"{home.selves}/{name}", SELF_FILE_LIMIT)) for name in slots]
    except FileNotFoundError:
        return False
    except (OSError, ValueError) as error:
        raise Unreadable(f"whether @{handle} is a person's handle could not be read: {told_by(error)}") from error
    return any(claim.handle.lower() == handle.lower() for claim in claims)


def refusal(home: Home, handle: str, pid: int) -> str:
    """Return why process `pid` may not use an operator's handle; empty if it may, or if it is no operator's."""
    reason = ancestry.not_a_person(home, pid) if handle and has(home, handle) else ""
    return (
        reason
        and f"@{handle} is a person's handle, and not for this process: {reason}; nothing was read, sent or stamped"
    )
