"""Records which agent session and process use each mail address, in one small link file per address.

The agent registry may only hold the fields that the protocol defines, so `sot-tui join` and the hooks write these files
to sot-tui's state folder instead. Write errors are ignored.

With the links, the dashboard avoids listing one agent twice, as a session and as an address. It also uses them to
notice that an address's process has exited, and to notify the right session of mail. A link also records whether the
agent asked its last question in a dialog or at the end of a turn.
"""

import os
from collections.abc import Mapping
from contextlib import suppress

from msgspec.structs import asdict

from sot_tui.agents import catalog, codex, conversations
from sot_tui.base import paths, processes
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.process_proof import UNREADABLE_FIELD
from sot_tui.base.records import Record
from sot_tui.comm import names
lazy from sot_tui.comm.home import CommHome

_LIMIT = 1 << 16
QUESTION_CHARS = 200
"""The length of the prefix by which a question is recognised."""


class HandleSessionLink(Record):
    """The agent session and process that use a mail address."""

    session: str = ""
    """The agent's id for its conversation; empty if unknown."""
    asked: str = ""
    """The start of the question that the session's last dialog wrote to the registry."""
    gone: bool = False
    """The agent's process is known to have exited, or Codex's shared server has closed its thread."""
    pid: int = 0
    """The agent's pid; 0 if unknown."""
    worktree: str = ""
    """The linked git worktree that the agent had moved into at its last hook, as long as that folder exists."""
    answered_wait: str | None = None
    """The start of a declared wait after which the user has prompted the agent. The registry keeps such a wait."""


class _StoredLink(Record):
    """The contents of a link file. Fields that `HandleSessionLink` also has mean the same here."""

    home: str = ""
    """The path of the comm home that has the address."""
    session: str = ""
    asked: str = ""
    pid: int = 0
    start: str | None = None
    """The process's start time, which tells it from a later process with the same pid."""
    domain: str = ""
    """The machine and pid namespace in which `pid` counts."""
    worktree: str = ""
    answered_wait: str | None = None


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
    """Record that a mail address is used by the agent that started this process.

    If another running agent has the address, nothing is recorded unless `joins` is set. That can happen because
    terminals outside sot-tui all read their address from one shared file. Passing None for `asked` or `worktree` keeps
    the stored value.
    """
    if not joins and is_handle_used_by_other_agent(home, environ, handle):
        return
    pid, variable = find_ancestor_agent(home.procs.pid())
    previous = _read_link(home, environ, handle)
    # The session and the worktree of another process are not carried over.
    own = previous if previous.pid == pid else _StoredLink()
    link = _StoredLink(
        home=home.path,
        session=(session or environ.get(variable, "") or own.session)[:QUESTION_CHARS],
        asked=previous.asked if asked is None else asked[:QUESTION_CHARS],
        pid=pid,
        start=home.procs.read_process_start_time(pid) if pid else None,
        domain=_format_machine_and_pid_namespace(home),
        worktree=own.worktree if worktree is None else worktree,
        answered_wait=previous.answered_wait,
    )
    is_worth_storing = previous.home or pid or link.session or asked
    if link != previous and is_worth_storing:
        _write_link(home, environ, handle, link)


def set_answered_wait(home: CommHome, environ: Mapping[str, str], handle: str, wait: str | None) -> None:
    """Record the declared wait that a prompt of the user's has answered. Pass None when the agent declares one anew."""
    previous = _read_link(home, environ, handle)
    link = previous.replace(answered_wait=None if wait is None else wait[:QUESTION_CHARS])
    if link != previous and previous.home:
        _write_link(home, environ, handle, link)


def _write_link(home: CommHome, environ: Mapping[str, str], handle: str, link: _StoredLink) -> None:
    fields = asdict(link)
    if not link.worktree:
        del fields["worktree"]
    if link.answered_wait is None:
        del fields["answered_wait"]
    with suppress(OSError, UnicodeError):
        _open_link_file(home, environ, handle).write(fields, stored_as(_StoredLink))


def is_handle_used_by_other_agent(home: CommHome, environ: Mapping[str, str], handle: str) -> bool:
    """Return whether an address belongs to a running agent other than the one that started this process.

    Always False if this process runs in a terminal that sot-tui manages.
    """
    link = _StoredLink() if environ.get("SOT_WORKSPACE_ID") else _read_link(home, environ, handle)
    if not link.pid or link.pid in processes.iter_ancestors(home.procs.pid()) or link.home != home.path:
        return False
    if link.domain != _format_machine_and_pid_namespace(home) or _has_process_exited(home, link):
        return False
    # Codex's shared server outlives its threads, so its being alive proves nothing.
    return not _is_shared_codex_server(link.pid) or _is_codex_thread_open(link)


def is_handle_used_by_this_session(home: CommHome, environ: Mapping[str, str], handle: str) -> bool:
    """Return whether an address is already linked to the agent session in which this process runs."""
    pid = find_ancestor_agent(home.procs.pid())[0]
    link = _read_link(home, environ, handle)
    return bool(pid) and link.pid == pid and not is_handle_used_by_other_codex_thread(home, environ, handle)


