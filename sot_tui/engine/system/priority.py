"""Keeps checks and the commands of planned tasks at a low priority, so that the dashboard and the agents stay quick."""

import asyncio
import os
from collections.abc import Callable

from sot_tui.agents import catalog
from sot_tui.base import processes
from sot_tui.engine.features import add_service
from sot_tui.engine.terminals.agent_processes import find_agent_pid
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.states import State
from sot_tui.git import priority
from sot_tui.git.checks.results import CheckState
lazy from sot_tui.engine.core import EngineCore

INTERVAL_SECS = 2.0
_MAX_PROCESSES = 500
_OUR_PROGRAMS = ("sot-tui", "sot_tui")
_WORDS_BEFORE_ARGUMENTS = 5
"""An interpreter and its options may stand before a program's name."""


async def keep_tasks_at_low_priority(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    changed = asyncio.Event()
    busy_sessions: set[int] = set()
    with core.listening(changed.set):
        while True:
            await asyncio.sleep(INTERVAL_SECS)
            changed.clear()
            rows = _list_terminals_of_working_tasks(core)
            is_checking = any(check.state is CheckState.CHECKING for check in core.fleet.checks.values())
            if rows or is_checking:
                busy_sessions = await core.pool.run(_lower_priorities, core, rows, busy_sessions)
                mark_healthy()
            else:
                await changed.wait()


def _list_terminals_of_working_tasks(core: EngineCore) -> dict[str, str]:
    """Return each terminal's id with the name of its agent's program."""
    now = core.home.clock.now()
    agents = filter(None, map(get_roster(core.fleet).find, core.fleet.started_tasks))
    return {
        agent.workspace_id: os.path.basename(catalog.get_agent_definition(agent.kind).program or agent.kind)
        for agent in agents
        if agent.is_setting_up or agent.status(now).state in {State.WORKING, State.WAITING}
    }


def _lower_priorities(core: EngineCore, rows: dict[str, str], busy_sessions: set[int]) -> set[int]:
    builds = [pid for worker in priority.list_lowered_children() for pid in _list_family(worker)]
    spared: list[int] = []
    for row, program in rows.items():
        agent_pid = find_agent_pid(core, row)
        if agent_pid is None:
            continue
        family = _list_family(agent_pid)
        own = find_agents_own_processes(family, program)
        spared += own
        builds += [pid for pid in family if pid not in own]
    return priority.lower_builds(builds, spared, busy_sessions)


def _list_family(pid: int) -> list[int]:
    return processes.list_family(pid, _MAX_PROCESSES)


def find_agents_own_processes(family: list[int], program: str) -> set[int]:
    """Return the processes that an agent needs to take a prompt. The others are its commands.

    node codex                  own: the first of the family
    ├─ sh -c WATCHDOG           own: it has started one that is
    │  └─ codex app-server      own: the agent's program
    │     └─ bash -c "make"     a command, with all that it starts
    └─ sot-tui hook …           own: the agent waits for our hooks
    """
    own = {family[0]}
    for pid in family[1:]:
        if _name_programs(pid) & {program, *_OUR_PROGRAMS}:
            own.update(member for member in (pid, *processes.iter_ancestors(pid)) if member in family)
    return own


def _name_programs(pid: int) -> set[str]:
    """Return what a process may be running: `node --flag /lib/gemini.js` gives `node`, `--flag` and `gemini`."""
    words = processes.read_arguments_or_process_name(pid)[:_WORDS_BEFORE_ARGUMENTS]
    return {os.path.basename(word).lstrip(".").partition(".")[0] for word in words}


add_service("priority", keep_tasks_at_low_priority)
