"""The lines of the list: which there are, what each says, who needs the person, in which order, and how many.

List, header, title, pushes and every `--json` ask here, and the state itself is `evidence.weigh`'s. Liveness comes from
`last_seen` alone: a handle that is not live is `stale`, unless its agent or its row speaks for it. Nothing falls
through to idle. All of it is pure: the moment is an argument.
"""

from __future__ import annotations

import os
from enum import Enum
from functools import lru_cache
from types import MappingProxyType

from sot_tui.agents import catalog
from sot_tui.agents.report import ASKED, BLOCKED, ERROR, FILE, NOTHING, REPORT, Report
from sot_tui.agents.sessions.usage import NO_USAGE
from sot_tui.base.clock import age_text, is_live_stamp, seconds_of
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet.evidence import NO_LINK, NO_SESSION, NONE, REGISTRY, Evidence, Verdict, weigh
from sot_tui.fleet.usage import Plan, limit_summary
from sot_tui.fleet.values import MAIL, Agent, Aside, Fleet, LockPhase, Request, RowSeen, State

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.sessions.session import Session


UNLISTED = "FAILED: the registry could not be read; nothing was listed"
"""What an unreadable registry is answered with."""
MADE_ANEW = "nothing is to be done by hand: the next join makes it anew"
"""What helps against a registry that is not there."""
BY_HAND = "fixed by hand: move {path} aside; the next comm command creates an empty one"
"""The contract's way out of a registry that stays unreadable; nothing repairs it."""
OTHER_BOX = "done, its box clears it"
"""What a finished handle of another box says here."""

UNPROVED_NEED_SECS = 86400.0
"""For how long a session in a container needs the user. Nothing proves that it still runs, and its file may stay."""

_MOST_ENTRIES = 4096
_ORDER = "BLOCKED ERROR LIMITED INTERRUPTED WORKING WAITING DONE IDLE SHELL SILENT YOU ELSEWHERE ENDED STALE"
_RANK = {State[name]: rank for rank, name in enumerate(_ORDER.split())}

_OVER = {"stopped": "it is not running", "ended_no_respawn": "its run has ended", "terminal": "it was given up"}
"""The phases of a row that does not run, and the words for them."""
_ROW_KEY, _SESSION_KEY = "row:", "session:"
"""What the key of a line begins with that is no handle's: no handle holds a colon."""


class Shown(NamedTuple):
    """What one line of the nav says."""

    state: State
    word: str
    summary: str
    since: float | None
    """The moment its age counts from; None when the entry names none."""
    doubtful: bool = False
    """Shown dimmed: what was said is old."""


class Why(Enum):
    """What makes a line, or the fleet, need a person."""

    BLOCKED = "it waits on a person"
    ERROR = "its turn failed"
    LIMITED = "a limit has stopped it"
    CRASHED = "it crashed"
    INTERRUPTED = "its turn was cut off"
    UNDELIVERED = "a queued prompt could not be delivered"
    DONE = "it is done and nobody has viewed it"
    MAIL = "there is mail for you"
    DEAF = "it is stale and has unread mail"
    WEDGED = "the registry lock is held"
    UNREADABLE = "the registry lock could not be read"


class Need(NamedTuple):
    """One thing that needs the person."""

    handle: str
    """The key of its line; empty for the registry lock."""
    why: Why
    since: float | None


class Counts(NamedTuple):
    """The numbers of the header."""

    needs: int
    by_state: Mapping[State, int]
    mail: int
    """Mail for the operator that they have not opened."""
    doubted: int = 0
    """How many of the working ones are doubted: nothing was heard of them for long."""


def called(one: Agent) -> str:
    """Return the name that a line shows: the handle, else the label of its row."""
    return one.label or one.handle


def named(one: Agent) -> str:
    """Return what a line is called in a sentence."""
    return f"{'session' if is_session(one) else 'row'} '{one.label}'" if one.label else f"@{one.handle}"


