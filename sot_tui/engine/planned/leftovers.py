"""Finds and ends the commands that a task's agent has left running. The functions block.

A process is the task's if it started in the task's terminal and still works in its folder. Whatever may serve others is
spared: a server that agents share, an ssh connection, a terminal multiplexer, and what the worktree's set-up started.
"""

import os
import signal
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress

from sot_tui.agents import catalog
from sot_tui.base import processes
from sot_tui.base.process_proof import UNREADABLE_FIELD
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.git.working_copy.processes_inside import SETUP_VARIABLE
lazy from sot_tui.comm.home import CommHome

SIGNAL_WAIT_SECS = 2.0
"""How long a command gets to exit after SIGTERM."""
_POLL_SECS = 0.05
_SHARED_PROGRAMS = frozenset({"ssh", "ssh-agent", "gpg-agent", "tmux", "screen"})
"""The user's own sessions can come to depend on these, whoever started them."""
_NAME_CHARS = 60
_LISTED = 3


class _Leftover(Record):
    pid: int
    start: str
    """The process's start time, which proves that the pid has not been reused."""
    command: str


def end_detached_commands(home: CommHome, row: str, folder: str) -> list[str]:
    """End the commands that run on without their agent, such as those started with `&`. Return their command lines.

    The agent and its own children are left alone, as long as it runs.
    """
    found = _find_detached(home, row, folder)
    running = found
    for signum in (signal.SIGTERM, signal.SIGKILL):
        for leftover in _list_alive(home, running):
            with suppress(ProcessLookupError, PermissionError):
                os.kill(leftover.pid, signum)
        deadline = home.clock.monotonic() + SIGNAL_WAIT_SECS
        while running and home.clock.monotonic() < deadline:
            home.clock.sleep(_POLL_SECS)
            running = _list_alive(home, running)
    return [leftover.command for leftover in found if leftover not in running]


def describe_commands(commands: Iterable[str]) -> str:
    """Return, for example, "npm start, sleep 600 (3 times)"."""
    names = [name if count == 1 else f"{name} ({count} times)" for name, count in Counter(commands).items()]
    more = f" and {len(names) - _LISTED} more" if len(names) > _LISTED else ""
    return ", ".join(names[:_LISTED]) + more


def _find_detached(home: CommHome, row: str, folder: str) -> list[_Leftover]:
    pids = processes.find_processes_in_folder(folder)
    found = []
    for pid in () if pids is processes.UNKNOWN else pids:
        start = home.procs.read_process_start_time(pid)
        if not start or start == UNREADABLE_FIELD or processes.find_row_id_of_process(pid) != row:
            continue
        argv = processes.read_arguments_or_process_name(pid)
        if argv and not _is_spared(pid, argv):
            command = " ".join((os.path.basename(argv[0]), *argv[1:]))
            found.append(_Leftover(pid, start, sanitize_line(command, _NAME_CHARS)))
    return found


def _is_spared(pid: int, argv: list[str]) -> bool:
    """Return whether a process must keep running, because it may serve others or still belongs to a live agent."""
    # These programs rename themselves, as in "tmux: server", "SCREEN" and "ssh: /path [mux]".
    program = os.path.basename(argv[0].partition(":")[0]).lower()
    if program in _SHARED_PROGRAMS:
        return True
    if processes.read_selected_env_vars(pid, (SETUP_VARIABLE,)) == {SETUP_VARIABLE: "1"}:
        return True  # the agent needs it again when it is resumed, and the teardown ends it
    # The ancestors of a process that the capsule has adopted do not include the capsule.
    family = (argv, *map(processes.read_arguments_or_process_name, processes.iter_ancestors(pid)))
    return any(processes.is_capsule_command(member) or _is_agents_server(member) for member in family)


def _is_agents_server(argv: list[str]) -> bool:
    servers = (definition.server_arguments for definition in catalog.BUILT_IN.values())
    return any(server.command in argv for server in servers if server)


def _list_alive(home: CommHome, leftovers: list[_Leftover]) -> list[_Leftover]:
    return [
        leftover
        for leftover in leftovers
        if home.procs.read_process_start_time(leftover.pid) == leftover.start
        and processes.read_process_status(leftover.pid) is not None  # a zombie keeps its start time
    ]
