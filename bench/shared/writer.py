"""Writes a registry at a steady rate, until its stdin ends: `python -m bench.shared.writer PATH A_SECOND`.

Each write is one session's: it says something else, and is stamped. The last entry tells how many writes there were.
"""

from __future__ import annotations

import select
import sys
import time

from sot_tui.comm import registry
from sot_tui.comm.home import CommHome


def main() -> None:
    """Write until nobody holds the other end of stdin any more."""
    home, pause = CommHome(sys.argv[1]), 1 / float(sys.argv[2])
    book = registry.read_registry(home)
    assert isinstance(book, registry.Registry)
    handles = sorted(book.entries_by_handle)
    due, number = time.monotonic(), 0
    while not select.select([0], [], [], max(0.0, due - time.monotonic()))[0]:
        due, number = max(due + pause, time.monotonic() - 1), number + 1

        def change(found: registry.Registry, number: int = number) -> bool:
            found.entries_by_handle[handles[number % (len(handles) - 1)]]["summary"] = f"step {number}"
            found.entries_by_handle[handles[-1]]["writes"] = number
            return True

        registry.update_registry(home, change, registry.RegistryLockTimeout.RULED)


if __name__ == "__main__":
    main()
