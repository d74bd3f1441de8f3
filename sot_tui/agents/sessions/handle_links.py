"""Links each handle to the session and process that use it, in one small file per handle under the state root.

The registry may only hold the protocol's facts, so joins and hooks store the link separately. It is used to list a
joined session once, to detect that a handle's process has exited, to distinguish a question in a dialog from one that
ended a turn, and to route mail notifications. Write errors are ignored.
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
"""The length of the prefix by which a question is recognised."""


class Link(NamedTuple):
    """The session and process that use a handle."""

    session: str = ""
    asked: str = ""
    """The start of the question that the session's last dialog wrote to the registry."""
    gone: bool = False
    """The agent's process is known to have exited."""
    pid: int = 0
    """The agent's pid; 0 if unknown."""


def folder(environ: Mapping[str, str]) -> str:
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
    """Link a handle to the agent that is this process's ancestor. If `asked` is None, the stored question is kept.

    Terminals outside rows share one self file, so only a join may take a handle from an agent that is still running.
    """
    if not joins and is_anothers(home, environ, handle):
        return
    pid, variable = agent_above(home.procs.pid())
    path = f"{folder(environ)}/{handle}.json"
    previous = _read(home, path)
    session = (
        session or environ.get(variable, "") or str(previous.get("session", "") if previous.get("pid") == pid else "")
    )
    link = {
        "home": home.path,
        "session": session[:QUESTION_CHARS],
        "asked": previous.get("asked", "") if asked is None else asked[:QUESTION_CHARS],
        "pid": pid,
        "start": home.procs.start_of(pid) if pid else None,
        "domain": _domain(home),
    }
    if link != previous and (previous or pid or link["session"] or asked):
        with suppress(OSError, UnicodeError):
            JsonFile(home.disk, path).write(link)


def is_anothers(home: Home, environ: Mapping[str, str], handle: str) -> bool:
    """Return whether a handle is used by a running agent that is not this process's ancestor. Always False in a row."""
    stored = {} if environ.get("SOT_WORKSPACE_ID") else _read(home, f"{folder(environ)}/{handle}.json")
    pid = stored.get("pid")
    if (
        not isinstance(pid, int)
        or not pid
        or pid in processes.above(home.procs.pid())
        or stored.get("home") != home.path
    ):
        return False
    if stored.get("domain") != _domain(home) or _is_gone(home, stored):
        return False
    return codex.SHARED not in processes.words_of(pid) or _is_thread_open(pid, stored.get("session"))


def is_own(home: Home, environ: Mapping[str, str], handle: str) -> bool:
    """Return whether a handle is already linked to the session in which this process runs."""
    pid = agent_above(home.procs.pid())[0]
    link = _read(home, f"{folder(environ)}/{handle}.json")
    return bool(pid) and link.get("pid") == pid and not is_other_threads(home, environ, handle)


def is_other_threads(home: Home, environ: Mapping[str, str], handle: str) -> bool:
    """Return whether a handle belongs to another open thread of the shared Codex server that runs this process."""
    pid, variable = agent_above(home.procs.pid())
    link = _read(home, f"{folder(environ)}/{handle}.json")
    if not pid or link.get("pid") != pid or codex.SHARED not in processes.words_of(pid):
        return False
    return link.get("session") != environ.get(variable) and _is_thread_open(pid, link.get("session"))


def _is_thread_open(server: int, thread: object) -> bool:
    """Read the links of the given handles. In a container no hook runs, so the row's conversation id is used."""
    config_folder = codex.TABLE.folder_in(processes.variables_of(server, ("HOME", codex.TABLE.folder_variable)))
    return os.path.exists(f"{config_folder}/{codex.LOCKS}/{thread}.lock")


def read(home: Home, environ: Mapping[str, str], handles: Mapping[str, object]) -> dict[str, Link]:
    """Read the links of the given handles. No hook runs in a container, so there the row's conversation id is used."""
    links, directory, domain = {}, folder(environ), ""
    with suppress(OSError):
        for name in home.disk.listdir(directory):
            handle, ending = os.path.splitext(name)
            stored = _read(home, f"{directory}/{name}") if ending == ".json" and handle in handles else {}
            if stored.get("home") == home.path:
                domain = domain or _domain(home)
                gone = stored.get("domain") == domain and _is_gone(home, stored)
                pid = stored.get("pid")
                pid = pid if isinstance(pid, int) and stored.get("domain") == domain else 0
                links[handle] = Link(str(stored.get("session", "")), str(stored.get("asked", "")), gone, pid)
    for handle, entry in handles.items():
        link = links.get(handle, Link())
        if (link.gone or not link.session) and (
            session := _row_conversation(home, environ, getattr(entry, "workspace_id", ""))
        ):
            links[handle] = link._replace(session=session)
    return links


def _row_conversation(home: Home, environ: Mapping[str, str], row: object) -> str:
    """Return the id of a row's current conversation, or "" if it has none."""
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
    """Return the pid of the nearest ancestor that is an agent (0 if none), and its session id variable's name."""
    for other in processes.above(pid):
        program = catalog.program_in(processes.words_of(other))
        if program == "sot-capsule":
            break
        if table := catalog.running(program):
            return other, table.session_variable
    return 0, catalog.DEFAULT.session_variable


def _is_gone(home: Home, stored: Mapping[str, object]) -> bool:
    pid, start = stored.get("pid"), stored.get("start")
    if not isinstance(pid, int) or not 0 < pid < 1 << 31:
        return False
    current_start = home.procs.start_of(pid)
    return current_start is None or (UNREAD not in (current_start, start) and current_start != start)


def _domain(home: Home) -> str:
    return f"{home.procs.machine_id()} {home.procs.pid_namespace()}"
