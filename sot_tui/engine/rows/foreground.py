"""Tracks a terminal's foreground program and the title, progress and status that it has reported.

A terminal cannot identify its writers, so each report is attributed to the foreground job. A report applies only while
that job is in the foreground: not while it is suspended, and not after it exits. A shell at its prompt reports nothing.
If the job is a wrapper around a known agent, the report expires when that agent exits.
"""

from __future__ import annotations

import os
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING

from sot_tui.agents import catalog, terminal_signs
from sot_tui.agents.report import NAME_LIMIT
from sot_tui.agents.terminal_signs import NO_SIGNS
from sot_tui.base import processes

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.base.clock import Clock
    from sot_tui.engine.rows.agent_process import Child

LOOK_SECS = 0.2
"""Delay between terminal activity and polling the foreground job. A shell has started its job by then."""

JOB_SECS = 1.0
"""Poll interval while a job is in the foreground, because the next job may start without any output."""

_MOST_JOBS = 8
_MOST_BELOW = 16


class Foreground:
    """Tracks the foreground job of one terminal and the status that it has reported."""

    def __init__(self, clock: Clock, child: Child, argv: Sequence[str]) -> None:
        self._clock, self._child, self._argv = clock, child, argv
        self._job = child.pid
        self._told = {self._job: NO_SIGNS}
        """The reported status of each recent job, by process group."""
        self._wrapped = (0, 0)
        """The job that reported last and the pid of the agent that it wraps; 0 for none."""
        self._runs = NO_SIGNS
        self._stirred = True
        self.signs = NO_SIGNS
        """The status that currently applies."""
        self.due: float | None = clock.monotonic()
        """The monotonic time of the next poll."""

    @property
    def _look_secs(self) -> float:
        """The poll delay after activity. It is longer when the agent is the row's own process, which rarely changes."""
        return (
            JOB_SECS if self._job == self._child.pid and not self._runs.at_prompt and self._runs.program else LOOK_SECS
        )

    def stirred(self) -> None:
        """Schedule a poll after terminal input or output."""
        self._stirred = True
        soon = self._clock.monotonic() + self._look_secs
        self.due = soon if self.due is None else min(self.due, soon)

    def viewed(self) -> None:
        """Record that the user has seen the current status."""
        self._told[self._job] = self._told[self._job]._replace(viewed=True)
        self._show()

    def turn(self, reports: Sequence[tuple[str, str]]) -> None:
        """Apply new reports from the terminal, and poll the foreground job if that is due."""
        is_due = self.due is not None and self._clock.monotonic() >= self.due
        if not reports and not is_due:
            return
        self._look()
        job, agent = self._wrapped
        if agent and not processes.words_of(agent):
            self._told[job], self._wrapped = NO_SIGNS, (0, 0)
        if (
            reports
            and (job != self._job or not self._told[job].report.state)
            and not catalog.running(self._runs.program)
        ):
            self._wrapped = (self._job, 0 if self._runs.at_prompt else _agent_below(self._job))
        if is_due:
            pause = (
                self._look_secs
                if self._stirred
                else JOB_SECS
                if self._job != self._child.pid or self._wrapped[1]
                else None
            )
            if self._runs.at_prompt:
                self._told[self._job] = NO_SIGNS
            self.due, self._stirred = None if pause is None else self._clock.monotonic() + pause, False
        for kind, text in reports:
            self._told[self._job] = terminal_signs.after(self._told[self._job], kind, text, self._clock.now())
        self._show()

    def _look(self) -> None:
        try:
            job = os.tcgetpgrp(self._child.fd)
        except OSError:
            return
        if job <= 0:
            return
        argv = processes.words_of(job) or (self._argv if job == self._child.pid else ())
        if job != self._job:
            # A report just before a job starts belongs to that job, as in `printf …; command`.
            inherited = self._told.pop(self._job) if self._runs.at_prompt else NO_SIGNS
            self._told[job] = self._told.pop(job, inherited)
            self._job = job
            if len(self._told) > _MOST_JOBS:
                self._told = {group: status for group, status in self._told.items() if group == job or _lives(group)}
        running = (catalog.program_in(argv)[:NAME_LIMIT], catalog.is_prompt(argv))
        if running != (self._runs.program, self._runs.at_prompt):
            self._runs = NO_SIGNS._replace(program=running[0], at_prompt=running[1], since=self._clock.now())

    def _show(self) -> None:
        status, running = self._told[self._job], self._runs
        self.signs = (
            running
            if running.at_prompt
            else status._replace(program=running.program, since=max(status.since, running.since))
        )


def _agent_below(job: int) -> int:
    """Return the pid of the nearest known agent in a job's process tree, or 0."""
    pids = [job]
    for pid in islice(pids, _MOST_BELOW):
        if catalog.running(catalog.program_in(processes.words_of(pid))):
            return pid
        with suppress(OSError), open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as file:
            pids.extend(map(int, file.read().split()))
    return 0


def _lives(group: int) -> bool:
    try:
        os.killpg(group, 0)
    except OSError:
        return False
    return True
