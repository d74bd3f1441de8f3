"""How a row's agent is started by its table: its command line, its conversation, its environment.

An agent inherits the person's environment less what is not meant for it: what marks the shell as the
inside of another agent or another terminal, the sockets and secrets of a service, and this program's own variables. A
program that is not there is a refusal with the folders that were searched, never a shell that says so later.
"""

from __future__ import annotations

import os
import shlex
import stat
import uuid
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from sot_tui.agents import arguments, catalog, conversations, custom_agents, permission_modes, program_help
from sot_tui.agents.doors import own_server
from sot_tui.agents.table import Table, Words, expanded
from sot_tui.base import paths, typed_values
from sot_tui.base.program import folder as commands_folder
from sot_tui.comm import names
from sot_tui.engine.rows import foreign_environment
from sot_tui.engine.rows.resume import resuming
from sot_tui.hooks import install_targets, row_setup
from sot_tui.setup import scripts
from sot_tui.work import project

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home
    from sot_tui.engine.rows.row import Row

DEFAULT_ACCOUNT = "default"
"""How the account is called that Claude Code uses by itself."""
_NEVER_INHERITED = frozenset(
    {
        *(
            mark
            for table in catalog.SHIPPED.values()
            for mark in (*table.marks, *table.telltales, table.session_variable)
        ),
        "NO_COLOR",
        # What a service manager hands to the daemon alone.
        "NOTIFY_SOCKET",
        "WATCHDOG_USEC",
        "WATCHDOG_PID",
        "MAINPID",
        "INVOCATION_ID",
        "JOURNAL_STREAM",
        "SYSTEMD_EXEC_PID",
        # What names another terminal than the row's: an agent would speak to it in its own tongue.
        "TERM_PROGRAM",
        "TERM_PROGRAM_VERSION",
        "TERM_SESSION_ID",
        "TMUX",
        "TMUX_PANE",
        "STY",
        "WINDOW",
        "WINDOWID",
        "VTE_VERSION",
        "WT_SESSION",
        "COLORFGBG",
        "COLUMNS",
        "LINES",
        # Where this program's own Python is.
        "PYTHONHOME",
        "PYTHONPATH",
    }
)
_NEVER_INHERITED_PREFIXES = ("STEWARD_", "LISTEN_", "TEXTUAL", "KITTY_", "ITERM_", "WEZTERM_", "GHOSTTY_", "ALACRITTY_")
_SHARED = frozenset(
    {
        "SOT_SELF_HOST",
        "SOT_HOSTS",
        "SOT_RELAY_ENDPOINT",
        "SOT_BACKEND_LABEL",
        "SOT_LOCK_WAIT_SECS",
        "SOT_INBOX_LOCK_WAIT_SECS",
        "SOT_INBOX_READ_WAIT_SECS",
        "SOT_SEND_TIMEOUT",
        "SOT_COMM_TEST_HOST",
        "SOT_COMM_HOOKS",
        "SOT_TUI_BIN",
    }
)
"""Our own variables that mean the same for every session of this box; every other `SOT_*` names one process."""
_TERMINAL = {"TERM": "xterm-256color", "COLORTERM": "truecolor"}
"""What a capsule emulates."""
_JOIN_FIRST = 'bin=$1 name=$2; shift 2; "$bin" join --name "$name"; exec "$@"'
"""For an agent that no hook joins: its row takes its handle before it runs; `exec` leaves no shell between."""


class NotFound(Exception):
    """An agent, or its program, is not to be had on this box; the sentence says why."""


@dataclass(frozen=True, slots=True)
class Place:
    """What every row of one daemon is told of it."""

    home: str
    """The comm home."""
    host: str
    """The declared host."""
    socket: str
    """The control socket; empty when there is none."""
    program: str
    """Folder of our own commands: `sotd` and `sot-tui`."""
    path: str = ""
    """The daemon's own search path, the last place to look for an agent."""


def place(home: str, host: str, socket: str) -> Place:
    """Return what a row is told of the daemon in this process."""
    return Place(home, host, socket, commands_folder())


@dataclass(frozen=True, slots=True)
class Launch:
    """One start of a row."""

    words: tuple[str, ...]
    """The command line, with an absolute program."""
    environ: dict[str, str]
    conversation: str = ""
    """Its id; empty where the agent chooses it."""
    own: tuple[str, ...] = ()
    """The agent's part of `words`, where something of ours stands before it."""

    @property
    def shown(self) -> str:
        """Return the agent's own command line, for a person."""
        return shlex.join(self.own or self.words).replace(self.environ["PATH"], "$PATH")