def row_of(fleet: Fleet, one: Agent) -> RowSeen | None:
    """Return the row of this box that a line stands for; None when it has none here.

    An entry's `workspace_id` says which; one that names none is a row's when it bears the row's handle.
    """
    if not is_here(fleet, one):
        return None
    if one.workspace_id:
        return fleet.rows.get(one.workspace_id)
    return next((row for row in fleet.rows.values() if row.handle == one.handle), None) if one.handle else None


def line_of(fleet: Fleet, key: str) -> Agent | None:
    """Return what a line of the nav stands for, by its key; None when it is gone.

    The key of a row means the row whatever its line is by now: that of the handle as which a session has joined in it.
    """
    one = fleet.agents.get(key)
    if one is None and key.startswith(_SESSION_KEY) and key in fleet.sessions:
        return _session_line(fleet, key)
    if one is not None or not key.startswith(_ROW_KEY):
        return one
    row = fleet.rows.get(key.removeprefix(_ROW_KEY))
    if row is None or not _has_entry(fleet, row, _bound_rows(fleet)):
        return None if row is None else _row_line(fleet, row)
    return next((one for one in fleet.agents.values() if row_of(fleet, one) == row), None)


def lines(fleet: Fleet) -> tuple[Agent, ...]:
    """Return everything that has a line in the nav: each handle, and each row and session here that has none."""
    bound = _bound_rows(fleet) if fleet.rows else set()
    rows = (row for row in fleet.rows.values() if not _has_entry(fleet, row, bound))
    sessions = (_session_line(fleet, key) for key in fleet.sessions if key.startswith(_SESSION_KEY))
    return (*fleet.agents.values(), *(_row_line(fleet, row) for row in rows), *sessions)


def row_key(row: str) -> str:
    """Return the key of the line of a row that has no entry."""
    return f"{_ROW_KEY}{row}"


def session_key(session: Session) -> str:
    """Return the key of the line of a session that has neither a row nor an entry."""
    return f"{_SESSION_KEY}{session.agent}:{session.id}"


def is_session(one: Agent) -> bool:
    """Tell whether a line stands for such a session."""
    return bool(one.label) and one.handle.startswith(_SESSION_KEY)


def session_of(fleet: Fleet, one: Agent) -> Session | None:
    """Return what its agent writes down of the session behind a line."""
    if not fleet.sessions or not is_here(fleet, one):
        return None
    return fleet.sessions.get(row_key(one.workspace_id) if one.workspace_id else one.handle)


def requests_of(fleet: Fleet, one: Agent) -> list[Request]:
    """Return a line's requests, oldest first, except permissions that are answered by keys in our terminal."""
    requests = all_requests_of(fleet, one)
    if requests and row_of(fleet, one):
        return [asked for asked in requests if asked.door or asked.kind != "permission"]
    return requests


def all_requests_of(fleet: Fleet, one: Agent) -> list[Request]:
    """Return every request that a line's agent has sent to a hook or a server, oldest first."""
    session = session_of(fleet, one) if fleet.requests else None
    if session is None:
        return []
    return [asked for asked in fleet.requests.values() if asked.session == session.id and asked.pid in {0, session.pid}]


def questions_of(fleet: Fleet, one: Agent) -> list[Request]:
    """Return what a line has asked the person by mail; the person's own has those of askers without a line."""
    asked = fleet.mail_of(fleet.operator).questions
    return [it for it in asked if one.handle == (it.session if it.session in fleet.agents else fleet.operator)]


def answerable(fleet: Fleet, one: Agent, now: float) -> list[Request]:
    """Return what the number keys answer on a line, in turn."""
    return questions_of(fleet, one) if verdict(fleet, one, now).source == MAIL else requests_of(fleet, one)


def _session_line(fleet: Fleet, key: str) -> Agent:
    session = fleet.sessions[key]
    project = os.path.basename(session.folder)
    named = session.name.casefold().startswith(project.casefold())
    label = session.name if named else "/".join(filter(None, (project, session.name)))
    return Agent(key, fleet.host, repo=project, root=session.folder, label=label or session.agent)


