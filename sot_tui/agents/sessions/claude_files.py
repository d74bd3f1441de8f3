"""Claude Code's sessions: `sessions/<pid>.json`, which goes at a session's end and stays after a kill.

There is none before the question of trust is answered, and an API error reads `idle`. The keys and the socket that it
names are the agent's own business: they are never read or used.
"""

from __future__ import annotations

import sys
from functools import cache, partial

from sot_tui.agents import claude
from sot_tui.agents.report import BLOCKED, FILE, IDLE, WORKING, Part, Report
from sot_tui.agents.sessions.session import Session, moment, object_in, pid_in, text
from sot_tui.base.light import TYPE_CHECKING
from sot_tui.base.proof import UNREAD

if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

    from sot_tui.agents.sessions.session import Files
    from sot_tui.base.proof import Procs

FOLDER = "sessions"

_STATES = {"idle": IDLE, "shell": IDLE, "busy": WORKING, "waiting": BLOCKED}
_KINDS = {"permission prompt": "permission", "input needed": "question"}


def sessions(files: Files, procs: Procs, folder: str) -> Iterator[Session]:
    """Yield the sessions in one folder of Claude Code that are not proved to be gone."""
    is_ours = cache(partial(_is_ours, procs=procs))
    for name in files.names(f"{folder}/{FOLDER}"):
        pid = pid_in(name.removesuffix(".json"))
        written = files.read(f"{folder}/{FOLDER}/{name}", _written) if pid else None
        if written is None:
            continue
        one, domain, start = written
        if not is_ours(domain):
            yield one._replace(elsewhere=True)
        elif _lives(procs.start_of(pid), start):
            yield one._replace(pid=pid)


def report_of(files: Files, folder: str, pid: int) -> Report:
    """Return what the session of one process says now."""
    files.next_look()
    written = files.read(f"{folder}/{FOLDER}/{pid}.json", _written)
    return written[0].report if written else Report()


def _written(data: bytes) -> tuple[Session, str, str] | None:
    """Return the session in a file, with the domain and the start of its process."""
    said = object_in(data)
    one = Session(claude.TABLE.key, text(said, "sessionId"), text(said, "cwd"), text(said, "name"), _report(said))
    return (one, text(said, "pidDomain"), str(said.get("procStart", ""))) if one.id else None


def _report(said: dict[str, Any]) -> Report:
    status, since = text(said, "status"), moment(said.get("statusUpdatedAt"), 1000)
    says = text(said, "waitingFor") if status == "waiting" else ""
    parts = (Part(status, WORKING, "a background command", since, command=True),) if status == "shell" else ()
    return Report(_STATES.get(status, ""), says, FILE, since, _KINDS.get(says, ""), parts=parts, vague=True)


def _is_ours(domain: str, procs: Procs) -> bool:
    """Tell whether a pid means the same here; a domain is the system, on Linux with machine and pid namespace."""
    system, _, rest = domain.partition(":")
    if system != "linux":
        return system in {"", sys.platform}
    machine, _, namespace = rest.partition(":")
    same_machine = machine == procs.machine_id() or (not machine and procs.machine_id() == UNREAD)
    return same_machine and namespace == f"pid:[{procs.pid_namespace()}]"


def _lives(start: str | None, written: str) -> bool:
    return start is not None and not (start.isdecimal() and written.isdecimal() and start != written)
