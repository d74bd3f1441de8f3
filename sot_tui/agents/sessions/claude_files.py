"""Reads Claude Code's sessions from `sessions/<pid>.json`, which is removed on exit but left behind by a kill.

The file does not exist until the user answers Claude Code's "trust this folder" prompt. The secret keys and the socket
that the file names are private to the agent, and are never read or used.

The file says `idle` after every turn, successful or not, so the outcome comes from the transcript. Usage figures come
from sot-tui's status line command, which stores the data that Claude Code passes to it.

For example, `sessions/4242.json` with these fields, among others:

    {"sessionId": "14e4482f-…", "cwd": "/srv/shop", "status": "waiting", "waitingFor": "permission prompt"}

is a `BLOCKED` session in `/srv/shop`, for as long as process 4242 runs. If `make test` is the only open call in its
transcript, the report reads "approve: make test".
"""

import json
import re
import sys
import time
from collections import Counter
from collections.abc import Iterator
from functools import cache, partial
from itertools import islice
from typing import Any, NamedTuple

from sot_tui.agents import claude, conversations, limit_messages
from sot_tui.agents.report import BLOCKED, ERROR, FILE, IDLE, WORKING, BackgroundTask, StatusReport
from sot_tui.agents.sessions.session import (
    MENU,
    CachedFileReader,
    Session,
    drop_future_start,
    get_nested_text,
    get_nested_value,
    iter_records_newest_first,
    parse_json_object,
    parse_pid,
    parse_timestamp,
)
from sot_tui.agents.sessions.usage import (
    FIVE_HOURS,
    NO_USAGE,
    WEEK,
    RateLimitWindow,
    SessionUsage,
    compute_capped_percent,
)
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.base import processes
from sot_tui.base.disk import Disk
from sot_tui.base.process_proof import UNREADABLE_FIELD, ProcessInfoProvider
lazy from sot_tui.agents.sessions.claude_transcripts import ClaudeTranscriptReader
lazy from sot_tui.agents.transcripts.summaries.summary import ConversationSummary
lazy from sot_tui.base.clock import Clock

FOLDER = "sessions"

_STATES = {"idle": IDLE, "shell": IDLE, "busy": WORKING, "waiting": BLOCKED}
DIALOGS = dict(claude.TABLE.vague_dialogs)
_COMMAND_DIALOG = re.compile(
    r"^ Bash command(?: ·(?P<asker> from .*?))? *\n[^╌]*^╌+\n(?P<command>[^╌]*)\n╌+\n[^╌]*\Z", re.MULTILINE
)
"""Claude Code's "Bash command" dialog, in which the command stands between two dashed rules."""
_PS_DATE = r"[A-Z][a-z]{2} [A-Z][a-z]{2} +\d+ \d\d:\d\d:\d\d \d{4}"
_MENU_SECS = 5.0
"""A dialog that opens this soon after a slash command, the start or the end of a turn is attributed to that event."""
_SOON_SECS = 1.5
_LATER_SECS = 60.0
"""Seconds between two inspections while a command may still open a port, and afterwards."""
_EVALUATED = r"(?s).*&& eval ('(?:[^']|'\"'\"')*'|\S+)"
"""Claude Code wraps each command in a shell script that ends like this. Its hooks and MCP servers look different."""


class _ParsedClaudeSessionFile(NamedTuple):
    """A session file's contents: the session, and what is needed to check that its process still runs."""

    session: Session
    pid_domain: str
    process_start: str
    began: float
    """When the session started, in seconds since the epoch."""