def joined_as(fleet: Fleet, row: str, now: float) -> str:
    """Return the handle as which a session has joined in a row and is live; "" while none has.

    An entry that is only announced (`spawning`) is no session yet, however often its daemon stamps it.
    """
    for one in fleet.agents.values():
        if one.workspace_id == row and one.status != "spawning" and is_here(fleet, one) and is_live(fleet, one, now):
            return one.handle
    return ""


def _bound_rows(fleet: Fleet) -> set[str]:
    """Return the rows that an entry of this box names."""
    return {one.workspace_id for one in fleet.agents.values() if one.workspace_id and is_here(fleet, one)}


def _has_entry(fleet: Fleet, row: RowSeen, bound: set[str]) -> bool:
    """Tell whether an entry stands for a row: one that names it, or an unbound one that bears its handle."""
    own = fleet.agents.get(row.handle) if row.handle else None
    return row.id in bound or (own is not None and is_here(fleet, own) and not own.workspace_id)


def _row_line(fleet: Fleet, row: RowSeen) -> Agent:
    return Agent(row_key(row.id), fleet.host, row.id, root=row.root, label=row.label or row.slug)


def program_of(row: RowSeen | None) -> str:
    """Return what runs in a row, for a person: its agent's key, `shell`, or the name of its command."""
    return "" if row is None else catalog.SHELL.name if row.agent == catalog.SHELL.key else row.agent


def kind_of(row: RowSeen | None) -> str:
    """Return what kind of thing runs in a row: an agent, a shell, or a command of the person's."""
    program = program_of(row)
    return "shell" if program == "shell" else "agent" if program in {"", *catalog.SHIPPED} else "command"


def end_of(row: RowSeen | None) -> str:
    """Return how a row's run came to its end, "" when it is not known to have."""
    if row is None or row.phase not in _OVER:
        return ""
    why = row.error or row.ended
    if row.crashed and not row.error:
        return f"crashed: {why}"
    return f"{_OVER[row.phase]}: {why}" if why else _OVER[row.phase]


def is_live(fleet: Fleet, one: Agent, now: float) -> bool:
    """Tell whether a handle is live at `now`, by the contract's one rule."""
    return is_live_stamp(one.last_seen, now, fleet.live_secs)


def is_here(fleet: Fleet, one: Agent) -> bool:
    """Tell whether it runs on this box, so that a view of it here clears its `done`."""
    return one.host.lower() == fleet.host.lower()


def is_row_elsewhere(fleet: Fleet, one: Agent) -> bool:
    """Tell whether a handle is of a row that another box runs, which can be asked what it shows."""
    return bool(one.workspace_id) and not is_here(fleet, one)


def clears_elsewhere(fleet: Fleet, handle: str) -> bool:
    """Tell whether the `done` of a handle is for another box to clear."""
    one = fleet.agents.get(handle)
    return one is not None and one.done and not is_here(fleet, one)


def evidence_of(fleet: Fleet, one: Agent) -> Evidence:
    """Return all that is known of a line."""
    row, session = row_of(fleet, one), session_of(fleet, one)
    link = fleet.links.get(one.handle, NO_LINK) if is_here(fleet, one) else NO_LINK
    written, usage = (NOTHING, NO_USAGE) if session is None else (session.report, session.usage)
    report = NOTHING if row is None else row.report
    for asked in requests_of(fleet, one)[:1]:  # it has the words, and a hook that hides the dialog is the only sign
        source = written.source if written.asks else ASKED
        written = Report(BLOCKED, asked.title, source, written.since if written.asks else asked.since, asked.kind)
        hidden = asked.asker or (session and catalog.table_of(session.agent).hook_hides_dialog)
        report = NOTHING if hidden and not report.asks else report
    if row is None:
        return Evidence(one, link, written, NOTHING, NOTHING, "", None, 0.0, False, usage, 0.0, session or NO_SESSION)
    if session and session.unseen and _reports_done(row, session):
        session = session._replace(unseen=False)  # its terminal knows whether it was viewed
    run = (end_of(row), row.running, row.since)
    return Evidence(one, link, written, report, row.screen, *run, True, usage, row.interrupted, session or NO_SESSION)