def plan(home: Home, row: Row, environ: Mapping[str, str], here: Place, *, resumes: bool) -> Launch:
    """Return how a row is started; raises NotFound. It reads the disk and writes nothing.

    `resumes` asks for the row's own conversation; where nothing was said in it, a new one begins.
    """
    known = custom_agents.read(home.disk, environ)
    table = known.tables.get(row.agent)
    if table is None or (row.agent in known.faults and table is not catalog.SHELL):
        raise NotFound(known.faults.get(row.agent) or f"there is no {catalog.own_folder(environ)}/{row.agent}.toml")
    given = environment(row, table, environ, here)
    asked = foreign_environment.removed(environ, row.root)
    searched = (asked.get("PATH", ""), environ.get("PATH", os.defpath), here.path)
    environ = {**environ, "PATH": ":".join(searched)}
    if not table.program and row.command:
        return Launch((_found(row.command[0], environ, *table.search), *row.command[1:]), given)
    if not table.program:
        return Launch((environ["SHELL"] if _is_program(environ.get("SHELL", "")) else "/bin/sh",), given)
    row_folder = paths.row_folder(environ, row.id)
    old = _conversation(home, row, table, given, row_folder) if resumes or row.past else ""
    forks = bool(row.past and row.past.fork)
    extra = arguments.repeatable(table, row.arguments) if resumes or row.past else row.arguments
    selector = _selector(table, extra, is_old=bool(old), resumes=resumes, forks=forks)
    conversation = old or (str(uuid.uuid4()) if any("{id}" in word for word in (*table.start, *selector)) else "")

    def filled(words: Words) -> Words:
        return tuple(word.replace("{id}", conversation).replace("{path}", given["PATH"]) for word in words)

    extra, positional = arguments.split_at_separator(extra)
    options = (*filled(table.start), *extra)
    if old:
        mode = resuming.last_mode(home, table, given, old, "" if row.past else row_folder)
        options = permission_modes.restored(table, options, mode)
    program = _found(row.program or table.program, environ, *table.search)
    head = (program, *_private_server(table, program, options, given), *options, *filled(selector))
    tail = (*filter(None, [table.first_prompt]), *positional)
    given |= row_setup.variables(home, table, given)
    setup = row_setup.arguments(home, table._replace(start=options), given, row.cwd, conversation)
    own, words = (*head, *tail), (*head, *setup, *tail)
    if table.server and not arguments.has_any(table, own[1:], " ".join((*table.serverless, table.client[0]))):
        if _needs_no_server(table, own[1:]):
            words = (program, *table.serverless, *words[1:])
        else:
            words = (*own_server.launcher(table.key, paths.door_socket(row_folder)), *words)
    if table.joins_as:
        name = row.agent_name or default_handle(row, table.joins_as, here)
        words = ("/bin/sh", "-c", _JOIN_FIRST, "sh", f"{here.program}/sot-tui", name, *words)
    return Launch(words, given, "" if forks else conversation, own)


def _selector(table: Table, extra: Words, *, is_old: bool, resumes: bool, forks: bool) -> Words:
    """Return the arguments that pick the conversation; none if the user's own arguments do."""
    needs_no_id = resumes and table.resume and not any("{id}" in word for word in (*table.start, *table.resume))
    if is_old or needs_no_id:
        return table.fork if forks else table.resume
    return () if arguments.has_any(table, extra, f"{table.options.selectors} {table.options.batch}") else table.new


def _needs_no_server(table: Table, words: Words) -> bool:
    """Tell whether the agent would refuse these arguments as a client. It then also cannot resume in another mode."""
    options = table.options
    changes_mode = arguments.has_any(table, words, options.selectors) and arguments.has_any(table, words, options.modes)
    return changes_mode or arguments.has_any(table, words, options.local)


def _private_server(table: Table, program: str, options: Words, environ: Mapping[str, str]) -> Words:
    """Return the table's `private_server` option if this version has it and the user has not chosen a server."""
    option = table.private_server
    if not option or arguments.has_any(table, options, f"{option} {table.options.local}"):
        return ()
    return (option,) if program_help.lists_option(program, option, environ) else ()


def default_handle(row: Row, joins_as: str, here: Place) -> str:
    """Return what a row that was made without a handle joins as, where no hook joins it (NAM-09)."""
    return f"{names.reduced(os.path.basename(row.root), names.BASE_LIMIT)}-{joins_as}-{names.host_piece(here.host)}"


def prepare(home: Home, row: Row, environ: Mapping[str, str], here: Place, *, resumes: bool) -> Launch:
    """Return how a row is started, having written what it needs; raises NotFound and OSError."""
    launch = plan(home, row, environ, here, resumes=resumes)
    scripts.provide(home, _scripts_folder(environ))
    row_setup.prepare(home, catalog.table_of(row.agent), launch.environ)
    if row.account:
        install_targets.equip(home, catalog.table_of(row.agent), environ, row.account)
    if row.agent != catalog.SHELL.key:
        extra = arguments.repeatable(catalog.table_of(row.agent), row.arguments)
        conversations.keep_arguments(home, paths.row_folder(environ, row.id), row.agent, launch.conversation, extra)
        conversations.keep(home, paths.row_folder(environ, row.id), row.agent, launch.conversation)
    if row.past:
        conversations.follow(home, paths.row_folder(environ, row.id), row.agent, launch.conversation, row.past.folder)
    return launch if row.beside else replace(launch, words=(*project.set_up_first(row.root), *launch.words))