def read_sessions(
    files: CachedFileReader,
    transcripts: ClaudeTranscriptReader,
    procs: ProcessInfoProvider,
    folder: str,
    usage_dir: str = "",
    now: float = float("inf"),
) -> Iterator[Session]:
    """Yield the sessions in a Claude Code config folder, except those whose process is known to have exited."""
    running = list(_read_running_sessions(files, procs, folder))
    copies = Counter(session.id for session, _ in running)
    for stored, stated_start in running:
        started_at = drop_future_start(stated_start, now)
        session = stored
        if conversations.is_valid_conversation_id(session.id):
            if usage_dir and session.pid:
                session = _add_usage_to_session(files, session, usage_dir, started_at)
            path, summary = transcripts.read_transcript(folder, session) or ("", None)
            if summary:
                if copies[session.id] > 1:  # a tool call in a shared transcript may be the other terminal's
                    summary = summary.replace(calls=())
                session = _apply_transcript_summary(session.replace(transcript=path), summary, started_at)
            # The file says `waiting` for a menu that the user opened, too. A menu is not a request to answer.
            if session.report.summary == claude.TABLE.vague and _was_dialog_opened_by_user(
                files, folder, session, summary, started_at
            ):
                is_working = summary is not None and summary.turn == WORKING and summary.since >= int(started_at)
                menu = session.report.replace(state=WORKING if is_working else IDLE, summary="", kind=MENU)
                session = session.replace(report=menu)
        yield session


def _read_running_sessions(
    files: CachedFileReader, procs: ProcessInfoProvider, folder: str
) -> Iterator[tuple[Session, float]]:
    """Yield (session, process start time) for each Claude Code session file whose process may still be running."""
    is_ours = cache(partial(_is_same_pid_namespace, procs=procs))
    for name in files.list_folder(f"{folder}/{FOLDER}"):
        pid = parse_pid(name.removesuffix(".json"))
        written = files.read_and_parse(f"{folder}/{FOLDER}/{name}", _parse_session_file) if pid else None
        if written is None:
            continue
        session, domain, start, started_at = written
        # A pid from another machine or container says nothing here, so the session is listed without one.
        if not is_ours(domain):
            yield session.replace(elsewhere=True, attach="", place=""), started_at
        elif procs.read_process_status(pid) is None:
            continue  # it has exited. Until it is reaped, its start time would still match
        elif _process_start_times_match(procs.read_process_start_time(pid), start):
            yield session.replace(pid=pid), started_at


def _add_usage_to_session(files: CachedFileReader, session: Session, usage_dir: str, started_at: float) -> Session:
    """Return `session` with the model, context and plan usage that sot-tui's status line command saved for it.

    Usage saved before the session's process started (`started_at`) is ignored.
    """
    session_id, usage = files.read_and_parse(f"{usage_dir}/{session.id}", _parse_session_usage) or ("", NO_USAGE)
    written = files.get_cached_mtime(f"{usage_dir}/{session.id}")
    if session_id != session.id or written < int(started_at):
        return session
    windows = tuple(window.replace(at=written) for window in usage.windows)
    return session.replace(usage=usage.replace(at=written, windows=windows))


def _apply_transcript_summary(session: Session, summary: ConversationSummary, started_at: float) -> Session:
    """Add what only the transcript tells: that the last turn failed, or what the open dialog is about."""
    report = session.report
    session = summary.fill_session_from_summary(session, started_at)
    if summary.since < int(started_at):  # the last turn was run by an earlier process
        return session
    is_limit = limit_messages.is_usage_limit_message(summary.error)
    # A usage limit may open a dialog, so the session file need not say `idle`.
    is_in_limit_dialog = is_limit and report.summary == claude.TABLE.vague
    if summary.turn == ERROR and (report.state == IDLE or is_in_limit_dialog):
        usage = session.usage.replace(
            refused_until=summary.limit_resets if is_limit else 0.0, continues_at_reset=summary.continues_at_reset
        )
        return session.replace(report=StatusReport(ERROR, summary.error, FILE, summary.since), usage=usage)
    # With several calls, any one could be the blocked one.
    if report.state == BLOCKED and report.kind and len(summary.calls) == 1:
        call = summary.calls[0]
        if bool(call.question) == (report.kind == "question"):
            return session.replace(report=report.replace(summary=call.question or f"approve: {call.subject}"))
    return session


def _was_dialog_opened_by_user(
    files: CachedFileReader, folder: str, session: Session, summary: ConversationSummary | None, started_at: float
) -> bool:
    """Return whether the dialog that Claude Code shows was opened by the user, and is not a request from the agent.

    That is assumed if it opened right after a slash command, or while no turn was running.
    """
    opened = session.report.since
    command_times = files.read_and_parse(f"{folder}/history.jsonl", _parse_last_slash_command_times, end=True)
    typed = command_times.get(session.id, 0.0)
    has_turn_changed_since = summary is not None and summary.since > typed
    if typed and abs(opened - typed) < _MENU_SECS and not has_turn_changed_since:
        return True
    if summary is None or summary.turn == WORKING:
        return False
    return opened - max(started_at, summary.since) > _MENU_SECS