def _reports_done(row: RowSeen, session: Session) -> bool:
    """Tell whether a row's agent reports finished turns; one with screen hints does so only in newer versions."""
    table = catalog.table_of(session.agent)
    return table.reports_done and (row.report.source == REPORT or not table.screen)


def verdict(fleet: Fleet, one: Agent, now: float) -> Verdict:
    """Return what the evidence of a line comes to, whether its handle is live or not."""
    found = _weighed(fleet, one, now)
    if fleet.mail_of(fleet.operator).questions and one.handle != fleet.operator:
        in_dialog = found.state is State.BLOCKED and found.fact != "question"
        if (asked := questions_of(fleet, one)) and not in_dialog and not end_of(row_of(fleet, one)):
            return Verdict(State.BLOCKED, asked[0].title, MAIL, asked[0].since or None)
    return found


def _weighed(fleet: Fleet, one: Agent, now: float) -> Verdict:
    has_more = one.handle in fleet.links or (fleet.sessions and session_of(fleet, one))
    if not has_more and (not fleet.rows or row_of(fleet, one) is None):
        return _by_entry(one)
    if is_session(one) and (session := session_of(fleet, one)) is not None and session.elsewhere:
        report = session.report
        if not (report.asks or report.state == ERROR) or now - report.since >= UNPROVED_NEED_SECS:
            words = f"last {report.state or 'seen'}, in a container or on another machine"
            return Verdict(State.ELSEWHERE, words, FILE, report.since or None)
    return weigh(evidence_of(fleet, one), now)


@lru_cache(_MOST_ENTRIES)
def _by_entry(one: Agent) -> Verdict:
    """Return what an entry alone comes to, at any moment: each paint asks several times for each of a thousand."""
    return weigh(Evidence(one), 0.0)


def state_of(fleet: Fleet, one: Agent, now: float) -> State:
    """Return the state of an agent at `now`, which its line, the counts and the order go by."""
    return _state(fleet, one, verdict(fleet, one, now), now)


def _state(fleet: Fleet, one: Agent, found: Verdict, now: float) -> State:
    if one.handle == fleet.operator:
        return State.YOU
    if one.malformed:
        return State.SILENT
    remembered = found.source in {REGISTRY, NONE, MAIL} or (found.state is State.ENDED and row_of(fleet, one) is None)
    return State.STALE if remembered and not one.label and not is_live(fleet, one, now) else found.state


def derive(fleet: Fleet, one: Agent, now: float) -> Shown:
    """Return what the line of an agent says at `now`."""
    found = verdict(fleet, one, now)
    state, words = _state(fleet, one, found, now), found.summary
    if state is State.YOU:
        return _your_line(fleet, one)
    if one.malformed:
        return Shown(State.SILENT, State.SILENT.value, "its registry entry is no object", None, doubtful=True)
    if state is State.STALE:
        return _stale(fleet, one, now)
    if state is State.LIMITED:
        others = len(limited_with(fleet, one, now)) if _leads(fleet, one, now) else 0
        words = limit_summary(found.until, words, now) + f", with {others} more" * bool(others)
    if is_doubted(fleet, found, now):
        return Shown(state, "working?", words, found.since, doubtful=True)
    if state is State.DONE and not is_here(fleet, one):
        return Shown(state, state.value, f"{OTHER_BOX} · {words}" if words else OTHER_BOX, found.since, doubtful=True)
    row = row_of(fleet, one)
    if row is not None and state is not State.ENDED and row.phase not in {"starting", "ready"}:
        words = " · ".join(filter(None, (row.phase, row.error, words)))
    dim = state in {State.SILENT, State.ELSEWHERE} or (state is State.ENDED and not (row and row.crashed))
    return Shown(state, state.value, words, found.since, dim)


def is_doubted(fleet: Fleet, found: Verdict, now: float) -> bool:
    """Tell whether `working` may not be so: its source cannot tell, or it is an old word in the registry."""
    old = found.source == REGISTRY and (found.since is None or now - found.since >= fleet.doubt_secs)
    return found.state is State.WORKING and (old or found.unsure)


