"""Which line a session belongs to: its row's, its handle's, or one of its own. Pure.

A handle's link names its session. Where none does (no hooks, and a new id since the join), a session belongs to the one
live handle of its project, as long as it is the only session there: that is whom it would act as.
"""

from __future__ import annotations

from sot_tui.agents.sessions.session import BY_SERVER
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import state as rules

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.agents.sessions.handle_links import Link
    from sot_tui.agents.sessions.session import Session
    from sot_tui.fleet.values import Fleet


def by_line(fleet: Fleet, sessions: Iterable[Session], links: Mapping[str, Link], now: float) -> dict[str, Session]:
    """Return the sessions by the keys of their lines."""
    newest = sorted(sessions, key=lambda one: (one.elsewhere, -one.report.since))
    if not newest:
        return {}
    here = [one for one in fleet.agents.values() if rules.is_here(fleet, one) and one.handle != fleet.operator]
    rows = {*fleet.rows, *(one.workspace_id for one in here if one.workspace_id)}
    plain = sorted((one for one in here if not one.workspace_id), key=lambda one: one.joined)
    linked = {links[one.handle].session: one.handle for one in plain if one.handle in links}
    found: dict[str, Session] = {}
    left: list[Session] = []
    for session in newest:
        key = rules.row_key(session.row) if session.row in rows else linked.get(session.id, "")
        if key and key not in found and not session.elsewhere:
            found[key] = session
        else:
            left.append(session)
    free = [one for one in plain if one.handle not in found and one.root and rules.is_live(fleet, one, now)]
    free = [one for one in free if one.handle not in links or not links[one.handle].gone]
    for session in sorted(left, key=lambda one: one.pid):
        handles = [one.handle for one in free if one.root == session.folder]
        if session.door == BY_SERVER:  # there a handle that a thread has taken is that thread's alone
            handles = [handle for handle in handles if handle not in links or not links[handle].session]
        alone = sum(other.folder == session.folder for other in left) == 1 and not session.elsewhere
        key = handles[0] if alone and len(handles) == 1 else rules.session_key(session)
        found[f"{key}:{session.pid}" if key in found else key] = session  # one conversation may be open twice
    return dict(sorted(found.items()))
