"""The needs of which no hook tells, so that the engine pushes them: one need, one push. Pure.

They are a crash, a failed turn, a dialog or a finished turn of an agent whose hooks do not push or cannot reach us,
and a finished turn whose push was held back for a background command that does not end.
"""

from __future__ import annotations

from sot_tui.agents import catalog
from sot_tui.agents.report import ERROR, REPORT, SCREEN, TITLE
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import labels, state as rules
from sot_tui.fleet.evidence import COMMAND_SECS
from sot_tui.fleet.needs import SERVER
from sot_tui.fleet.own_marks import Marks
from sot_tui.fleet.state import Why
from sot_tui.notify import engine_pushes, event, text

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from sot_tui.fleet.state import Need
    from sot_tui.fleet.values import Agent, Fleet

DIALOG_SECS = 6.0
"""Seconds for which a dialog stands before it is pushed, as in Claude Code: who sits there answers sooner."""

NEWS_SECS = 3600.0
"""Seconds after which a need that no engine has seen is no news any more."""


def pushes(
    fleet: Fleet,
    host: str,
    now: float,
    hooks_push: Callable[[str], bool],
    *,
    dialogs: bool = True,
    read_marks: Callable[[], Marks] = Marks,
    started: float = 0.0,
) -> Iterator[engine_pushes.Push]:
    """Yield a push for each such need there is; the same need has the same key.

    `hooks_push` tells whether an event's hook pushes. Without `dialogs`, those that can be
    answered from here are left to the pushes with buttons. A dialog waits as long after the engine has `started`
    as after it opened, since only its request, which comes later than its state, shows that it was pushed before.
    """
    for key in dict.fromkeys((*map(rules.row_key, fleet.rows), *fleet.sessions)):
        one = rules.line_of(fleet, key)
        need = one and rules.need(fleet, one, now)
        if (
            one
            and need
            and need.since
            and (dialogs or need.why is not Why.BLOCKED or not _has_buttons(fleet, one))
            and (need.why is not Why.BLOCKED or now - started >= DIALOG_SECS)
            and now - need.since < NEWS_SECS
            and _is_untold(fleet, one, need, now, hooks_push)
        ):
            words = rules.derive(fleet, one, now).summary or need.why.value
            title = f"{text.head(text.plain(labels.label_of(fleet, one, read_marks()).heading), 64)} · {host}"
            about = engine_pushes.FINISHED if need.why is Why.DONE else engine_pushes.NEED
            body = text.head(text.plain(words), text.COMPOSED_BYTES)
            yield engine_pushes.Push(_push_key(fleet, key, one, need, now), about, title, body, now)


def server_dialogs(fleet: Fleet, now: float) -> Iterator[tuple[str, str, bool]]:
    """Yield, for each dialog at Codex's server, its push's key, a key that survives a restart, and whether it is due.

    The server does not say since when a dialog is open, so each engine dates it anew.
    """
    for key in dict.fromkeys((*map(rules.row_key, fleet.rows), *fleet.sessions)) if fleet.requests else ():
        one = rules.line_of(fleet, key)
        if one and (need := rules.need(fleet, one, now)) and need.since and need.why is Why.BLOCKED:
            for request in rules.requests_of(fleet, one)[:1]:
                if request.door == SERVER:
                    lasting_key = f"{engine_pushes.NEED}:request:{request.id}"
                    is_due = fleet.away or now - request.since >= DIALOG_SECS
                    yield _push_key(fleet, key, one, need, now), lasting_key, is_due


def _push_key(fleet: Fleet, line: str, one: Agent, need: Need, now: float) -> str:
    # A screen or a title does not say since when: that dialog is one need until it is seen to be gone.
    if need.why is Why.BLOCKED and rules.verdict(fleet, one, now).source in {SCREEN, TITLE}:
        return _open_dialog(line)
    return f"{engine_pushes.FINISHED if need.why is Why.DONE else engine_pushes.NEED}:{line}:{need.since:.3f}"


def shows_dialog(fleet: Fleet, one: Agent) -> bool:
    """Tell whether a line has a row in which a dialog waits."""
    known = rules.evidence_of(fleet, one)
    return known.in_row and not known.ended and (known.spoken.asks or known.screen.asks)


def waiting_sessions(fleet: Fleet) -> list[str]:
    """Return the ids of the sessions whose dialogs are pushed with buttons, if those are on."""
    lines = ((it.id, rules.line_of(fleet, key)) for key, it in fleet.sessions.items())
    return [name for name, one in lines if one and _has_buttons(fleet, one)]


def _has_buttons(fleet: Fleet, one: Agent) -> bool:
    return bool(rules.requests_of(fleet, one)) or shows_dialog(fleet, one)


def over(fleet: Fleet) -> set[str]:
    """Return the keys of the dialogs that are known not to be open."""
    looked_at = (
        row
        for row in fleet.rows.values()
        if row.ended or row.screen.source or row.running == "" or row.report.source == REPORT
    )
    return {_open_dialog(rules.row_key(row.id)) for row in looked_at if not (row.screen.asks or row.report.asks)}


def _open_dialog(key: str) -> str:
    return f"{engine_pushes.NEED}:{key}:open"


def _is_untold(fleet: Fleet, one: Agent, need: Need, now: float, hooks_push: Callable[[str], bool]) -> bool:
    known, row, since = rules.evidence_of(fleet, one), rules.row_of(fleet, one), need.since or now
    session, has_stood = known.session, now - since >= DIALOG_SECS
    table = catalog.reporting(known.report.app) or catalog.table_of(session.agent or (row.agent if row else ""))
    # With neither a session file of this machine nor a fact from a hook, it runs in a container without our hooks.
    has_hooks = bool(table.push_hooks) and (bool(session.id and not session.elsewhere) or one.state is not None)
    if session.row and rules.is_session(one):
        return False  # its row is not listed yet, or is another engine's
    if need.why is Why.DONE:
        if any(since - part.since < COMMAND_SECS for part in known.spoken.parts):
            return True
        is_agent = bool(session.id or known.report.app) and table.key != event.PI  # its extension may push
        return is_agent and has_stood and not (has_hooks and hooks_push("Stop"))
    if need.why is Why.BLOCKED and (known.spoken.asks or known.screen.asks):
        is_before_hooks = known.screen.kind in {"trust", "api-key", "login"}
        return has_stood and (is_before_hooks or not (has_hooks and hooks_push("Notification")))
    if need.why is Why.ERROR:  # Codex reports a failure first, and writes its words down after
        return (
            bool(known.spoken.says or (known.written.state == ERROR and known.written.says))
            or now - since >= DIALOG_SECS
        )
    return need.why in {Why.CRASHED, Why.INTERRUPTED, Why.UNDELIVERED}