def has_done(fleet: Fleet, one: Agent, now: float) -> bool:
    """Tell whether a view would clear something: the fact `done`, or an unseen turn of a line that has no facts."""
    return one.done or (one.state is None and verdict(fleet, one, now).state is State.DONE)


def _your_line(fleet: Fleet, one: Agent) -> Shown:
    mail = fleet.mail_of(one.handle)
    if mail.for_person:
        said = f"{mail.for_person} message{'s' if mail.for_person > 1 else ''} for you"
        return Shown(State.YOU, State.YOU.value, said, seconds_of(mail.first))
    return Shown(State.YOU, State.YOU.value, "no new mail", None, doubtful=True)


def _stale(fleet: Fleet, one: Agent, now: float) -> Shown:
    seen = seconds_of(one.last_seen)
    words = [f"last seen {age_text(now - seen)} ago" if seen is not None else "never seen"]
    unread = fleet.mail_of(one.handle).unread
    if unread:
        words.insert(0, f"{unread} unread")
    if one.state is not None and one.state is not State.IDLE:
        words.append(f"was {one.state.value}{': ' + one.summary if one.summary else ''}")
    return Shown(State.STALE, State.STALE.value, " · ".join(words), seen, doubtful=True)


def need(fleet: Fleet, one: Agent, now: float) -> Need | None:
    """Return what makes one agent need the person at `now`, or None; what the person set aside is no need."""
    wanted = need_or_aside(fleet, one, now)
    if wanted and wanted.why is Why.LIMITED and verdict(fleet, one, now).has_reset(now):
        return wanted  # a limit is snoozed until its reset
    return None if wanted is None or is_set_aside(fleet, one) else wanted


def aside_of(fleet: Fleet, one: Agent) -> Aside:
    """Return what setting this agent's need aside now would go by."""
    mail = fleet.mail_of(one.handle)
    found = verdict(fleet, one, float("inf"))  # a mark outlasts the work in the background
    if found.source not in {REGISTRY, NONE} and not found.fact:
        newest = questions_of(fleet, one)[-1].id if found.source == MAIL else ""
        return Aside(found.state.value, newest or f"{found.since}", mail.for_person, mail.first)
    return Aside(one.state.value if one.state else "", one.status_at, mail.for_person, mail.first)


def is_set_aside(fleet: Fleet, one: Agent) -> bool:
    """Tell whether the person set aside what this agent says now; any change of it ends that."""
    return one.handle in fleet.aside and fleet.aside[one.handle] == aside_of(fleet, one)


def need_or_aside(fleet: Fleet, one: Agent, now: float) -> Need | None:
    """Return what makes one agent need the person at `now`, even if they have set it aside."""
    mail = fleet.mail_of(one.handle)
    if one.handle == fleet.operator:
        return Need(one.handle, Why.MAIL, seconds_of(mail.first)) if mail.for_person else None
    found = verdict(fleet, one, now)
    if found.state in {State.BLOCKED, State.ERROR, State.INTERRUPTED} or (
        found.state is State.LIMITED and _leads(fleet, one, now)
    ):
        return Need(one.handle, Why[found.state.name], found.since)
    if found.state is State.ENDED and (row := row_of(fleet, one)) is not None and (row.crashed or row.interrupted):
        return Need(one.handle, Why.CRASHED if row.crashed else Why.INTERRUPTED, found.since)
    if stuck := next((queue for queue in fleet.queues.values() if queue.stuck_line == one.handle), None):
        return Need(one.handle, Why.UNDELIVERED, stuck.prompts[0].queued_at)
    if found.state is State.DONE and has_done(fleet, one, now) and is_here(fleet, one):
        return Need(one.handle, Why.DONE, found.since)
    if mail.unread and not is_live(fleet, one, now):
        return Need(one.handle, Why.DEAF, seconds_of(one.last_seen))
    return None


_last_limited: list[tuple[Fleet, int, dict[Plan, list[tuple[Agent, Verdict]]]]] = []


