"""Records which agent session and process use each mail address (handle), in one small link file per address.

The agent registry may only hold the fields that the protocol defines, so `sot-tui join` and the hooks write these files
to sot-tui's state folder instead. Write errors are ignored.

With the links, the dashboard avoids listing one agent twice, as a session and as an address. It also uses them to
notice that an address's process has exited, and to notify the right session of mail. A link also records whether the
agent asked its last question in a dialog or at the end of a turn.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.agents import catalog, codex, conversations
from sot_tui.base import paths, processes
from sot_tui.base.json_file import JsonFile
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.process_proof import UNREADABLE_FIELD
from sot_tui.comm import names

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome

_LIMIT = 1 << 16
QUESTION_CHARS = 200
"""The length of the prefix by which a question is recognised."""


class HandleSessionLink(NamedTuple):
    """The agent session and process that use a mail address (handle)."""

    session: str = ""
    asked: str = ""
    """The start of the question that the session's last dialog wrote to the registry."""
    gone: bool = False
    """The agent's process is known to have exited, or Codex's shared server has closed its thread."""
    pid: int = 0
    """The agent's pid; 0 if unknown."""
    worktree: str = ""
    """The linked git worktree that the agent had moved into at its last hook, as long as that folder exists."""


def handle_session_links_folder(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/sessions"


def link_handle_to_session(
    home: CommHome,
    environ: Mapping[str, str],
    handle: str,
    session: str = "",
    asked: str | None = None,
    *,
    joins: bool = False,
    worktree: str | None = None,
) -> None:
    """Record that a mail address (handle) is used by the agent that started this process.

    If another running agent has the address, nothing is recorded unless `joins` is set. That can happen because
    terminals outside sot-tui all read their address from one shared file. Passing None for `asked` or `worktree` keeps
    the stored value.
    """
    if not joins and is_handle_used_by_other_agent(home, environ, handle):
        return
    pid, variable = find_ancestor_agent(home.procs.pid())
    path = f"{handle_session_links_folder(environ)}/{handle}.json"
    previous = _read_link_file(home, path)
    session = (
        session or environ.get(variable, "") or str(previous.get("session", "") if previous.get("pid") == pid else "")
    )
    link = {
        "home": home.path,
        "session": session[:QUESTION_CHARS],
        "asked": previous.get("asked", "") if asked is None else asked[:QUESTION_CHARS],
        "pid": pid,
        "start": home.procs.read_process_start_time(pid) if pid else None,
        "domain": _format_machine_and_pid_namespace(home),
    }
    if worktree is None and previous.get("pid") == pid:
        worktree = str(previous.get("worktree", ""))
    if worktree:
        link["worktree"] = worktree
    if link != previous and (previous or pid or link["session"] or asked):
        with suppress(OSError, UnicodeError):
            JsonFile(home.disk, path).write(link)


def is_handle_used_by_other_agent(home: CommHome, environ: Mapping[str, str], handle: str) -> bool:
    """Return whether an address (handle) belongs to a running agent other than the one that started this process.

    Always False if this process runs in a terminal that sot-tui manages.
    """
    stored = (
        {}
        if environ.get("SOT_WORKSPACE_ID")
        else _read_link_file(home, f"{handle_session_links_folder(environ)}/{handle}.json")
    )
    pid = stored.get("pid")
    if (
        not isinstance(pid, int)
        or not pid
        or pid in processes.iter_ancestors(home.procs.pid())
        or stored.get("home") != home.path
    ):
        return False
    if stored.get("domain") != _format_machine_and_pid_namespace(home) or _has_process_exited(home, stored):
        return False
    return codex.SERVER.shared not in processes.read_arguments_or_process_name(pid) or _is_codex_thread_open(
        pid, stored.get("session")
    )


def is_handle_used_by_this_session(home: CommHome, environ: Mapping[str, str], handle: str) -> bool:
    """Return whether an address (handle) is already linked to the agent session in which this process runs."""
    pid = find_ancestor_agent(home.procs.pid())[0]
    link = _read_link_file(home, f"{handle_session_links_folder(environ)}/{handle}.json")
    return bool(pid) and link.get("pid") == pid and not is_handle_used_by_other_codex_thread(home, environ, handle)


def is_handle_used_by_other_codex_thread(home: CommHome, environ: Mapping[str, str], handle: str) -> bool:
    """Return whether a mail address belongs to a different open conversation on this process's Codex server.

    Codex's shared server runs several conversations (threads) in one process, so the pid cannot tell them apart.
    """
    pid, variable = find_ancestor_agent(home.procs.pid())
    link = _read_link_file(home, f"{handle_session_links_folder(environ)}/{handle}.json")
    if not pid or link.get("pid") != pid or codex.SERVER.shared not in processes.read_arguments_or_process_name(pid):
        return False
    return link.get("session") != environ.get(variable) and _is_codex_thread_open(pid, link.get("session"))


def _is_codex_thread_open(server: int, thread: object) -> bool:
    """Return whether a Codex server still has a thread open.

    Returns True if that is unknown, so that the thread does not lose its mail address.
    """
    variables = processes.read_selected_env_vars(server, ("HOME", codex.TABLE.folder_variable))
    if variables is processes.UNKNOWN:
        return True
    return os.path.exists(f"{codex.TABLE.config_folder(variables)}/{codex.LOCKS}/{thread}.lock")


def read_address_to_session_links(
    home: CommHome, environ: Mapping[str, str], handles: Mapping[str, object]
) -> dict[str, HandleSessionLink]:
    """Read which session and process use each of the given addresses (handles).

    An agent in a container runs no hooks. Its session is taken from the conversation id stored for its terminal (row).
    """
    links, directory, domain = {}, handle_session_links_folder(environ), ""
    with suppress(OSError):
        for name in home.disk.listdir(directory):
            handle, ending = os.path.splitext(name)
            stored = _read_link_file(home, f"{directory}/{name}") if ending == ".json" and handle in handles else {}
            if stored.get("home") == home.path:
                domain = domain or _format_machine_and_pid_namespace(home)
                gone = stored.get("domain") == domain and (
                    _has_process_exited(home, stored) or _has_thread_closed(stored)
                )
                pid = stored.get("pid")
                pid = pid if isinstance(pid, int) and stored.get("domain") == domain else 0
                worktree = str(stored.get("worktree", ""))
                worktree = worktree if os.path.isabs(worktree) and os.path.exists(f"{worktree}/.git") else ""
                links[handle] = HandleSessionLink(
                    str(stored.get("session", "")), str(stored.get("asked", "")), gone, pid, worktree
                )
    local_rows = _list_local_row_ids(home, environ)
    for handle, entry in handles.items() if local_rows else ():
        if (row := getattr(entry, "workspace_id", "")) in local_rows:
            link = links.get(handle, HandleSessionLink())
            if (link.gone or not link.session) and (session := _read_row_conversation_id(home, environ, row)):
                links[handle] = link._replace(session=session)
    return links


def _list_local_row_ids(home: CommHome, environ: Mapping[str, str]) -> set[str]:
    """Return the ids of the agent terminals that have a state folder on this machine; none if that is unreadable."""
    try:
        return set(home.disk.listdir(os.path.dirname(paths.row_folder(environ, ""))))
    except OSError:
        return set()


def _read_row_conversation_id(home: CommHome, environ: Mapping[str, str], row: object) -> str:
    """Return the id of the current conversation in an agent terminal (row), or "" if it has none."""
    if isinstance(row, str) and names.is_file_safe_handle(row):
        with suppress(OSError):
            row_folder = paths.row_folder(environ, row)
            for name in home.disk.listdir(row_folder):
                stem, _, agent = name.partition(".")
                if stem == conversations.FILE:
                    return conversations.read_conversation_id(home, row_folder, agent) or ""
    return ""


def _read_link_file(home: CommHome, path: str) -> dict[str, object]:
    return JsonFile(home.disk, path, _LIMIT).read_fields_or_empty()


def find_ancestor_agent(pid: int) -> tuple[int, str]:
    """Find the nearest ancestor process that is an agent.

    Returns its pid (0 if none) and the name of the environment variable that holds its session id.
    """
    for other in processes.iter_ancestors(pid):
        argv = processes.read_arguments_or_process_name(other)
        if processes.is_capsule_command(argv):
            break
        if table := catalog.find_agent_by_program(catalog.program_name_from_argv(argv)):
            return other, table.session_variable
    return 0, catalog.DEFAULT.session_variable


def _has_process_exited(home: CommHome, stored: Mapping[str, object]) -> bool:
    pid, start = stored.get("pid"), stored.get("start")
    if not isinstance(pid, int) or not 0 < pid < 1 << 31:
        return False
    current_start = home.procs.read_process_start_time(pid)
    return current_start is None or (UNREADABLE_FIELD not in (current_start, start) and current_start != start)


def _has_thread_closed(stored: Mapping[str, object]) -> bool:
    """Return whether the link is to a closed thread of Codex's shared server, which outlives its terminals."""
    pid, thread = stored.get("pid"), stored.get("session")
    if not thread or not isinstance(pid, int) or not 0 < pid < 1 << 31:
        return False
    is_shared = codex.SERVER.shared in processes.read_arguments_or_process_name(pid)
    return is_shared and not _is_codex_thread_open(pid, thread)


def _format_machine_and_pid_namespace(home: CommHome) -> str:
    return f"{home.procs.machine_id()} {home.procs.pid_namespace()}"
