"""Decides which entry of the agent list each discovered agent session belongs to. No I/O.

A session belongs to the entry of its terminal, or else to the entry of its mail address, or else gets a new entry. An
address is normally matched through the session id that was stored for it.

That id can be out of date if an agent without hooks has switched sessions. So if a project has just one session and one
live address, they are matched; the session's commands would use that address anyway. A session in a container cannot be
traced to its terminal by pid, so it is matched by conversation id, or else by folder and time.
"""

from collections.abc import Iterable, Mapping

from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.fleet.agent_keys import make_conversation_key, make_terminal_agent_id
from sot_tui.fleet.terminals import agent_kind_in_terminal, describe_how_program_ended
lazy from sot_tui.agents.sessions.handle_links import HandleSessionLink
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.fleet.values.terminals import RowSnapshot

_SKEW_SECS = 10.0
"""The largest expected delay between an agent's session file and its terminal reporting the same change."""


def match_sessions_to_agents(
    fleet: Fleet, sessions: Iterable[Session], links: Mapping[str, HandleSessionLink], now: float
) -> dict[str, Session]:
    """Match each session to an entry of the agent list. Returns a mapping from the entry's key to the session."""
    newest = sorted(sessions, key=lambda session: (session.elsewhere, -session.report.since))
    if not newest:
        return {}
    local_agents = [
        entry for entry in fleet.registry_entries.values() if fleet.is_local(entry) and entry.handle != fleet.operator
    ]
    rows = {*fleet.rows, *(entry.workspace_id for entry in local_agents if entry.workspace_id)}
    # Oldest first, so that the latest address to join with a session wins in the mappings below.
    rowless = sorted((entry for entry in local_agents if not entry.workspace_id), key=lambda entry: entry.joined)
    rowless_links = {entry.handle: links[entry.handle] for entry in rowless if entry.handle in links}
    linked = {link.session: handle for handle, link in rowless_links.items()}
    by_process = {(link.session, link.pid): handle for handle, link in rowless_links.items() if link.pid}
    # If a conversation is open twice, the handle stays with the process that joined under it.
    taken = {by_process.get((session.id, session.pid)) for session in newest}
    linked = {session_id: handle for session_id, handle in linked.items() if handle not in taken}
    matched: dict[str, Session] = {}
    unmatched: list[Session] = []
    for session in newest:
        handle = by_process.get((session.id, session.pid)) or linked.get(session.id, "")
        key = make_terminal_agent_id(session.row) if session.row in rows else handle
        if key and key not in matched and not session.elsewhere:
            matched[key] = session
        else:
            unmatched.append(session)
    if any(session.elsewhere for session in unmatched):
        conversations = {
            entry.workspace_id: links[entry.handle].session for entry in local_agents if entry.handle in links
        }
        for row, session in _match_container_sessions(fleet, matched, unmatched, conversations, now):
            unmatched.remove(session)
            if not describe_how_program_ended(row):  # a killed container leaves its session file behind
                matched[make_terminal_agent_id(row.id)] = session.replace(row=row.id)
    available = [entry for entry in rowless if entry.handle not in matched and entry.root and fleet.is_live(entry, now)]
    available = [entry for entry in available if entry.handle not in links or not links[entry.handle].gone]
    for session in sorted(unmatched, key=lambda session: session.pid):
        handles = [entry.handle for entry in available if entry.root == session.folder]
        if session.channel == BY_SERVER:  # on a shared server, a linked handle belongs to its thread only
            handles = [handle for handle in handles if handle not in links or not links[handle].session]
        alone = sum(other.folder == session.folder for other in unmatched) == 1 and not session.elsewhere
        key = handles[0] if alone and len(handles) == 1 else make_conversation_key(session)
        matched[f"{key}:{session.pid}" if key in matched else key] = session  # one conversation may be open twice
    return dict(sorted(matched.items()))


def _match_container_sessions(
    fleet: Fleet, matched: Mapping[str, Session], unmatched: list[Session], conversations: Mapping[str, str], now: float
) -> list[tuple[RowSnapshot, Session]]:
    """Pair terminals that have no session with sessions that run in containers.

    `conversations` maps row ids to conversation ids.
    """
    rows = [row for row in fleet.rows.values() if make_terminal_agent_id(row.id) not in matched]
    candidates = [
        (session.id != conversations.get(row.id), abs(session.report.since - row.report.since), row, session)
        for session in unmatched
        if session.elsewhere
        for row in rows
        if _could_session_run_in_terminal(fleet, row, session, conversations.get(row.id, ""), now)
    ]
    pairs: list[tuple[RowSnapshot, Session]] = []
    # A matching conversation id comes first, then the closest time. Each terminal and session is paired once.
    for *_, row, session in sorted(candidates, key=lambda candidate: candidate[:2]):
        if all(row is not paired_row and session is not paired for paired_row, paired in pairs):
            pairs.append((row, session))
    return pairs


def _could_session_run_in_terminal(
    fleet: Fleet, row: RowSnapshot, session: Session, conversation: str, now: float
) -> bool:
    """Return whether a session in a container could be the one running in the terminal `row`.

    Sharing a folder is not enough if the session waits for an answer while the terminal shows no dialog. The check is
    strict because a wrong match would hide the session from the list.
    """
    report = session.report
    if describe_how_program_ended(row):
        return session.id == conversation and report.since <= (row.since or 0.0) + _SKEW_SECS
    if session.id == conversation:
        return True
    if not row.report.state or session.agent not in {agent_kind_in_terminal(row), row.foreground_agent}:
        return False
    if (
        report.is_blocked
        and not (row.report.is_blocked or row.screen_report.is_blocked)
        and now > report.since + _SKEW_SECS
    ):
        return False
    earlier = fleet.sessions.get(make_terminal_agent_id(row.id))
    if earlier and not earlier.elsewhere:  # the agent runs locally and has just removed its file
        return False
    folders = {row.root, row.folder, earlier.folder if earlier else ""} - {""}
    return session.folder in folders and report.since >= row.report.since - _SKEW_SECS