def limited(fleet: Fleet, now: float) -> Mapping[Plan, list[tuple[Agent, Verdict]]]:
    """Return who is stopped by each plan's limit; the first carries the one need. Each of them asks, so it is kept."""
    for known, second, plans in _last_limited:
        if known is fleet and second == int(now):
            return plans
    plans = {}
    stopped = [(one, found) for one in lines(fleet) if (found := verdict(fleet, one, now)).state is State.LIMITED]
    for one, found in sorted(stopped, key=lambda pair: (pair[1].has_reset(now), pair[1].since or 0.0, pair[0].handle)):
        session, table = session_of(fleet, one), catalog.reporting(evidence_of(fleet, one).report.app)
        unknown = Plan((table or catalog.DEFAULT).key, "", "" if is_here(fleet, one) else one.host or "?")
        if _state(fleet, one, found, now) is State.LIMITED:
            plans.setdefault(Plan(session.agent, session.account) if session else unknown, []).append((one, found))
    _last_limited[:] = [(fleet, int(now), plans)]
    return plans


def limited_here(fleet: Fleet, now: float) -> list[tuple[Agent, Verdict]]:
    """Return those of this box, whatever their plan."""
    return [pair for plan, stopped in limited(fleet, now).items() if not plan.host for pair in stopped]


def interrupted_here(fleet: Fleet, now: float) -> list[tuple[Agent, Verdict]]:
    """Return the agents whose turn was cut off, whether they run again or are still ended."""
    agents = (line_of(fleet, row_key(row.id)) for row in fleet.rows.values() if row.interrupted)
    verdicts = ((one, verdict(fleet, one, now)) for one in agents if one)
    return [(one, found) for one, found in verdicts if found.state in {State.INTERRUPTED, State.ENDED}]


def limited_with(fleet: Fleet, one: Agent, now: float) -> list[Agent]:
    """Return the others that the same limit has stopped."""
    groups = ({other.handle: other for other, _ in stopped} for stopped in limited(fleet, now).values())
    return [other for group in groups if one.handle in group for other in group.values() if other.handle != one.handle]


def _leads(fleet: Fleet, one: Agent, now: float) -> bool:
    return any(stopped[0][0].handle == one.handle for stopped in limited(fleet, now).values())


def needs_you(fleet: Fleet, now: float) -> tuple[Need, ...]:
    """Return everything that needs the person at `now`, the registry lock first, then the oldest first."""
    found = [wanted for one in lines(fleet) if (wanted := need(fleet, one, now))]
    found.sort(key=_oldest_first)
    if fleet.lock.wedged:
        why = Why.UNREADABLE if fleet.lock.phase is LockPhase.UNREADABLE else Why.WEDGED
        found.insert(0, Need("", why, now - fleet.lock.held_s(now)))
    return tuple(found)


def _oldest_first(wanted: Need) -> tuple[float, str]:
    # An age that is not known may be any age, so it is not put behind the known ones.
    return (wanted.since if wanted.since is not None else 0.0, wanted.handle)


def order(fleet: Fleet, now: float) -> tuple[str, ...]:
    """Return the keys of the lines in the nav's order: what needs the person, oldest first, then by state and name."""
    needed = [wanted.handle for wanted in needs_you(fleet, now) if wanted.handle]
    there = set(needed)
    rest = [one for one in lines(fleet) if one.handle not in there]
    rest.sort(key=lambda one: (_RANK[state_of(fleet, one, now)], called(one).lower(), called(one), one.handle))
    return (*needed, *(one.handle for one in rest))


def counts(fleet: Fleet, now: float) -> Counts:
    """Return the numbers of the header at `now`."""
    by_state = dict.fromkeys(State, 0)
    doubted = 0
    for one in lines(fleet):
        found = verdict(fleet, one, now)
        state = _state(fleet, one, found, now)
        by_state[state] += 1
        doubted += state is State.WORKING and is_doubted(fleet, found, now)
    mail = fleet.mail_of(fleet.operator).for_person
    return Counts(len(needs_you(fleet, now)), MappingProxyType(by_state), mail, doubted)