def _parse_last_slash_command_times(data: bytes) -> dict[str, float]:
    """Return the time at which each session's latest input was typed, by session id, from Claude Code's history.

    The time is 0 if that input was not a slash command.
    """
    newest_first = list(islice(iter_records_newest_first(data), 200))
    times = {}
    for entry in reversed(newest_first):
        is_command = get_nested_text(entry, "display").startswith("/")
        times[get_nested_text(entry, "sessionId")] = (
            parse_timestamp(entry.get("timestamp"), 1000) if is_command else 0.0
        )
    return times


def _parse_session_usage(data: bytes) -> tuple[str, SessionUsage] | None:
    """Return the session id and the usage figures in a stored status line input; None if it is empty or invalid."""
    if not data:
        return None
    try:  # the tail of a longer, older input may follow the JSON
        fields = json.JSONDecoder().raw_decode(data.decode("utf-8", "replace").lstrip())[0]
    except ValueError, RecursionError:
        return None
    windows = []
    for key, minutes in (("five_hour", FIVE_HOURS), ("seven_day", WEEK)):
        window = get_nested_value(fields, "rate_limits", key)
        used = compute_capped_percent(get_nested_value(window, "used_percentage"))
        if used is not None:
            resets = parse_timestamp(get_nested_value(window, "resets_at"))
            windows.append(RateLimitWindow(minutes, used, resets, at=0.0))
    model = get_nested_text(fields, "model", "display_name") or get_nested_text(fields, "model", "id")
    context = compute_capped_percent(get_nested_value(fields, "context_window", "used_percentage"))
    cost = get_nested_value(fields, "cost", "total_cost_usd")
    is_amount = type(cost) in {int, float} and 0 < cost < 1e6
    usage = SessionUsage(model, context, windows=tuple(windows), cost=float(cost) if is_amount else None)
    return (get_nested_text(fields, "session_id"), usage) if fields else None


def add_command_awaiting_approval(report: StatusReport, screen: str) -> StatusReport:
    """If `screen` shows a dialog that asks to approve a command, return `report` with that command in its text.

    Otherwise return `report` unchanged.
    """
    match = _COMMAND_DIALOG.search(screen)
    if match is None:
        return report
    command = " ".join(line.strip().removeprefix("│ ") for line in match["command"].split("\n"))
    return report.replace(summary=wording.to_one_line(f"approve{match['asker'] or ''}: {command}"))


def read_session_status(files: CachedFileReader, folder: str, pid: int) -> StatusReport:
    """Read the current status of the Claude Code session with this pid."""
    files.evict_files_unused_in_last_scan()
    written = files.read_and_parse(f"{folder}/{FOLDER}/{pid}.json", _parse_session_file)
    return written.session.report if written else StatusReport()


def read_conversation_id(folder: str, pid: int) -> str:
    """Return the id of the conversation that the process with this pid has open, or "" if that is not known."""
    written = CachedFileReader(Disk()).read_and_parse(f"{folder}/{FOLDER}/{pid}.json", _parse_session_file)
    return written.session.id if written else ""


def _parse_session_file(data: bytes) -> _ParsedClaudeSessionFile | None:
    fields = parse_json_object(data)
    name = get_nested_text(fields, "name")
    job = get_nested_text(fields, "jobId")
    session = Session(
        agent=claude.TABLE.key,
        id=get_nested_text(fields, "sessionId"),
        folder=get_nested_text(fields, "cwd"),
        name=name,
        report=_parse_status(fields),
    )
    if not session.id:
        return None
    # The other source, `derived`, is the folder's name with a random suffix, which makes a poor title.
    if get_nested_text(fields, "nameSource") in {"user", "auto"}:
        session = session.replace(title=wording.to_one_line(name, wording.TITLE_CHARS))
    if get_nested_text(fields, "kind") == "bg":
        command = f"attach {job}" if conversations.is_valid_conversation_id(job) else "agents"
        session = session.replace(place="the background", attach=f"{claude.TABLE.program} {command}")
    return _ParsedClaudeSessionFile(
        session=session,
        pid_domain=get_nested_text(fields, "pidDomain"),
        process_start=str(fields.get("procStart", "")),
        began=parse_timestamp(fields.get("startedAt"), 1000),
    )


