"""Who may answer an agent. An answer lets it run a command, so only a process of the person gives one.

This keeps out what agents do in the course of their work. What no check keeps apart within one account stands in
docs/security.md.
"""

from __future__ import annotations

import os

from sot_tui.agents import catalog, custom_agents
from sot_tui.agents.table import Table
from sot_tui.base import processes
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.session import ancestry

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.comm.home import Home

MARKS = frozenset(
    {"SOT_WORKSPACE_ID", *(name for one in catalog.SHIPPED.values() for name in (*one.telltales, one.session_variable))}
) - {""}
_ADOPTERS = frozenset({"systemd", "init", "launchd", "tini", "dumb-init", "docker-init", "catatonit"})


def why_not(home: Home, environ: Mapping[str, str], pid: int) -> str:
    """Return why a process may not answer; empty when it may."""
    chain = [process.args for process in ancestry.lineage(home, pid).chain]
    known = custom_agents.read(home.disk, environ)
    for table in (*catalog.SHIPPED.values(), *known.tables.values(), *(Table(key, key, key) for key in known.faults)):
        if any(_runs(words, table) for words in chain):
            return f"it runs below {table.name}, an agent"
    if marks := processes.variables_of(pid, MARKS):
        return f"it has {min(marks)} in its environment, as the commands of agents and rows do"
    # Last, so that a parent which ends meanwhile is not missed by both.
    return ancestry.not_a_person(home, pid) or ("its parent has left it behind" if _is_left_behind(pid) else "")


def _runs(words: Sequence[str], table: Table) -> bool:
    name = catalog.program_in([table.program, *table.start])
    if name.rstrip("0123456789.") in catalog.INTERPRETERS:  # a person's own shell must not pass for it
        return bool(table.start) and tuple(words[1 : 1 + len(table.start)]) == table.start
    by_package = any(f"/{one}/" in word for one in (table.package, *table.older_packages) if one for word in words[:3])
    return bool(name and words and (name == catalog.program_in(words).lstrip(".") or by_package))


def _is_left_behind(pid: int) -> bool:
    """Tell whether a process was adopted: a true child is of its parent's session, or leads one that it was given."""
    parent = next(processes.above(pid), 0)
    try:
        session = os.getsid(pid)
        if not parent or session == os.getsid(parent):
            return False
    except OSError:
        return True
    return session != pid or parent == 1 or catalog.program_in(processes.words_of(parent)) in _ADOPTERS
