"""Works out which conversation each running Gemini CLI, pi or opencode process has open.

These agents do not record that themselves. So a conversation is assigned to the agent process that runs in the
conversation's folder.

If several processes run there, the first of these rules that picks one is used. (1) The process has the conversation's
id on its command line. (2) It is the only one that was running when the conversation was last written. (3) It started
just before the conversation was created. If no rule picks one, no session is reported.
"""

import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, closing, nullcontext, suppress
lazy import sqlite3
lazy from urllib.parse import quote

from sot_tui.agents import arguments, conversations, gemini, opencode, pi
from sot_tui.agents.report import DONE, WORKING, StatusReport
from sot_tui.agents.sessions.session import (
    CachedFileReader,
    Session,
    get_nested_text,
    parse_json_object,
    parse_timestamp,
)
from sot_tui.agents.transcripts.summaries import gemini_log, opencode_log, pi_log
from sot_tui.base import paths, processes
from sot_tui.base.disk import read_first_bytes
from sot_tui.base.records import Record
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower
lazy from sot_tui.agents.transcripts.summaries.summary import ConversationSummary
lazy from sot_tui.comm.home import CommHome

TABLES = {definition.key: definition for definition in (gemini.TABLE, pi.TABLE, opencode.TABLE)}

_VARIABLES = ("HOME", "XDG_DATA_HOME", "OPENCODE_DB", "PI_CODING_AGENT_DIR", "PI_CODING_AGENT_SESSION_DIR")
_START_SECS = 60.0
"""A conversation created this soon after a process started is taken to be that process's first."""
_REPORT_SECS = 5.0
"""How far apart an agent's log and its terminal may date the same event."""
_GEMINI_CALLS_SECS = 1.0
"""Gemini CLI logs a message's tool calls shortly after the message, which looks like a final answer until then."""
_SESSIONS = """SELECT id, time_created, max(time_updated, ifnull(time_busy, 0), ifnull(time_idle, 0)) AS written, title
FROM session_v2 WHERE directory = ? AND parent_id IS NULL ORDER BY written DESC LIMIT 16"""


class InteractiveAgentProcess(Record):
    """A running interactive Gemini CLI, pi or opencode process."""

    pid: int
    agent: str
    folder: str
    store: str
    """The agent's log folder, the config folder that leads to it, or its database."""
    started_at: float
    argv: tuple[str, ...]


class StoredConversation(Record):
    """A conversation found in an agent's log files or database, before it is known which process has it open."""

    id: str
    created: float
    written: float
    log: str = ""
    """The path of the log file or database."""
    summary: ConversationSummary | None = None


def read_interactive_agent_process(
    home: CommHome, environ: Mapping[str, str], definition: AgentDefinition, pid: int
) -> InteractiveAgentProcess | None:
    """Return the details of the Gemini CLI, pi or opencode process `pid`, or None if it should be ignored.

    A process is ignored if it is not interactive, if its `$HOME` differs from the caller's, or if it is a child that
    the agent started to relaunch itself.
    """
    argv = processes.read_arguments_or_process_name(pid)
    variables = processes.read_selected_env_vars(pid, _VARIABLES) or {}
    parent = next(processes.iter_ancestors(pid), 0)
    if variables.get("HOME") != paths.home_folder(environ) or not processes.find_terminal_of_stdin(pid):
        return None
    programs = [index for index, arg in enumerate(argv) if os.path.basename(arg).split(".")[0] == definition.program]
    if not programs or arguments.has_option_or_subcommand(
        definition, argv[programs[0] + 1 :], definition.options.batch
    ):
        return None
    # The agent relaunched itself with more memory.
    if argv[programs[0]] in processes.read_arguments_or_process_name(parent)[:3]:
        return None
    folder = processes.read_cwd(pid)
    age = processes.read_process_age_secs(pid)
    if not folder or not isinstance(age, float):
        return None
    return InteractiveAgentProcess(
        pid,
        definition.key,
        folder,
        _conversation_storage_path(definition, variables, folder),
        home.clock.now() - age,
        tuple(argv),
    )


def _conversation_storage_path(definition: AgentDefinition, variables: Mapping[str, str], folder: str) -> str:
    if definition is opencode.TABLE:
        data = variables.get("XDG_DATA_HOME") or f"{variables['HOME']}/.local/share"
        return os.path.join(data, "opencode", variables.get("OPENCODE_DB", "opencode.db"))
    if definition is pi.TABLE:
        name = re.sub(r"[/\\:]", "-", folder.removeprefix("/"))
        return (
            variables.get("PI_CODING_AGENT_SESSION_DIR") or f"{definition.config_folder(variables)}/sessions/--{name}--"
        )
    return definition.config_folder(variables)


