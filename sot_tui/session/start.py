"""Registers a starting session with the messaging system (sot-comm), and reports the result in one line.

If an agent terminal (row) has lost its address to another one, it prints `@<h> moved to row <id>` and registers again
(HLD-18). A session outside any agent terminal skips an address that a terminal holds, without printing the protocol's
MISMATCH notice (HLD-12). An identity file that names another project is overwritten only if `SOT_COMM_NAME` is set.

Every start ends with a `BOOTSTRAP-ARM` line. Despite that name, the session has nothing to set up: the daemon notifies
the terminal of new mail.
"""

from __future__ import annotations

from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.session import identity, joining
from sot_tui.session.joining import JoinRequest

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.comm.home import CommHome
    from sot_tui.session.identity import SessionIdentity


class SessionStartResult(NamedTuple):
    handle: str
    """The handle that the session joined as; empty if the join failed."""
    lines: tuple[str, ...]
    """Lines for stdout, which the agent reads. The last is the BOOTSTRAP-ARM line."""
    notes: tuple[str, ...]
    """Lines for stderr."""
    locked_out: bool = False
    """Whether the join failed only because the registry was locked."""


def start_session(
    home: CommHome, environ: Mapping[str, str], cwd: str, expertise: Sequence[str] = ()
) -> SessionStartResult:
    """Register a new session for messaging. Errors are returned, not raised, so that the session starts anyway."""
    try:
        return _try_start_session(home, environ, cwd, expertise)
    except SotError as error:
        return _make_failed_start_result((f"comm-session-start: {error.message}",))


def _try_start_session(
    home: CommHome, environ: Mapping[str, str], cwd: str, expertise: Sequence[str]
) -> SessionStartResult:
    context = identity.resolve_identity(home, environ, cwd)
    pinned = environ.get("SOT_COMM_NAME", "")
    if context.refusal:
        return _make_failed_start_result((*context.notes, f"comm-session-start: {context.refusal}"))
    if not pinned and _is_self_file_of_other_project(context):
        return _make_failed_start_result((*context.notes, _format_self_file_taken_error(context)))
    other_row = context.held_by_row if context.row else ""
    moved_notice = [f"@{context.self_file.handle} moved to row {other_row}; joining again"] if other_row else []
    outcome = joining.register_session(home, environ, cwd, JoinRequest(pinned, expertise))
    if isinstance(outcome, joining.JoinFailure):
        return _make_failed_start_result(context.notes, (*moved_notice, *outcome.notes))._replace(
            locked_out=outcome.locked_out
        )
    lines = (*moved_notice, *outcome.notes, *outcome.format_join_output())
    return SessionStartResult(
        outcome.handle,
        (*lines, _format_session_start_status_line(outcome.handle, stranded=outcome.skipped_live_handle)),
        context.notes,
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
    return SessionStartResult("", (*lines, "BOOTSTRAP-ARM handle=none identity=FAIL WAKE: n/a"), notes)