def _parse_status(fields: dict[str, Any]) -> StatusReport:
    status = get_nested_text(fields, "status")
    since = parse_timestamp(fields.get("statusUpdatedAt"), 1000)
    message = get_nested_text(fields, "waitingFor") if status == "waiting" else ""
    parts = (BackgroundTask(status, WORKING, "a background command", since, command=True),) if status == "shell" else ()
    return StatusReport(
        _STATES.get(status, ""), message, FILE, since, DIALOGS.get(message, ""), parts=parts, vague=True
    )


def _is_same_pid_namespace(domain: str, procs: ProcessInfoProvider) -> bool:
    """Return whether a session file was written on this machine and in this pid namespace, so that its pid is usable.

    `domain` comes from the file. It names the operating system and, on Linux, the machine and pid namespace.
    """
    system, _, rest = domain.partition(":")
    if system != "linux":
        return system in {"", sys.platform}
    machine, _, namespace = rest.partition(":")
    same_machine = machine == procs.machine_id() or (not machine and procs.machine_id() == UNREADABLE_FIELD)
    return same_machine and namespace == f"pid:[{procs.pid_namespace()}]"


def _process_start_times_match(start: str | None, written: str) -> bool:
    """Return whether a running process may be the one that wrote a session file, judging by their start times.

    `start` comes from the system and `written` from the file. On Linux both are clock ticks. On macOS `start` is in
    epoch seconds, and `written` is a date as `ps` prints it.
    """
    if start is None:  # there is no such process
        return False
    if not start.isdecimal():  # unreadable, so it may be the same process
        return True
    if sys.platform == "darwin" and re.fullmatch(_PS_DATE, written.strip()):
        return any(time.asctime(zone(int(start))).split() == written.split() for zone in (time.gmtime, time.localtime))
    return start == written or not written.isdecimal()


class BackgroundCommandFinder:
    """Finds the background commands of Claude Code sessions, caching the result between scans."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._current: dict[int, tuple[float, float, tuple[BackgroundTask, ...]]] = {}
        """By pid: when the turn ended, when the next inspection is due, and the commands found."""

    def forget_sessions_except(self, pids: set[int]) -> None:
        """Drop the cached background commands of all sessions except those in `pids`."""
        self._current = {pid: cached for pid, cached in self._current.items() if pid in pids}

    def find_background_commands(self, pid: int, turn_ended: float) -> tuple[BackgroundTask, ...]:
        """Return the background commands of the Claude Code process `pid`.

        `turn_ended` is when the session's last turn ended. It is used as the start time of any newly found command.
        """
        ended, due, parts = self._current.get(pid, (0.0, 0.0, ()))
        if ended != turn_ended or self._clock.monotonic() >= due:
            first_seen = {part.id: part.since for part in parts}
            commands = {child: _read_shell_command_of_process(child) for child in processes.list_children(pid)}
            parts = tuple(
                BackgroundTask(
                    id=str(child),
                    state=WORKING,
                    summary=command,
                    since=first_seen.get(str(child), turn_ended),
                    command=True,
                    port=processes.find_port_of_family(child),
                )
                for child, command in commands.items()
                if command
            )
            # A young command without a port may be a server that is still starting, so look again soon.
            is_starting = any(not part.port and self._clock.now() - part.since < 5 * _LATER_SECS for part in parts)
            due = self._clock.monotonic() + (_SOON_SECS if is_starting else _LATER_SECS)
            self._current[pid] = (turn_ended, due, parts)
        return parts


def _read_shell_command_of_process(pid: int) -> str:
    match = re.match(_EVALUATED, " ".join(processes.read_arguments_or_process_name(pid)[1:]))
    if match is None:
        return ""
    unquoted = match[1].strip("'").replace("'\"'\"'", "'")
    return wording.to_one_line(unquoted, wording.TITLE_CHARS)
