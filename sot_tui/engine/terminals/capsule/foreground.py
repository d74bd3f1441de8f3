"""Tracks a terminal's foreground program and the title, progress and status that it has reported.

A terminal cannot identify its writers, so each report is attributed to the foreground job. A report applies only while
that job is in the foreground: not while it is suspended, and not after it exits. A shell at its prompt reports nothing.
If the job is a wrapper around a known agent, the report expires when that agent exits.
"""

import os
from collections.abc import Sequence
from itertools import islice

from sot_tui.agents import catalog, terminal_status
from sot_tui.agents.report import NAME_LIMIT
from sot_tui.agents.terminal_status import NO_TERMINAL_STATUS
from sot_tui.base import processes
from sot_tui.engine.terminals.capsule import shell_jobs
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.engine.terminals.capsule.agent_process import AgentProcess

POLL_DELAY_SECS = 0.2
"""Delay between terminal activity and polling the foreground job. A shell has started its job by then."""

JOB_POLL_SECS = 1.0
"""Poll interval while a job is in the foreground, because the next job may start without any output."""

_MAX_JOBS = 8
_MAX_DESCENDANTS = 16


class ForegroundJobTracker:
    """Tracks the foreground job of one terminal and the status that it has reported."""

    def __init__(self, clock: Clock, child: AgentProcess, argv: Sequence[str]) -> None:
        self._clock = clock
        self._child = child
        self._argv = argv
        self._job = child.pid
        self._job_status = {self._job: NO_TERMINAL_STATUS}
        """The reported status of each recent job, by process group."""
        self._wrapped = (0, 0)
        """The job that reported last and the pid of the agent that it wraps; 0 for none."""
        self._running = NO_TERMINAL_STATUS
        self._had_activity = True
        self.signs = NO_TERMINAL_STATUS
        """The status that currently applies."""
        self.due: float | None = clock.monotonic()
        """The monotonic time of the next poll."""

    @property
    def _foreground_poll_delay(self) -> float:
        """The delay between terminal activity and the next check of the foreground program.

        It is longer if the terminal runs the agent directly, because the foreground program then rarely changes.
        """
        runs_agent_directly = (
            self._job == self._child.pid and not self._running.at_prompt and bool(self._running.program)
        )
        return JOB_POLL_SECS if runs_agent_directly else POLL_DELAY_SECS

    def record_terminal_activity(self) -> None:
        """Schedule a check of the foreground program after terminal input or output."""
        self._had_activity = True
        soon = self._clock.monotonic() + self._foreground_poll_delay
        self.due = soon if self.due is None else min(self.due, soon)

    def mark_status_viewed(self) -> None:
        """Record that the user has seen the status that the terminal's foreground program last reported."""
        self._job_status[self._job] = self._job_status[self._job].replace(viewed=True)
        self._recompute_foreground_status()

    def update_foreground_status(self, reports: Sequence[tuple[str, str]]) -> None:
        """Store the titles and statuses in `reports` for the job that is in the terminal's foreground.

        Without reports, only recheck which job that is, if a check is due.
        """
        is_due = self.due is not None and self._clock.monotonic() >= self.due
        if not reports and not is_due:
            return
        self._poll_foreground_job()
        job, agent = self._wrapped
        # The wrapped agent has exited, so its report no longer applies.
        if agent and not processes.read_arguments_or_process_name(agent):
            self._job_status[job] = NO_TERMINAL_STATUS
            self._wrapped = (0, 0)
        # The job may wrap an agent. Its pid is noted, so that the report can expire when the agent exits.
        is_new_reporter = reports and (job != self._job or not self._job_status[job].report.state)
        if is_new_reporter and not catalog.find_agent_by_program(self._running.program):
            self._wrapped = (self._job, 0 if self._running.at_prompt else _find_agent_pid(self._job))
        if is_due:
            pause: float | None = None
            if self._had_activity:
                pause = self._foreground_poll_delay
            elif self._job != self._child.pid or self._wrapped[1] or self._running.command:
                pause = JOB_POLL_SECS
            if self._running.at_prompt:
                self._job_status[self._job] = NO_TERMINAL_STATUS
            self.due = None if pause is None else self._clock.monotonic() + pause
            self._had_activity = False
        for kind, text in reports:
            self._job_status[self._job] = terminal_status.update_terminal_status(
                self._job_status[self._job], kind, text, self._clock.now()
            )
        self._recompute_foreground_status()

    def _poll_foreground_job(self) -> None:
        try:
            job = os.tcgetpgrp(self._child.fd)
        except OSError:
            return
        if job <= 0:
            return
        argv = processes.read_arguments_or_process_name(job) or (self._argv if job == self._child.pid else ())
        if job != self._child.pid and (not argv or catalog.is_interactive_shell(argv)):
            # A pipeline's first program may have exited, and a subshell has the arguments of its shell.
            argv = shell_jobs.find_job_arguments(self._child.pid, job) or argv
        if job != self._job:
            # A report just before a job starts belongs to that job, as in `printf …; command`.
            inherited = self._job_status.pop(self._job) if self._running.at_prompt else NO_TERMINAL_STATUS
            self._job_status[job] = self._job_status.pop(job, inherited)
            self._job = job
            if len(self._job_status) > _MAX_JOBS:
                self._job_status = {
                    group: status
                    for group, status in self._job_status.items()
                    if group == job or shell_jobs.process_group_exists(group)
                }
        program = catalog.program_name_from_argv(argv)[:NAME_LIMIT]
        at_prompt = catalog.is_interactive_shell(argv)
        if (program, at_prompt) != (self._running.program, self._running.at_prompt):
            self._running = NO_TERMINAL_STATUS.replace(program=program, at_prompt=at_prompt, since=self._clock.now())
        if at_prompt:
            argv = shell_jobs.find_job_arguments(self._child.pid)
        elif job == self._child.pid:
            argv = ()  # the terminal's own program is not a job
        self._running = self._running.replace(command=shell_jobs.format_command(argv))

    def _recompute_foreground_status(self) -> None:
        status = self._job_status[self._job]
        running = self._running
        self.signs = (
            running
            if running.at_prompt
            else status.replace(
                program=running.program, command=running.command, since=max(status.since, running.since)
            )
        )


def _find_agent_pid(job: int) -> int:
    """Return the pid of the nearest known agent in a job's process tree, or 0."""
    pids = [job]
    # The list grows during the loop, which makes this a breadth-first search.
    for pid in islice(pids, _MAX_DESCENDANTS):
        if catalog.find_agent_by_program(catalog.program_name_from_argv(processes.read_arguments_or_process_name(pid))):
            return pid
        pids.extend(processes.list_children(pid))
    return 0
