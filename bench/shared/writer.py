"""`python -m bench.shared.writer PATH WRITES_PER_SECOND`: update a registry at a steady rate until stdin is closed.

Each write changes one agent's summary, and stores the number of writes so far in the last entry.
"""

import select
import sys
import time

from sot_tui.comm import registry
from sot_tui.comm.home import CommHome


def main() -> None:
    home = CommHome(sys.argv[1])
    interval = 1 / float(sys.argv[2])
    initial = registry.read_registry(home)
    assert isinstance(initial, registry.Registry)
    handles = sorted(initial.entries_by_handle)
    due = time.monotonic()
    number = 0
    while not select.select([0], [], [], max(0.0, due - time.monotonic()))[0]:
        due = max(due + interval, time.monotonic() - 1)
        number = number + 1

        def update_summary(current: registry.Registry, number: int = number) -> bool:
            current.entries_by_handle[handles[number % (len(handles) - 1)]]["summary"] = f"step {number}"
            current.entries_by_handle[handles[-1]]["writes"] = number
            return True

        registry.update_registry(home, update_summary, registry.RegistryLockTimeout.RULED)


if __name__ == "__main__":
    main()
