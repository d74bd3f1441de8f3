"""Registers a starting session with the messaging system (sot-comm).

If a terminal has lost its address to another one, it prints `@<h> moved to row <id>` and registers again (HLD-18). A
session outside any agent terminal skips an address that a terminal holds, without printing the protocol's MISMATCH
notice (HLD-12). An identity file that names another project is overwritten only if `SOT_COMM_NAME` is set.

`sot-tui session-start` ends with a `BOOTSTRAP-ARM` line. Despite that name, the session has nothing to set up: the
daemon notifies the terminal of new mail.

A session in a terminal joins when it starts. It keeps its address when its context is compacted or cleared, with no
further setup (CAS-02). The hook of any other session only renews an address that it has already, so that an
ordinary session never gets one that it did not ask for.
"""

from collections.abc import Mapping, Sequence

from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.comm import scratch
from sot_tui.comm.facts import StatusSubcommand
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.identity import entry_updates, joining, session_identity, turns
from sot_tui.identity.entry_updates import StatusUpdate
from sot_tui.identity.joining import JoinRequest
from sot_tui.identity.session_identity import SessionIdentity
lazy from sot_tui.comm.home import CommHome

_SAME_PROCESS_SOURCES = frozenset({"compact", "clear"})
"""The `source` values of Claude Code's SessionStart hook for which the same process continues."""

START_SECS = 27.0
"""The time allowed for join attempts at session start. The hook's timeout is 30 seconds."""
_MAX_JOIN_ATTEMPTS = 5


class SessionStartResult(Record):
    handle: str
    """The handle that the session joined as; empty if the join failed."""
    lines: tuple[str, ...]
    """Lines for stdout, which the agent reads. The last is the BOOTSTRAP-ARM line."""
    notes: tuple[str, ...]
    """Lines for stderr."""
    locked_out: bool = False
    """Whether the join failed only because the registry was locked."""
    warnings: tuple[str, ...] = ()
    """Those of `lines` that say more than whether the session has joined."""


class HookJoinResult(Record):
    handle: str
    """Empty if the session takes no part in messaging, or if its join failed."""
    lines: tuple[str, ...] = ()
    """What its agent should read about the join. A plain success needs no words."""


def start_session(
    home: CommHome, environ: Mapping[str, str], cwd: str, expertise: Sequence[str] = (), *, resumes: bool = False
) -> SessionStartResult:
    """Register a new session for messaging. Errors are returned, not raised, so that the session starts anyway."""
    try:
        return _try_start_session(home, environ, cwd, expertise, resumes=resumes)
    except SotError as error:
        return _make_failed_start_result((f"comm-session-start: {error.message}",))


def _try_start_session(
    home: CommHome, environ: Mapping[str, str], cwd: str, expertise: Sequence[str], *, resumes: bool
) -> SessionStartResult:
    """Register the session, and return its address with the lines to print. A refusal gives a failed result."""
    context = session_identity.resolve_identity(home, environ, cwd, joins=True)
    pinned = environ.get("SOT_COMM_NAME", "")
    if context.refusal:
        return _make_failed_start_result((*context.notes, f"comm-session-start: {context.refusal}"))
    if not pinned and _is_self_file_of_other_project(context):
        return _make_failed_start_result((*context.notes, _format_self_file_taken_error(context)))
    other_row = context.held_by_row if context.row else ""
    moved_notice = [f"@{context.self_file.handle} moved to row {other_row}; joining again"] if other_row else []
    outcome = joining.register_session(home, environ, cwd, JoinRequest(pinned, expertise, resumes=resumes))
    if isinstance(outcome, joining.JoinFailure):
        failure = _make_failed_start_result(context.notes, lines=(*moved_notice, *outcome.notes))
        return failure.replace(locked_out=outcome.locked_out)
    warnings = (*moved_notice, *outcome.notes)
    lines = (*warnings, *outcome.format_join_output())
    return SessionStartResult(
        outcome.handle,
        (*lines, _format_session_start_status_line(outcome.handle, stranded=outcome.skipped_live_handle)),
        context.notes,
        warnings=warnings,
    )