def offered(known: custom_agents.Known, environ: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    """Return key and name of the agents that are installed here, or that the person has described."""
    found = {key: key for key in known.faults if names.is_file_safe(key)}
    for key, table in known.tables.items():
        with suppress(NotFound):
            if key not in catalog.SHIPPED or _found(table.program, environ, *table.search):
                found[key] = table.name
    return tuple(found.items())


def _conversation(home: Home, row: Row, table: Table, given: dict[str, str], row_folder: str) -> str:
    """Return the conversation that a row takes up, empty for none, and point `given` at the folder that has it."""
    if row.past:
        if not any("{id}" in word for word in (table.fork if row.past.fork else table.resume)):
            raise NotFound(f"your {table.key}.toml has no {{id}} in {'fork' if row.past.fork else 'resume'}")
        conversations.point_at(table, given, row.past.folder)
        return row.past.id
    try:
        return resuming.own_conversation(home, row, table, given, row_folder)
    except OSError as error:
        raise NotFound(f"which conversation it had could not be read in {row_folder}: {error.strerror}") from error


def _scripts_folder(environ: Mapping[str, str]) -> str:
    return f"{paths.own_state(environ)}/bin"


def environment(row: Row, table: Table, environ: Mapping[str, str], here: Place) -> dict[str, str]:
    """Return the whole environment of a row's agent."""
    own = foreign_environment.removed(environ, row.root)
    kept = {name: value for name, value in own.items() if _is_inherited(name)}
    # Claude Code may be started by hand in any row.
    kept |= {name: expanded(value, environ) for name, value in (*catalog.DEFAULT.environment, *table.environment)}
    told = {
        "SOT_SESSION": "1",
        "SOT_WORKSPACE": row.slug,
        "SOT_WORKSPACE_ID": row.id,
        "SOT_WORKSPACE_ROOT": row.root,
        "SOT_COMM_HOME": here.home,
        "SOT_COMM_SELF_FILE": self_file(here, row.id),
        "SOTD_BIN": f"{here.program}/sotd",
        **({"SOT_SOCKET": here.socket} if here.socket else {}),
        **({"SOT_COMM_NAME": row.agent_name} if row.agent_name else {}),
        **_TERMINAL,
    }
    if row.account and table.accounts:
        told[table.folder_variable] = account_folder(environ, row.account)
    local = f"{paths.home_folder(environ)}/.local/bin"
    searched = kept.get("PATH", os.defpath)
    # Our own commands come last: a row that has no other `sot-tui` or `comm-poll.sh` finds these.
    ours = [folder for folder in (_scripts_folder(environ), here.program) if folder not in searched.split(":")]
    first = [local] if local not in searched.split(":") else []
    return kept | told | {"PATH": ":".join([*first, searched, *ours]), "PWD": row.cwd}


def self_file(here: Place, row_id: str) -> str:
    """Return the path of a row's own identity slot."""
    return f"{here.home}/self/{here.host}__{row_id}.txt"


def account_folder(environ: Mapping[str, str], account: str) -> str:
    """Return the folder that holds the login of one account of Claude Code."""
    return f"{expanded(catalog.DEFAULT.accounts, environ)}/{account}"


def accounts(environ: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return the accounts of Claude Code on this box and the folder of each, the default one first."""
    return [(DEFAULT_ACCOUNT, catalog.DEFAULT.folder_in(environ)), *catalog.accounts(catalog.DEFAULT, environ).items()]


def _is_inherited(name: str) -> bool:
    if name.startswith("SOT_"):
        return name in _SHARED
    return name not in _NEVER_INHERITED and not name.startswith(_NEVER_INHERITED_PREFIXES)


def _found(program: str, environ: Mapping[str, str], *more: str) -> str:
    if "/" in program:
        path = typed_values.path(program, environ)
        if not _is_program(path):
            raise NotFound(f"{program} is no program")
        return path
    folders = [folder for folder in environ.get("PATH", os.defpath).split(":") if folder.startswith("/")]
    folders += [typed_values.path(folder, environ) for folder in more]
    for folder in folders:
        if _is_program(f"{folder}/{program}"):
            return f"{folder}/{program}"
    raise NotFound(f"{program} not found (searched: {', '.join(dict.fromkeys(folders))})")


def _is_program(path: str) -> bool:
    """Tell whether a path is an absolute one of a regular file that this account may run."""
    try:
        return path.startswith("/") and stat.S_ISREG(os.stat(path).st_mode) and os.access(path, os.X_OK)
    except (OSError, ValueError):
        return False
