"""Which handles are a person's, and that no session acts under one.

A dashboard's self file says so, on any machine that shares the comm home. The name alone does not: a repository may be
called `operator`.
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
"""How the self file of a person begins, and the handle unless the settings name another."""


def has(home: Home, handle: str) -> bool:
    """Tell whether a handle is a person's; raises Unreadable."""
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
    return any(one.handle.lower() == handle.lower() for one in claims)


def refusal(home: Home, handle: str, pid: int) -> str:
    """Return why a process may not act under a handle that is a person's; empty when it is none, or it may."""
    why = ancestry.not_a_person(home, pid) if handle and has(home, handle) else ""
    return why and f"@{handle} is a person's handle, and not for this process: {why}; nothing was read, sent or stamped"