def _is_self_file_of_other_project(context: SessionIdentity) -> bool:
    """Return whether the address in the session's identity file was rejected as not being this project's.

    False if it was rejected because another terminal or project has since taken it; that is handled separately.
    """
    return (
        bool(context.self_file.handle) and not context.name and not context.held_by_row and not context.taken_by_project
    )


def _format_self_file_taken_error(context: SessionIdentity) -> str:
    return (
        f"REFUSED: {context.self_file.path} already names a different, validated identity (see the diagnostic line "
        "above) and no SOT_COMM_NAME pin was given — refusing to join over it. The session's launcher pins a distinct "
        "SOT_COMM_NAME and, outside a row, a private SOT_COMM_SELF_FILE of its own; nothing started inside a session "
        "joins. See this skill's Identity line and references/reclaim-handle.md."
    )


def _format_session_start_status_line(handle: str, *, stranded: bool) -> str:
    return f"BOOTSTRAP-ARM handle={handle} identity={'MISMATCH' if stranded else 'ok'} WAKE: daemon"


def _make_failed_start_result(notes: tuple[str, ...], lines: tuple[str, ...] = ()) -> SessionStartResult:
    return SessionStartResult("", (*lines, "BOOTSTRAP-ARM handle=none identity=FAIL WAKE: n/a"), notes, warnings=lines)


def join_at_start(
    home: CommHome, context: SessionIdentity, environ: Mapping[str, str], cwd: str, source: str
) -> HookJoinResult:
    """Register the session from its start hook, if it needs that."""
    joined = entry_updates.get_own_registry_entry(context) is not None
    if source in _SAME_PROCESS_SOURCES and (joined or not context.row):
        return HookJoinResult(context.name if joined else "")
    # A turn that a previous process left unfinished ended with that process.
    turns.record_turn_end(home, context.self_file)
    if context.row:
        started = _start_session_with_retries(home, context, environ, cwd, resumes=source == "resume")
        causes = () if started.handle else started.notes
        return HookJoinResult(started.handle, (*started.warnings, *causes))
    if not joined:
        return HookJoinResult("")
    entry_updates.apply_status_updates(
        home, context.name, context.row, [StatusUpdate(StatusSubcommand.JOIN)], RegistryLockTimeout.RULED
    )
    return HookJoinResult(context.name)


def _start_session_with_retries(
    home: CommHome, context: SessionIdentity, environ: Mapping[str, str], cwd: str, *, resumes: bool
) -> SessionStartResult:
    """Register a starting session, and retry while the registry is locked.

    A retry is made only if it can finish within `START_SECS` of the first attempt.
    """
    # Written first, because the agent may kill this hook while it waits.
    scratch.write_file(home, scratch.pending_join_marker_name(context.row), environ.get("SOT_COMM_NAME", ""))
    last_attempt_at = home.clock.monotonic() + START_SECS - RegistryLockTimeout.RULED.seconds
    started = start_session(home, environ, cwd, resumes=resumes)
    for _ in range(_MAX_JOIN_ATTEMPTS - 1):
        if not started.locked_out or home.clock.monotonic() > last_attempt_at:
            break
        started = start_session(home, environ, cwd, resumes=resumes)
    return started


def retry_pending_registration(home: CommHome, environ: Mapping[str, str], cwd: str, row: str) -> tuple[str, ...]:
    """Retry a session's unfinished registration. Returns lines for stderr.

    It waits only briefly for the lock, since the calling hook has other work.
    """
    context = session_identity.resolve_identity(home, environ, cwd)
    if context.refusal or context.row != row:
        return ()
    # Joining again would erase the facts of the current turn.
    if entry_updates.get_own_registry_entry(context) is not None:
        scratch.remove_file(home, scratch.pending_join_marker_name(row))
        return ()
    request = joining.JoinRequest(
        scratch.read_file(home, scratch.pending_join_marker_name(row)), wait=RegistryLockTimeout.TOUCH
    )
    return joining.register_session(home, environ, cwd, request).notes
