"""The fleet as JSON names its parts (docs/json.md): what `--json` prints, and what a daemon answers.

State, need and reasons are `fleet.state`'s, which the nav asks too; nothing is decided here. A key is never left out:
what is not known is null, and a number that could not be counted is null as well, never 0.
"""

from __future__ import annotations

from sot_tui.base.clock import stamp
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import explanation, labels, prompts, state as rules, usage
from sot_tui.fleet.values import LockPhase, MailCount

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.agents.sessions.session import Session
    from sot_tui.fleet.own_marks import Marks
    from sot_tui.fleet.state import Need
    from sot_tui.fleet.values import Agent, Fleet, LockState, Mail, RowSeen

_VERSION_LIMIT = 1 << 53
"""What is above it, no reader of JSON need hold exactly; no protocol has such a version."""


def fleet_object(fleet: Fleet, now: float, marks: Marks | None = None) -> dict[str, Any]:
    """Return a fleet as JSON has it: who needs the person first, every line in the nav's order."""
    counted = rules.counts(fleet, now)
    lines = [one for key in rules.order(fleet, now) if (one := rules.line_of(fleet, key))]
    version = fleet.registry.version
    known = isinstance(version, int) and not isinstance(version, bool) and abs(version) < _VERSION_LIMIT
    return {
        "home": fleet.home,
        "host": fleet.host,
        "operator": fleet.operator or None,
        "at": stamp(now),
        "protocol_version": version if known else None,
        "counts": {
            "needs_you": counted.needs,
            "mail": counted.mail if fleet.mail_of(fleet.operator).trust is MailCount.COUNTED else None,
            **{state.value: number for state, number in counted.by_state.items()},
            "working?": counted.doubted,
        },
        "needs_you": [need_object(fleet, wanted) for wanted in rules.needs_you(fleet, now)],
        "registry_lock": _lock_object(fleet.lock, now),
        "agents": [agent_object(fleet, one, now, marks) for one in lines if not rules.is_session(one)],
        "sessions": [
            {**agent_object(fleet, one, now, marks), **_session_object(fleet.sessions[one.handle])}
            for one in lines
            if rules.is_session(one)
        ],
    }


def agent_object(fleet: Fleet, one: Agent, now: float, marks: Marks | None = None) -> dict[str, Any]:
    """Return one line of the nav as JSON has it; a row without an entry has no handle."""
    row = rules.row_of(fleet, one)
    shown, found, session = rules.derive(fleet, one, now), rules.verdict(fleet, one, now), rules.session_of(fleet, one)
    wanted, queue = rules.need(fleet, one, now), prompts.queue_of(fleet, one)
    label = labels.label_of(fleet, one, marks)
    return {
        "handle": None if one.label else one.handle,
        "listed_as": label.name,
        "title": label.title or None,
        "agent": label.agent or None,
        "place": label.place or None,
        "host": one.host or None,
        "here": rules.is_here(fleet, one),
        "state": shown.state.value,
        "word": shown.word,
        "summary": shown.summary,
        "evidence": found.source,
        "doubtful": shown.doubtful,
        "since": _moment(shown.since),
        "age_s": _age(shown.since, now),
        "needs_you": wanted.why.name.lower() if wanted else None,
        "set_aside": rules.is_set_aside(fleet, one),
        "live": rules.is_live(fleet, one, now),
        "last_seen": one.last_seen or None,
        "done": one.done,
        "fact": found.fact or (one.fact if one.state is found.state else "") or None,
        "turn_by": one.by or None,
        "mail": _mail_object(fleet.mail_of(one.handle)),
        "queue": {"count": len(queue.prompts), "paused": queue.paused or None},
        "row": one.workspace_id or (row.id if row else None),
        "run": _run_object(row),
        "session": session and _session_object(session),
        "usage": session and usage.as_object(session.usage, now),
        "limited_until": _moment(found.until or None),
        "repo": one.repo or None,
        "root": one.root or None,
        "expertise": list(one.expertise),
    }


def _run_object(row: RowSeen | None) -> dict[str, Any] | None:
    if row is None:
        return None
    return {
        "label": row.label,
        "program": rules.program_of(row),
        "phase": row.phase,
        "ended": row.ended or None,
        "error": row.error or None,
    }


def _session_object(session: Session) -> dict[str, Any]:
    return {
        "agent": session.agent,
        "session_id": session.id,
        "name": session.name or None,
        "cwd": session.folder or None,
        "pid": session.pid or None,
        "terminal": session.terminal or None,
        "tmux_pane": session.pane or None,
        "where": explanation.where(session),
        "activity": session.activity or None,
        "answer": session.answer or None,
        "attach": session.attach or None,
        "transcript": session.transcript or None,
    }


def need_object(fleet: Fleet, wanted: Need) -> dict[str, Any]:
    """Return one thing that needs the person as JSON has it."""
    one = rules.line_of(fleet, wanted.handle)
    session = one and rules.session_of(fleet, one)
    return {
        "kind": wanted.why.name.lower(),
        "handle": one.handle if one and not one.label else None,
        "row": (one and one.workspace_id) or None,
        "session_id": session.id if session else None,
        "words": wanted.why.value,
        "since": _moment(wanted.since),
    }


def _mail_object(mail: Mail) -> dict[str, Any]:
    return {
        "counted": mail.trust is MailCount.COUNTED,
        "unread": mail.unread if mail.trust is MailCount.COUNTED else None,
        "waiting": mail.waiting,
        "oldest": mail.oldest or None,
        "words": mail.words or (None if mail.trust is MailCount.COUNTED else mail.trust.value),
    }


def _lock_object(lock: LockState, now: float) -> dict[str, Any]:
    held = lock.phase is not LockPhase.FREE
    return {
        "state": lock.phase.value,
        "record": lock.record or None,
        "holder": lock.holder or None,
        "age_s": int(lock.held_s(now)) if held else None,
        "dead": lock.dead,
        "verdict": lock.verdict or None,
        "recovery": lock.recovery or None,
    }


def _moment(at: float | None) -> str | None:
    return None if at is None else stamp(at)


def _age(since: float | None, now: float) -> int | None:
    return None if since is None else max(0, int(now - since))
