"""Stress test program: one process that updates the registry a given number of times.

    python registry_writer.py HOME NAME WRITES

Each write increments this process's own counter and a shared one, and is reported on stdout. A separate file holds the
lock holder's pid. Finding another live pid there means that two processes held the lock at once.
"""

import os
import sys
from contextlib import suppress

from sot_tui.base.race_points import set_race_point_listener
from sot_tui.comm.home import CommHome
from sot_tui.comm.registry import Registry, RegistryLockTimeout, RegistryWriteSucceeded, update_registry


def is_alive(pid: int) -> bool:
    with suppress(ProcessLookupError):
        os.kill(pid, 0)
        return True
    return False


def main() -> None:
    home = CommHome(sys.argv[1])
    name = sys.argv[2]
    writes = int(sys.argv[3])
    inside = f"{home.path}/inside"

    def on_race_point(point: str) -> None:
        if point == "lock.taken":
            with suppress(FileNotFoundError), open(inside, encoding="ascii") as file:
                holder = file.read()
                if holder and is_alive(int(holder)):
                    sys.exit(f"two inside: {holder} and {os.getpid()}")
            with open(inside, "w", encoding="ascii") as file:
                file.write(str(os.getpid()))
        elif point == "registry.renamed":
            os.unlink(inside)

    def change(registry: Registry) -> bool:
        for key in (name, "all"):
            entry = registry.entries_by_handle.setdefault(key, {"n": 0})
            entry["n"] += 1
        return True

    set_race_point_listener(on_race_point)
    for number in range(1, writes + 1):
        written = update_registry(home, change, RegistryLockTimeout.RULED)
        if not isinstance(written, RegistryWriteSucceeded):
            sys.exit(written.message)
        sys.stdout.write(f"{number}\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main()
