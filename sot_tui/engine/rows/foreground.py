"""Which program has a row's terminal, and what it has told it: the capsule's part of a row's state.

A terminal cannot tell who writes to it, so a report is taken for that of the job in the foreground. It counts while
that job has the terminal: not while it is suspended, and never once it has ended. A shell at its prompt says nothing.
Where the job is a wrapper around a known agent, the report ends with that agent.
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
"""Seconds after output or input until the foreground is looked at: a shell has started its job by then."""

JOB_SECS = 1.0
"""Seconds between two looks while a job has the terminal, for the next one may follow without a sound."""

_MOST_JOBS = 8
_MOST_BELOW = 16


class Foreground:
    """The signs of one terminal."""

    def __init__(self, clock: Clock, child: Child, argv: Sequence[str]) -> None:
        self._clock, self._child, self._argv = clock, child, argv
        self._job = child.pid
        self._told = {self._job: NO_SIGNS}
        """What each of the last jobs has told, by its process group."""
        self._wrapped = (0, 0)
        """The job that told something last, and the agent that it wraps; 0 for none."""
        self._runs = NO_SIGNS
        self._stirred = True
        self.signs = NO_SIGNS
        """What counts now."""
        self.due: float | None = clock.monotonic()
        """When `turn` has to look."""

    @property
    def _look_secs(self) -> float:
        """Return how soon a sound is looked into: an agent that is the row's own process rarely makes way."""
        return (
            JOB_SECS if self._job == self._child.pid and not self._runs.at_prompt and self._runs.program else LOOK_SECS
        )

    def stirred(self) -> None:
        """Note that something went through the terminal."""
        self._stirred = True
        soon = self._clock.monotonic() + self._look_secs
        self.due = soon if self.due is None else min(self.due, soon)

    def viewed(self) -> None:
        """Note that a person has seen what stands."""
        self._told[self._job] = self._told[self._job]._replace(viewed=True)
        self._show()

    def turn(self, told: Sequence[tuple[str, str]]) -> None:
        """Take what the terminal was told, and look at the foreground if that is due."""
        is_due = self.due is not None and self._clock.monotonic() >= self.due
        if not told and not is_due:
            return
        self._look()
        job, agent = self._wrapped
        if agent and not processes.words_of(agent):
            self._told[job], self._wrapped = NO_SIGNS, (0, 0)
        if told and (job != self._job or not self._told[job].report.state) and not catalog.running(self._runs.program):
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
        for way, text in told:
            self._told[self._job] = terminal_signs.after(self._told[self._job], way, text, self._clock.now())
        self._show()

    def _look(self) -> None:
        try:
            job = os.tcgetpgrp(self._child.fd)
        except OSError:
            return
        if job <= 0:
            return
        words = processes.words_of(job) or (self._argv if job == self._child.pid else ())
        if job != self._job:
            # What came just before a job began is that job's: `printf …; command` on one line.
            before = self._told.pop(self._job) if self._runs.at_prompt else NO_SIGNS
            self._told[job] = self._told.pop(job, before)
            self._job = job
            if len(self._told) > _MOST_JOBS:
                self._told = {group: told for group, told in self._told.items() if group == job or _lives(group)}
        runs = (catalog.program_in(words)[:NAME_LIMIT], catalog.is_prompt(words))
        if runs != (self._runs.program, self._runs.at_prompt):
            self._runs = NO_SIGNS._replace(program=runs[0], at_prompt=runs[1], since=self._clock.now())

    def _show(self) -> None:
        told, runs = self._told[self._job], self._runs
        self.signs = runs if runs.at_prompt else told._replace(program=runs.program, since=max(told.since, runs.since))


def _agent_below(job: int) -> int:
    """Return the nearest process below a job that runs a known agent; 0 where there is none."""
    found = [job]
    for pid in islice(found, _MOST_BELOW):
        if catalog.running(catalog.program_in(processes.words_of(pid))):
            return pid
        with suppress(OSError), open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as file:
            found.extend(map(int, file.read().split()))
    return 0


def _lives(group: int) -> bool:
    try:
        os.killpg(group, 0)
    except OSError:
        return False
    return True
