"""Gives a shell its own terminal modes back when a job leaves the foreground without restoring them.

That happens when the job is killed, crashes, or is stopped by a signal that it does not handle. Only the shell learns
how a job ended, so all are treated alike: one that has cleaned up leaves nothing to undo.
"""

import os
from functools import partial

from sot_tui.agents import catalog
from sot_tui.base import processes
from sot_tui.engine.terminals.capsule.shell_jobs import process_group_exists
from sot_tui.wake.buffer import job_modes
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.engine.terminals.capsule.agent_process import AgentProcess
lazy from sot_tui.engine.terminals.capsule.emulation import QueuedEmulator
lazy from sot_tui.wake.buffer.grid import ScreenGrid

BRIEF_JOB_SECS = 0.1
"""A job that is over this soon, such as `tput civis`, is run for the modes that it leaves behind."""


class _ProcessGroup:
    """A shell or a job. Its modes are read and set when the emulator has reached the right place in the output."""

    def __init__(self, group_id: int) -> None:
        self.id = group_id
        self.has_lasting_job = False
        """Whether a job that was not brief has run since this group was last in the foreground."""
        self._modes: job_modes.ScreenModes | None = None
        self._leftovers: job_modes.Leftovers | None = None

    def yield_to_job(self, grid: ScreenGrid) -> None:
        self._modes = job_modes.read_modes(grid)

    def take_back_from(self, job: _ProcessGroup, pending: bytes, grid: ScreenGrid) -> None:
        if self._modes:
            job._leftovers = job_modes.take_from_job(grid, self._modes, pending)

    def continue_as_job(self, grid: ScreenGrid) -> None:
        if self._leftovers:
            job_modes.return_to_job(grid, self._leftovers)
            self._leftovers = None


class ShellModeKeeper:
    """Follows the foreground of one terminal each time that its output is read."""

    def __init__(self, clock: Clock, child: AgentProcess, emulation: QueuedEmulator) -> None:
        self._clock = clock
        self._child = child
        self._emulation = emulation
        self._stack = [_ProcessGroup(child.pid)]
        """The groups that have passed the foreground on, and last the one that has it. Shells may be nested."""
        self._since = clock.monotonic()
        self._suspended: dict[int, _ProcessGroup] = {}

    def follow_foreground(self, output: bytes) -> bytes:
        """Call this with output that was just read, before it is queued. Returns it, with any more that was read."""
        try:
            group_id = os.tcgetpgrp(self._child.fd)
        except OSError:
            return output
        now = self._clock.monotonic()
        if group_id == self._stack[-1].id:
            if now - self._since >= BRIEF_JOB_SECS:
                for group in self._stack[:-1]:
                    group.has_lasting_job = True
            return output
        self._since = now
        shell = next((group for group in self._stack if group.id == group_id), None)
        if shell:
            # The job may have written more between that read and its end.
            output += self._child.read_available_output() or b""
            self._return_to(shell, output)
        elif group_id > 0:
            self._enter_job(group_id)
        return output

    def _enter_job(self, group_id: int) -> None:
        self._emulation.enqueue_change(self._stack[-1].yield_to_job)
        job = self._suspended.pop(group_id, None) or _ProcessGroup(group_id)
        self._emulation.enqueue_change(job.continue_as_job)
        # In a loop, one job follows another, and the shell is never seen between them.
        self._stack[1:] = [group for group in self._stack[1:] if process_group_exists(group.id)]
        self._stack.append(job)

    def _return_to(self, shell: _ProcessGroup, pending: bytes) -> None:
        job = self._stack[-1]
        del self._stack[self._stack.index(shell) + 1 :]
        # Any other program, such as an agent, may have set modes of its own while a child had the foreground.
        if shell.has_lasting_job and catalog.is_interactive_shell(processes.read_arguments_or_process_name(shell.id)):
            self._emulation.enqueue_change(partial(shell.take_back_from, job, pending))
            self._suspended[job.id] = job
        shell.has_lasting_job = False
        self._suspended = {group.id: group for group in self._suspended.values() if process_group_exists(group.id)}
