"""A wall clock that a night can set. Every Python process of the night reads it, and the kernel's own stays as it is.

The offset is the target of a symbolic link, which can be replaced and read in one step.
"""

import os
import time


def read_real_time():
    return time.clock_gettime(time.CLOCK_REALTIME)


def read_offset(folder):
    try:
        return float(os.readlink(f"{folder}/clock"))
    except FileNotFoundError:
        return 0.0


def set_offset(folder, secs):
    os.symlink(str(secs), f"{folder}/clock.new")
    os.replace(f"{folder}/clock.new", f"{folder}/clock")


def install(folder):
    time.time = lambda: read_real_time() + read_offset(folder)
    time.time_ns = lambda: int(time.time() * 1e9)
