"""Finds addresses that would share one inbox file because the disk ignores letter case, as a Mac's does by default.

Addresses are case-sensitive (NAM-03) and ASCII, so letter case is the only way in which two can name the same file.
"""

from __future__ import annotations

import os

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.comm.home import CommHome


def find_handles_sharing_inbox(home: CommHome, handle: str, others: Iterable[str]) -> list[str]:
    """Return the addresses in `others` that differ from `handle` but have the same inbox file on this disk."""
    spellings = [other for other in others if other != handle and other.lower() == handle.lower()]
    return spellings if spellings and _disk_ignores_case(home) else []


def format_shared_inbox_error(handle: str, other: str) -> str:
    return f"@{handle} would share its inbox with @{other}, because this disk ignores letter case"


def _disk_ignores_case(home: CommHome) -> bool:
    """Return whether the disk ignores letter case, by looking up the inbox folder's name in capitals.

    Returns True if the lookup fails, because a wrong False could let two addresses share one inbox.
    """
    folder, name = os.path.split(home.inbox_folder)
    try:
        return home.disk.exists(f"{folder}/{name.upper()}")
    except OSError:
        return True
