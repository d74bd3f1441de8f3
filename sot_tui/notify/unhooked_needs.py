"""The needs of which no hook tells, so that the engine pushes them: one need, one push. Pure.

They are a crash, a failed turn, a dialog in a row whose agent has no hook for it, and a finished turn whose push was
held back for a background command that does not end.
"""

from __future__ import annotations

from sot_tui.agents import catalog
from sot_tui.agents.report import ERROR, REPORT, SCREEN, TITLE
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import state as rules
from sot_tui.fleet.evidence import COMMAND_SECS
from sot_tui.fleet.state import Why
from sot_tui.notify import engine_pushes, text

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from sot_tui.fleet.state import Need
    from sot_tui.fleet.values import Agent, Fleet

DIALOG_SECS = 6.0
"""Seconds for which a dialog stands before it is pushed, as in Claude Code: who sits there answers sooner."""

NEWS_SECS = 3600.0
"""Seconds after which a need that no engine has seen is no news any more."""


def pushes(
    fleet: Fleet, host: str, now: float, hooks_push: Callable[[], bool], *, dialogs: bool = True
) -> Iterator[engine_pushes.Push]:
    """Yield a push for each such need there is; the same need has the same key.

    `hooks_push` tells whether the hooks that push a dialog are installed. Without `dialogs` those are left to the
    pushes with buttons.
    """
    for key in (*map(rules.row_key, fleet.rows), *(key for key in fleet.sessions if key in fleet.agents)):
        one = rules.line_of(fleet, key)
        need = one and rules.need(fleet, one, now)
        if (
            one
            and need
            and need.since
            and (dialogs or need.why is not Why.BLOCKED)
            and now - need.since < NEWS_SECS
            and _is_untold(fleet, one, need, now, hooks_push)
        ):
            words = rules.derive(fleet, one, now).summary or need.why.value
            title = f"{text.head(text.plain(rules.called(one)), 64)} · {host}"
            about = engine_pushes.FINISHED if need.why is Why.DONE else engine_pushes.NEED
            body = text.head(text.plain(words), text.COMPOSED_BYTES)
            # A screen or a title does not say since when: that dialog is one need until it is seen to be gone.
            undated = need.why is Why.BLOCKED and rules.verdict(fleet, one, now).source in {SCREEN, TITLE}
            known_as = _open_dialog(key) if undated else f"{about}:{key}:{need.since:.3f}"
            yield engine_pushes.Push(known_as, about, title, body, now)


def shows_dialog(fleet: Fleet, one: Agent) -> bool:
    """Tell whether a line has a row in which a dialog waits."""
    known = rules.evidence_of(fleet, one)
    return known.in_row and not known.ended and (known.spoken.asks or known.screen.asks)


def waiting_sessions(fleet: Fleet) -> list[str]:
    """Return the ids of the sessions whose dialogs are pushed with buttons, if those are on."""
    lines = ((it.id, rules.line_of(fleet, key)) for key, it in fleet.sessions.items())
    return [name for name, one in lines if one and (rules.requests_of(fleet, one) or shows_dialog(fleet, one))]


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


def _is_untold(fleet: Fleet, one: Agent, need: Need, now: float, hooks_push: Callable[[], bool]) -> bool:
    known, row, since = rules.evidence_of(fleet, one), rules.row_of(fleet, one), need.since or now
    if need.why is Why.DONE:
        return any(since - part.since < COMMAND_SECS for part in known.spoken.parts)
    if need.why is Why.BLOCKED and row is not None and shows_dialog(fleet, one):
        table = catalog.reporting(known.report.app) or catalog.table_of(row.agent)
        return now - since >= DIALOG_SECS and (
            not table.push_hooks or known.screen.kind in {"trust", "api-key", "login"} or not hooks_push()
        )
    if need.why is Why.ERROR:  # Codex reports a failure first, and writes its words down after
        return (
            bool(known.spoken.says or (known.written.state == ERROR and known.written.says))
            or now - since >= DIALOG_SECS
        )
    return need.why in {Why.CRASHED, Why.INTERRUPTED, Why.UNDELIVERED}
