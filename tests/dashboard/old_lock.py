"""A registry lock that is already old enough to count as stuck, so that a test need not wait for that."""

import os
import time

from tests.support.screens.real_engine import hold_lock

_AGE_SECS = 5


def backdate_lock(home):
    created_at = time.time() - _AGE_SECS
    os.utime(home.registry_lock_path, (created_at, created_at))


def hold_old_lock(home):
    """Start a process that holds the registry lock, and return it."""
    holder = hold_lock(home)
    backdate_lock(home)
    return holder
