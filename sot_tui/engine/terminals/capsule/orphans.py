"""Finds and stops an agent that has outlived its capsule, before another agent takes its place.

When the host process is killed, the kernel sends the agent SIGHUP. An agent that ignores this keeps running, in the
same project and conversation that its replacement is about to resume. The agent is identified by the pid, start time
and boot id in `run.json`. A process that cannot be identified for certain is left alone. A terminal counts as ended
only once its agent is known to be gone and that is recorded on disk. Callers hold the terminal's lock.
"""

import os
import signal
from contextlib import suppress

from sot_tui.base.clock import wait_until
from sot_tui.base.errors import UnreadableError
from sot_tui.base.process_proof import UNREADABLE_FIELD, ProcessInfoProvider
from sot_tui.engine.terminals.capsule import run_folder
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.base.disk import Disk

SIGNAL_WAIT_SECS = 2.0
"""How long to wait after SIGTERM, and again after SIGKILL."""
_POLL_SECS = 0.02


def stop_orphaned_agent(disk: Disk, clock: Clock, procs: ProcessInfoProvider, row: str) -> str:
    """Stop an agent that is still running after its terminal's capsule has died.

    Returns an error message if the agent survives, else "".
    """
    try:
        record = run_folder.read_run_record(disk, row, run_folder.read_current_run_id(disk, row))
    except UnreadableError:
        return ""  # unknown whether there is an orphan, or which process it is
    # Nothing is signalled without proof of identity, because the pid may belong to another process by now.
    if (
        record is None
        or record.ended is not None
        or record.agent <= 1
        or UNREADABLE_FIELD in {record.agent_start, record.boot}
    ):
        return ""
    for signum in (signal.SIGTERM, signal.SIGKILL):
        if not _is_agent_alive(procs, record):
            return ""
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(record.agent, signum)
            os.killpg(record.agent, signal.SIGCONT)
        wait_until(clock, lambda: not _is_agent_alive(procs, record), SIGNAL_WAIT_SECS, _POLL_SECS)
    return f"the agent of its last run (pid {record.agent}) does not end" if _is_agent_alive(procs, record) else ""


def stop_orphan_and_record_exit(disk: Disk, clock: Clock, procs: ProcessInfoProvider, row: str, reason: str) -> str:
    """Stop an agent that has outlived the process hosting its terminal, and record its exit on disk.

    Returns an error message, or "" on success. Unlike `stop_orphaned_agent`, this fails if the agent's process cannot
    be identified, because it might still be running.
    """
    try:
        run = run_folder.read_current_run_id(disk, row)
        record = run_folder.read_run_record(disk, row, run) if run else None
    except UnreadableError as error:
        return error.message
    if record is None:
        return "its run belongs to another implementation" if run else ""
    if record.ended is not None:
        return ""
    orphan_error = stop_orphaned_agent(disk, clock, procs, row)
    if orphan_error:
        return orphan_error
    if not _is_agent_gone(procs, record):
        return f"whether the agent of its last run (pid {record.agent}) lives cannot be told"
    return _write_run_record(disk, row, record.replace(ended=clock.now(), reason=reason))


def _is_agent_gone(procs: ProcessInfoProvider, record: run_folder.AgentRunRecord) -> bool:
    """Return whether the agent has certainly exited or never started."""
    start = procs.read_process_start_time(record.agent) if record.agent > 1 else None
    if start is None:
        return True
    boots = (procs.boot_id(), record.boot)
    starts = (start, record.agent_start)
    # Another boot or another start time proves that the pid was reused. An unreadable value proves nothing.
    if any(UNREADABLE_FIELD not in pair and pair[0] != pair[1] for pair in (boots, starts)):
        return True
    return UNREADABLE_FIELD not in {*boots, *starts} and not _is_agent_alive(procs, record)


def _write_run_record(disk: Disk, row: str, record: run_folder.AgentRunRecord) -> str:
    run_writer = run_folder.RunFolderWriter(disk, row, record.run)
    try:
        if run_writer.open() is not None:
            return "another process writes its run"
        run_writer.write_record(record)
    except OSError as error:
        return f"its end is not on disk yet: {error.strerror}"
    finally:
        run_writer.close()
    return ""


def _is_agent_alive(procs: ProcessInfoProvider, record: run_folder.AgentRunRecord) -> bool:
    if procs.boot_id() != record.boot or procs.read_process_start_time(record.agent) != record.agent_start:
        return False
    # An exited agent may stay a zombie, as its parent was the capsule.
    return procs.read_process_status(record.agent) is not None