def match_conversations_to_processes(
    running: Sequence[InteractiveAgentProcess], stored: Iterable[StoredConversation]
) -> dict[InteractiveAgentProcess, StoredConversation]:
    """Return the conversation that each agent process in one folder has open.

    A process is left out if it is unclear which conversation is its own.

    Conversations are replayed in the order of their last write, so a later one replaces a process's earlier one. The
    rules for choosing a process are in the module's docstring.
    """
    owned: dict[InteractiveAgentProcess, StoredConversation] = {}
    for conversation in sorted(stored, key=lambda conversation: conversation.written):
        alive = [agent_process for agent_process in running if agent_process.started_at <= conversation.written]
        named = [agent_process for agent_process in alive if conversation.id in agent_process.argv]
        just_started = [
            agent_process
            for agent_process in alive
            if 0 <= conversation.created - agent_process.started_at < _START_SECS
        ]
        if named:
            candidates = named
        elif len(alive) == 1:
            candidates = alive
        else:
            candidates = [agent_process for agent_process in just_started if agent_process not in owned]
        if len(candidates) == 1:
            owned[candidates[0]] = conversation
        else:  # any of these processes may have switched to it
            owned = {
                agent_process: owned_conversation
                for agent_process, owned_conversation in owned.items()
                if agent_process not in alive
            }
    return owned


def is_shown_by_terminal(session: Session, shown: StatusReport) -> bool:
    """Return whether a terminal's own status, `shown`, changed when the session's last turn began or ended.

    A conversation that does not pass may be that of a process in the same folder which has exited, or was headless.
    """
    logged = (session.turn_started, session.report.since)
    return bool(shown.since) and any(abs(shown.since - moment) <= _REPORT_SECS for moment in logged)


