"""Which session of which process is behind a handle: one small file for each, below the state root.

The registry holds the contract's facts and nothing else, so a join and the hooks leave this beside it. With it a joined
session is one line, a handle whose process is gone is known to have ended, and a question that stood in a dialog is
told from one that a turn ended with. It says whose door a handle's notices go to. A write that fails is passed over.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.agents import catalog, codex, conversations
from sot_tui.base import paths, processes
from sot_tui.base.json_file import JsonFile
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.process_proof import UNREAD
from sot_tui.comm import names

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home

_LIMIT = 1 << 16
QUESTION_CHARS = 200
"""Characters by which a question is known again."""


class Link(NamedTuple):
    """What is known of the session behind a handle."""

    session: str = ""
    asked: str = ""
    """The beginning of the question that its last dialog put into the registry."""
    gone: bool = False
    """Its agent's process is proved to have ended."""
    pid: int = 0
    """That process; 0 if unknown."""


def folder(environ: Mapping[str, str]) -> str:
    """Return the folder of the links."""
    return f"{paths.own_state(environ)}/sessions"


def note(
    home: Home,
    environ: Mapping[str, str],
    handle: str,
    session: str = "",
    asked: str | None = None,
    *,
    joins: bool = False,
) -> None:
    """Note that the agent above this process acts as a handle; without `asked`, what it asked before stays.

    Plain terminals share one self file, so only a join takes a handle from an agent that still runs.
    """
    if not joins and is_anothers(home, environ, handle):
        return
    pid, variable = agent_above(home.procs.pid())
    path = f"{folder(environ)}/{handle}.json"
    was = _read(home, path)
    session = session or environ.get(variable, "") or str(was.get("session", "") if was.get("pid") == pid else "")
    now = {
        "home": home.path,
        "session": session[:QUESTION_CHARS],
        "asked": was.get("asked", "") if asked is None else asked[:QUESTION_CHARS],
        "pid": pid,
        "start": home.procs.start_of(pid) if pid else None,
        "domain": _domain(home),
    }
    if now != was and (was or pid or now["session"] or asked):
        with suppress(OSError, UnicodeError):
            JsonFile(home.disk, path).write(now)


def is_anothers(home: Home, environ: Mapping[str, str], handle: str) -> bool:
    """Tell whether a handle outside the rows is that of a running agent which is not above this process."""
    said = {} if environ.get("SOT_WORKSPACE_ID") else _read(home, f"{folder(environ)}/{handle}.json")
    pid = said.get("pid")
    if not isinstance(pid, int) or not pid or pid in processes.above(home.procs.pid()) or said.get("home") != home.path:
        return False
    if said.get("domain") != _domain(home) or _is_gone(home, said):
        return False
    return codex.SHARED not in processes.words_of(pid) or _is_thread_open(pid, said.get("session"))


def is_own(home: Home, environ: Mapping[str, str], handle: str) -> bool:
    """Tell whether the session above this process already acts as a handle."""
    pid = agent_above(home.procs.pid())[0]
    link = _read(home, f"{folder(environ)}/{handle}.json")
    return bool(pid) and link.get("pid") == pid and not is_other_threads(home, environ, handle)


def is_other_threads(home: Home, environ: Mapping[str, str], handle: str) -> bool:
    """Tell whether a handle is that of another open thread on the Codex server that runs this process."""
    pid, variable = agent_above(home.procs.pid())
    link = _read(home, f"{folder(environ)}/{handle}.json")
    if not pid or link.get("pid") != pid or codex.SHARED not in processes.words_of(pid):
        return False
    return link.get("session") != environ.get(variable) and _is_thread_open(pid, link.get("session"))


def _is_thread_open(server: int, thread: object) -> bool:
    """The server outlives its sessions, but the lock of a thread goes with the thread."""
    its_folder = codex.TABLE.folder_in(processes.variables_of(server, ("HOME", codex.TABLE.folder_variable)))
    return os.path.exists(f"{its_folder}/{codex.LOCKS}/{thread}.lock")


def read(home: Home, environ: Mapping[str, str], handles: Mapping[str, object]) -> dict[str, Link]:
    """Return the links of those handles that have one. No hook runs in a container, so there the row's id counts."""
    found, below, domain = {}, folder(environ), ""
    with suppress(OSError):
        for name in home.disk.listdir(below):
            handle, ending = os.path.splitext(name)
            said = _read(home, f"{below}/{name}") if ending == ".json" and handle in handles else {}
            if said.get("home") == home.path:
                domain = domain or _domain(home)
                gone = said.get("domain") == domain and _is_gone(home, said)
                pid = said.get("pid")
                pid = pid if isinstance(pid, int) and said.get("domain") == domain else 0
                found[handle] = Link(str(said.get("session", "")), str(said.get("asked", "")), gone, pid)
    for handle, entry in handles.items():
        link = found.get(handle, Link())
        if (link.gone or not link.session) and (
            session := _row_conversation(home, environ, getattr(entry, "workspace_id", ""))
        ):
            found[handle] = link._replace(session=session)
    return found


def _row_conversation(home: Home, environ: Mapping[str, str], row: object) -> str:
    """Return the id of the conversation that a row was started in, or has gone on to; empty if there is none."""
    if isinstance(row, str) and names.is_file_safe(row):
        with suppress(OSError):
            row_folder = paths.row_folder(environ, row)
            for name in home.disk.listdir(row_folder):
                stem, _, agent = name.partition(".")
                if stem == conversations.FILE:
                    return conversations.of_row(home, row_folder, agent) or ""
    return ""


def _read(home: Home, path: str) -> dict[str, object]:
    return JsonFile(home.disk, path, _LIMIT).fields_or_empty()


def agent_above(pid: int) -> tuple[int, str]:
    """Return the nearest agent's process, and the variable that names its session; 0 where none is above."""
    for other in processes.above(pid):
        program = catalog.program_in(processes.words_of(other))
        if program == "sot-capsule":
            break
        if table := catalog.running(program):
            return other, table.session_variable
    return 0, catalog.DEFAULT.session_variable


def _is_gone(home: Home, said: Mapping[str, object]) -> bool:
    pid, start = said.get("pid"), said.get("start")
    if not isinstance(pid, int) or not 0 < pid < 1 << 31:
        return False
    now = home.procs.start_of(pid)
    return now is None or (UNREAD not in (now, start) and now != start)


def _domain(home: Home) -> str:
    return f"{home.procs.machine_id()} {home.procs.pid_namespace()}"
