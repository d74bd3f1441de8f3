"""Lowers the priority of work that nobody watches, as far as an ordinary user may. It cannot be raised again."""

from __future__ import annotations

import os
import time
from contextlib import suppress

from sot_tui.base import processes
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.process_backends import procfs

if TYPE_CHECKING:
    from collections.abc import Container, Iterable

NICENESS = 10
_MAX_PROCESSES = 500
_SESSION_WRITE_SECS = 0.11
"""Linux lets an ordinary user change the niceness of one session every tenth of a second."""


def list_lowered_children() -> list[int]:
    """Return the children of this process that have lowered their own priority, as a check's worker does."""
    children = []
    for pid in processes.list_children(os.getpid()):
        with suppress(OSError):
            if os.getpriority(os.PRIO_PROCESS, pid) > os.getpriority(os.PRIO_PROCESS, 0):
                children.append(pid)
    return children


def lower_families(pids: Iterable[int], busy_before: Container[int]) -> set[int]:
    """Lower the priority of these processes and their descendants. Return the busy sessions, for the next call.

    Linux may share the processors out by session first, and agents give each command a new session. So a session is
    lowered too, once it is found busy twice in a row. One that mostly waits, as the agent's own does, stays quick.
    """
    busy = set()
    for pid in (member for root in pids for member in processes.list_family(root, _MAX_PROCESSES)):
        with suppress(OSError):  # it has ended, is another user's, or the system has no priority for sessions
            session = os.getsid(pid)
            if session == os.getsid(0):
                continue
            # On Linux, naming the process would change only its first thread.
            if os.getpriority(os.PRIO_PROCESS, pid) < NICENESS:
                os.setpriority(os.PRIO_PGRP, os.getpgid(pid), NICENESS)
            if processes.has_procfs() and procfs.read_session_niceness(pid) < NICENESS and procfs.is_runnable(pid):
                busy.add(session)
                if session in busy_before:
                    procfs.write_session_niceness(pid, NICENESS)
                    time.sleep(_SESSION_WRITE_SECS)
    return busy