def is_handle_used_by_other_codex_thread(home: CommHome, environ: Mapping[str, str], handle: str) -> bool:
    """Return whether a mail address belongs to a different open conversation on this process's Codex server.

    Codex's shared server runs several conversations in one process, so the pid cannot tell them apart.
    """
    pid, variable = find_ancestor_agent(home.procs.pid())
    link = _read_link(home, environ, handle)
    if not pid or link.pid != pid or not _is_shared_codex_server(pid):
        return False
    return link.session != environ.get(variable) and _is_codex_thread_open(link)


def _is_shared_codex_server(pid: int) -> bool:
    return codex.SERVER.shared in processes.read_arguments_or_process_name(pid)


def _is_codex_thread_open(link: _StoredLink) -> bool:
    """Return whether a link's Codex server still has its thread open.

    Returns True if that is unknown, so that the thread does not lose its mail address.
    """
    variables = processes.read_selected_env_vars(link.pid, ("HOME", codex.TABLE.folder_variable))
    if variables is processes.UNKNOWN:
        return True
    return os.path.exists(f"{codex.TABLE.config_folder(variables)}/{codex.LOCKS}/{link.session}.lock")


def read_address_to_session_links(
    home: CommHome, environ: Mapping[str, str], handles: Mapping[str, object]
) -> dict[str, HandleSessionLink]:
    """Read which session and process use each of the given addresses.

    An agent in a container runs no hooks. Its session is taken from the conversation id stored for its terminal.
    """
    links = {}
    directory = handle_session_links_folder(environ)
    domain = ""
    with suppress(OSError):
        for name in home.disk.listdir(directory):
            handle, ending = os.path.splitext(name)
            stored = _read_link(home, environ, handle) if ending == ".json" and handle in handles else None
            if stored and stored.home == home.path:
                domain = domain or _format_machine_and_pid_namespace(home)
                # A pid from another machine or container cannot be checked here.
                pid = stored.pid if stored.domain == domain else 0
                gone = pid != 0 and (_has_process_exited(home, stored) or _has_thread_closed(stored))
                has_worktree = os.path.isabs(stored.worktree) and os.path.exists(f"{stored.worktree}/.git")
                worktree = stored.worktree if has_worktree else ""
                links[handle] = HandleSessionLink(
                    stored.session, stored.asked, gone, pid, worktree, stored.answered_wait
                )
    local_rows = _list_local_row_ids(home, environ)
    if not local_rows:
        return links
    for handle, entry in handles.items():
        row = getattr(entry, "workspace_id", "")
        if row not in local_rows:
            continue
        link = links.get(handle, HandleSessionLink())
        if link.gone or not link.session:
            session = _read_row_conversation_id(home, environ, row)
            if session:
                links[handle] = link.replace(session=session)
    return links


def _list_local_row_ids(home: CommHome, environ: Mapping[str, str]) -> set[str]:
    """Return the ids of the agent terminals that have a state folder on this machine; none if that is unreadable."""
    try:
        return set(home.disk.listdir(os.path.dirname(paths.row_folder(environ, ""))))
    except OSError:
        return set()


def _read_row_conversation_id(home: CommHome, environ: Mapping[str, str], row: object) -> str:
    """Return the id of the current conversation in a terminal, or "" if it has none."""
    if isinstance(row, str) and names.is_file_safe_handle(row):
        with suppress(OSError):
            row_folder = paths.row_folder(environ, row)
            for name in home.disk.listdir(row_folder):
                stem, _, agent = name.partition(".")
                if stem == conversations.FILE:
                    return conversations.read_conversation_id(home, row_folder, agent) or ""
    return ""


def _open_link_file(home: CommHome, environ: Mapping[str, str], handle: str) -> JsonFile:
    return JsonFile(home.disk, f"{handle_session_links_folder(environ)}/{handle}.json", _LIMIT)


def _read_link(home: CommHome, environ: Mapping[str, str], handle: str) -> _StoredLink:
    link = _open_link_file(home, environ, handle).read_or_default(stored_as(_StoredLink), _StoredLink())
    return link if 0 <= link.pid < 1 << 31 else link.replace(pid=0)


def find_ancestor_agent(pid: int) -> tuple[int, str]:
    """Find the nearest ancestor process that is an agent.

    Returns its pid (0 if none) and the name of the environment variable that holds its session id.
    """
    for other in processes.iter_ancestors(pid):
        argv = processes.read_arguments_or_process_name(other)
        if processes.is_capsule_command(argv):  # the search stops at the edge of our terminal
            break
        definition = catalog.find_agent_by_program(catalog.program_name_from_argv(argv))
        if definition:
            return other, definition.session_variable
    return 0, catalog.DEFAULT.session_variable


def _has_process_exited(home: CommHome, link: _StoredLink) -> bool:
    start = home.procs.read_process_start_time(link.pid)
    # Another start time means that the pid was reused. An unreadable one proves nothing.
    return start is None or (UNREADABLE_FIELD not in (start, link.start) and start != link.start)


def _has_thread_closed(link: _StoredLink) -> bool:
    """Return whether the link is to a closed thread of Codex's shared server, which outlives its terminals."""
    return bool(link.session) and _is_shared_codex_server(link.pid) and not _is_codex_thread_open(link)


def _format_machine_and_pid_namespace(home: CommHome) -> str:
    return f"{home.procs.machine_id()} {home.procs.pid_namespace()}"
