"""Which line a session belongs to: its row's, its handle's, or one of its own. Pure.

A handle's link names its session. Where none does (no hooks, and a new id since the join), a session belongs to the one
live handle of its project, as long as it is the only session there: that is whom it would act as. A session in a
container has no process that leads to its row, so it is matched by its conversation's id, else by folder and time.
"""

from __future__ import annotations

from sot_tui.agents.sessions.session import BY_SERVER
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import prompts, state as rules

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.agents.sessions.handle_links import Link
    from sot_tui.agents.sessions.session import Session
    from sot_tui.fleet.values import Fleet, RowSeen

_SKEW_SECS = 10.0
"""How far apart an agent's file and its terminal may report the same change."""


def by_line(fleet: Fleet, sessions: Iterable[Session], links: Mapping[str, Link], now: float) -> dict[str, Session]:
    """Return the sessions by the keys of their lines."""
    newest = sorted(sessions, key=lambda one: (one.elsewhere, -one.report.since))
    if not newest:
        return {}
    here = [one for one in fleet.agents.values() if rules.is_here(fleet, one) and one.handle != fleet.operator]
    rows = {*fleet.rows, *(one.workspace_id for one in here if one.workspace_id)}
    plain = sorted((one for one in here if not one.workspace_id), key=lambda one: one.joined)
    linked = {links[one.handle].session: one.handle for one in plain if one.handle in links}
    by_process = {(link.session, link.pid): one.handle for one in plain if (link := links.get(one.handle)) and link.pid}
    # Where one conversation is open twice, a handle stays with the process that has joined as it.
    taken = {by_process.get((session.id, session.pid)) for session in newest}
    linked = {session_id: handle for session_id, handle in linked.items() if handle not in taken}
    found: dict[str, Session] = {}
    left: list[Session] = []
    for session in newest:
        handle = by_process.get((session.id, session.pid)) or linked.get(session.id, "")
        key = rules.row_key(session.row) if session.row in rows else handle
        if key and key not in found and not session.elsewhere:
            found[key] = session
        else:
            left.append(session)
    if any(session.elsewhere for session in left):
        conversations = {one.workspace_id: links[one.handle].session for one in here if one.handle in links}
        for row, session in _in_containers(fleet, found, left, conversations, now):
            left.remove(session)
            if not rules.end_of(row):  # a container that is killed leaves its file behind
                found[rules.row_key(row.id)] = session._replace(row=row.id)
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


def _in_containers(
    fleet: Fleet, found: Mapping[str, Session], left: list[Session], conversations: Mapping[str, str], now: float
) -> list[tuple[RowSeen, Session]]:
    """Pair rows that have no session with sessions in containers; `conversations` has the rows' ids."""
    rows = [row for row in fleet.rows.values() if rules.row_key(row.id) not in found]
    candidates = [
        (session.id != conversations.get(row.id), abs(session.report.since - row.report.since), row, session)
        for session in left
        if session.elsewhere
        for row in rows
        if _may_run_in(fleet, row, session, conversations.get(row.id, ""), now)
    ]
    pairs: list[tuple[RowSeen, Session]] = []
    for *_, row, session in sorted(candidates, key=lambda candidate: candidate[:2]):
        if all(row is not paired_row and session is not paired for paired_row, paired in pairs):
            pairs.append((row, session))
    return pairs


def _may_run_in(fleet: Fleet, row: RowSeen, session: Session, conversation: str, now: float) -> bool:
    """A wrong match would hide a session, so one that asks while the row does not keeps its own line."""
    report = session.report
    if rules.end_of(row):
        return session.id == conversation and report.since <= row.since + _SKEW_SECS
    if session.id == conversation:
        return True
    if not row.report.state or session.agent not in {prompts.agent_in(row), row.runs}:
        return False
    if report.asks and not (row.report.asks or row.screen.asks) and now > report.since + _SKEW_SECS:
        return False
    earlier = fleet.sessions.get(rules.row_key(row.id))
    if earlier and not earlier.elsewhere:  # its agent runs here, and has just removed its file
        return False
    folders = {row.root, row.folder, earlier.folder if earlier else ""} - {""}
    return session.folder in folders and report.since >= row.report.since - _SKEW_SECS
