"""Lowers the priority of work that nobody watches, as far as an ordinary user may. It cannot be raised again."""

import os
import time
from collections.abc import Container, Iterable
from contextlib import suppress

from sot_tui.base import processes
from sot_tui.base.process_backends import procfs

NICENESS = 10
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


def lower_builds(builds: Iterable[int], spared: Iterable[int], busy_before: Container[int]) -> set[int]:
    """Lower the priority of the processes `builds`. Return the busy sessions, for the next call.

    In the root CPU cgroup, Linux shares the processors out by session first (sched(7), "The autogroup feature"), and a
    process's niceness counts only within its session. Agents give each command a new one. So a session is lowered too,
    once it is found busy twice in a row, unless a `spared` process is in it. In any other cgroup that has no effect,
    and the niceness counts among all processes of the cgroup.
    """
    spared_sessions = set()
    for pid in spared:
        with suppress(OSError):
            spared_sessions.add(os.getsid(pid))
    busy = set()
    for pid in builds:
        with suppress(OSError):  # it has ended, is another user's, or the system has no priority for sessions
            session = os.getsid(pid)
            if session == os.getsid(0):
                continue
            if os.getpriority(os.PRIO_PROCESS, pid) < NICENESS:
                _lower_process(pid)
            if session in spared_sessions or not processes.is_runnable(pid):
                continue
            if procfs.read_session_niceness(pid) < NICENESS:
                busy.add(session)
                if session in busy_before:
                    procfs.write_session_niceness(pid, NICENESS)
                    time.sleep(_SESSION_WRITE_SECS)
    return busy


def _lower_process(pid: int) -> None:
    """On Linux, each thread has its own niceness. Lowering the process's group instead could lower the agent."""
    for thread in procfs.list_threads(pid) if processes.has_procfs() else [pid]:
        with suppress(ProcessLookupError):
            os.setpriority(os.PRIO_PROCESS, thread, NICENESS)
