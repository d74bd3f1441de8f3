"""Measures what a test keeps, in a process where thousands of other tests have run.

Their threads may end, their garbage may be collected and the interpreter may grow a shared table at any moment. A count
for the whole process would include all of that.
"""

import gc
import os
import tracemalloc
from contextlib import suppress


def list_open_files_below(folder):
    """Return the paths in a folder that this process has open. Empty on a system without /proc."""
    paths = []
    for number in os.listdir("/proc/self/fd") if os.path.isdir("/proc/self/fd") else ():
        with suppress(OSError):  # closed since it was listed
            paths.append(os.readlink(f"/proc/self/fd/{number}"))
    return sorted(path for path in paths if path.startswith(str(folder)))


def measure_peak_memory(action):
    """Call `action` twice. Return its result and the smaller peak in bytes, because a shared table grows only once."""
    peaks = []
    for _ in range(2):
        tracemalloc.start()
        try:
            result = action()
            peaks.append(tracemalloc.get_traced_memory()[1])
        finally:
            tracemalloc.stop()
    return result, min(peaks)


def measure_memory_held_by(create):
    """Return the bytes that are freed when the object that `create` returns is dropped."""
    tracemalloc.start()
    try:
        holder = create()
        gc.collect()
        with_holder = tracemalloc.get_traced_memory()[0]
        del holder
        gc.collect()
        return with_holder - tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()
