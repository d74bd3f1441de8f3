"""Finds Claude Code's background commands and the ports they listen on."""

from __future__ import annotations

import re
from itertools import islice

from sot_tui.agents.report import WORKING, BackgroundTask
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.base import processes
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.base.clock import Clock

_SOON_SECS, _LATER_SECS = 1.5, 60.0
"""Seconds between two inspections while a command may still open a port, and afterwards."""
_MAX_PROCESSES = 64
_EVALUATED = r"(?s).*&& eval ('(?:[^']|'\"'\"')*'|\S+)"
"""Claude Code wraps each command in a shell script that ends like this. Its hooks and MCP servers look different."""


class BackgroundCommandFinder:
    """Finds the background commands of Claude Code sessions, caching the result between scans."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._current: dict[int, tuple[float, float, tuple[BackgroundTask, ...]]] = {}
        """By pid: when the turn ended, when the next inspection is due, and the commands found."""

    def forget_sessions_except(self, pids: set[int]) -> None:
        """Drop the cached background commands of all sessions except those in `pids`."""
        self._current = {pid: cached for pid, cached in self._current.items() if pid in pids}

    def find_background_commands(self, pid: int, turn_ended: float) -> tuple[BackgroundTask, ...]:
        """Return the background commands of the Claude Code process `pid`.

        `turn_ended` is when the session's last turn ended. It is used as the start time of any newly found command.
        """
        ended, due, parts = self._current.get(pid, (0.0, 0.0, ()))
        if ended != turn_ended or self._clock.monotonic() >= due:
            first_seen = {part.id: part.since for part in parts}
            parts = tuple(
                BackgroundTask(
                    str(child),
                    WORKING,
                    command,
                    first_seen.get(str(child), turn_ended),
                    True,
                    _find_listening_port(child),
                )
                for child in processes.list_children(pid)
                if (command := _read_shell_command_of_process(child))
            )
            is_starting = any(not part.port and self._clock.now() - part.since < 5 * _LATER_SECS for part in parts)
            due = self._clock.monotonic() + (_SOON_SECS if is_starting else _LATER_SECS)
            self._current[pid] = (turn_ended, due, parts)
        return parts


def _read_shell_command_of_process(pid: int) -> str:
    match = re.match(_EVALUATED, " ".join(processes.read_arguments_or_process_name(pid)[1:]))
    return wording.to_one_line(match[1].strip("'").replace("'\"'\"'", "'"), wording.TITLE_CHARS) if match else ""


def _find_listening_port(pid: int) -> int:
    """Return the lowest TCP port on which a process or one of its descendants listens; 0 for none."""
    family, ports = [pid], []
    for member in islice(family, _MAX_PROCESSES):
        family.extend(processes.list_children(member))
        ports += processes.list_listening_ports(member)
    return min(ports, default=0)