class InferredSessionReader:
    """Builds sessions for Gemini CLI, pi and opencode processes from their logs and databases."""

    def __init__(self, home: CommHome, files: CachedFileReader, logs: TranscriptFollower) -> None:
        self._home = home
        self._files = files
        self._logs = logs
        self._headers: dict[str, tuple[str, float, str]] = {}
        """By log path: the conversation's id, creation time and folder."""
        self._databases: dict[tuple[str, str], tuple[object, list[StoredConversation]]] = {}
        """By (database, folder): the version of the database's files, and the conversations read from it."""

    def read_sessions(
        self,
        running: Iterable[InteractiveAgentProcess],
        guard: Callable[[str], AbstractContextManager[object]] = nullcontext,
    ) -> Iterator[Session]:
        """Yield a session for each running agent process whose conversation is found on disk and is not empty.

        Processes of one agent that share a store and a working folder could have any of the same conversations open, so
        each such group is matched as a whole. `guard` gets the store, and deals with an error in it.
        """
        groups: dict[tuple[str, str, str], list[InteractiveAgentProcess]] = {}
        for agent_process in running:
            if processes.read_process_status(agent_process.pid) is not None:
                key = (agent_process.agent, agent_process.store, agent_process.folder)
                groups.setdefault(key, []).append(agent_process)
        # With no such agent running, the caches can go.
        if not groups:
            self._headers = {}
            self._databases = {}
        for (agent, store, folder), group in groups.items():
            with guard(store):
                yield from self._read_group(agent, store, folder, group)

    def _read_group(
        self, agent: str, store: str, folder: str, group: Sequence[InteractiveAgentProcess]
    ) -> Iterator[Session]:
        began = min(agent_process.started_at for agent_process in group)
        if agent == opencode.TABLE.key:
            stored = self._read_database_conversations(store, folder)
        else:
            stored = []
            with suppress(OSError):
                stored = list(self._read_log_conversations(self._find_log_folder(agent, store, folder), folder, began))
        if agent == gemini.TABLE.key:
            stored = [
                conversation for conversation in stored if not self._is_old_unresumed_conversation(conversation, group)
            ]
        for agent_process, conversation in match_conversations_to_processes(group, stored).items():
            session = self._build_session(agent_process, conversation)
            if session:
                yield session

    def _is_old_unresumed_conversation(
        self, conversation: StoredConversation, running: Sequence[InteractiveAgentProcess]
    ) -> bool:
        """Return whether a conversation predates all running agent processes, and none of them has resumed it.

        The log's modification time is not used, because Gemini CLI also writes to old logs at startup.
        """
        began = min(agent_process.started_at for agent_process in running)
        if conversation.created >= began or any(
            {conversation.id, "--resume", "-r"} & {*agent_process.argv} for agent_process in running
        ):
            return False
        summary = self._logs.read_summary(conversation.log, gemini_log.FORMAT)
        return summary is None or summary.since < began

    def _build_session(
        self, agent_process: InteractiveAgentProcess, conversation: StoredConversation
    ) -> Session | None:
        is_gemini = agent_process.agent == gemini.TABLE.key
        log_format = gemini_log.FORMAT if is_gemini else pi_log.FORMAT
        summary = conversation.summary or self._logs.read_summary(conversation.log, log_format)
        if summary is None or not summary.turn or not conversations.is_valid_conversation_id(conversation.id):
            return None
        if is_gemini and summary.turn == DONE and self._home.clock.now() - summary.since < _GEMINI_CALLS_SECS:
            summary = summary.replace(turn=WORKING)
        # The state was left by an earlier process.
        if summary.turn != DONE and 0 < summary.since < agent_process.started_at:
            summary = summary.with_turn_interrupted(agent_process.started_at)
        # pi asks for no permissions.
        report = summary.to_status_report(hides_approvals=agent_process.agent != pi.TABLE.key)
        session = Session(
            agent=agent_process.agent,
            id=conversation.id,
            folder=agent_process.folder,
            report=report,
            pid=agent_process.pid,
            transcript=conversation.log,
        )
        return summary.fill_session_from_summary(session, agent_process.started_at)

    def _find_log_folder(self, agent: str, store: str, folder: str) -> str:
        if agent != gemini.TABLE.key:
            return store
        project = get_nested_text(
            self._files.read_and_parse(f"{store}/projects.json", parse_json_object), "projects", folder
        )
        return os.path.join(store, "tmp", project, "chats") if project else ""

    def _read_log_conversations(self, logs: str, folder: str, began: float) -> Iterator[StoredConversation]:
        for path in (f"{logs}/{name}" for name in self._files.list_folder(logs) if name.endswith(".jsonl")):
            with suppress(OSError):
                written = self._home.disk.stat_following_links(path).st_mtime
                if written < began:
                    continue
                if not self._headers.get(path, ("",))[0]:  # a header is read again until it yields an id
                    self._headers[path] = _parse_log_header(read_first_bytes(self._home.disk, path, 1 << 14))
                name, created, log_cwd = self._headers[path]
                if name and log_cwd in {"", folder}:
                    yield StoredConversation(name, created, written, path)

    def _read_database_conversations(self, path: str, folder: str) -> list[StoredConversation]:
        """Return a folder's latest conversations in opencode's database, or the previous result if it is unreadable."""
        # SQLite writes to the write-ahead log first, so the main file alone may look unchanged.
        version = [(stat.st_size, stat.st_mtime_ns) for stat in map(_stat_or_none, (path, f"{path}-wal")) if stat]
        cached_version, cached = self._databases.get((path, folder), ([], []))
        if version == cached_version:
            return cached
        try:
            with closing(sqlite3.connect(f"file:{quote(path)}?mode=ro", timeout=0.2, uri=True)) as database:
                cached = [
                    StoredConversation(
                        str(name),
                        parse_timestamp(created, 1000),
                        parse_timestamp(written, 1000),
                        path,
                        opencode_log.summarise_session(database, name, get_nested_text(title)),
                    )
                    for name, created, written, title in database.execute(_SESSIONS, (folder,)).fetchall()
                ]
        except sqlite3.Error:  # busy, or the tables of opencode 1
            return cached
        self._databases[path, folder] = (version, cached)
        return cached


def _parse_log_header(data: bytes) -> tuple[str, float, str]:
    """Return the id, creation time and folder from a log's first line. The id is empty for a sub-agent."""
    header = parse_json_object(data.partition(b"\n")[0])
    name = get_nested_text(header, "sessionId") or get_nested_text(header, "id")
    # Round up, as the milliseconds were dropped.
    created = parse_timestamp(header.get("startTime") or header.get("timestamp")) + 1
    is_main = get_nested_text(header, "kind") in {"main", ""}
    return (name if is_main else ""), created, get_nested_text(header, "cwd")


def _stat_or_none(path: str) -> os.stat_result | None:
    try:
        return os.stat(path)
    except OSError:
        return None
