"""Serializes all agents' status for `--json` output and daemon responses (docs/reference/json.md).

States and reasons for needing the user come from the roster, as they do for the dashboard. Keys are never omitted:
an unknown value is null, and so is a count that failed (never 0).
"""

from typing import Any

from sot_tui.base.clock import format_timestamp
from sot_tui.fleet import explanation, labels, usage
from sot_tui.fleet.checks.current import get_check_to_show
from sot_tui.fleet.checks.wording import check_as_json
from sot_tui.fleet.lifecycle.phases import UNKNOWN_PHASE, TaskStatus
from sot_tui.fleet.lifecycle.status import get_task_status, is_phase_unknown
from sot_tui.fleet.planned.conditions import format_condition
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import (
    AttentionItem,
    collect_attention_items,
    compute_dashboard_header_counts,
    get_reason_agent_needs_user,
    is_snoozed,
    sort_agents,
)
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.status.reviews import review_as_json
from sot_tui.fleet.terminals import get_terminal_program_name
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockState
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.user_marks import UserMarks
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.fleet.values.terminals import RowSnapshot

_VERSION_LIMIT = 1 << 53
"""Larger integers lose precision in many JSON parsers, and are not valid protocol versions."""


def serialize_fleet(fleet: Fleet, now: float, marks: UserMarks | None = None) -> dict[str, Any]:
    """Serialize the whole state of all agents.

    Agents are in list order, with those that need the user first.
    """
    counts = compute_dashboard_header_counts(fleet, now)
    agents = sort_agents(fleet, now)
    version = fleet.registry.version
    # In Python a bool is an int, but `true` is not a version.
    is_valid_version = isinstance(version, int) and not isinstance(version, bool) and abs(version) < _VERSION_LIMIT
    return {
        "home": fleet.home,
        "host": fleet.host,
        "operator": fleet.operator or None,
        "at": format_timestamp(now),
        "protocol_version": version if is_valid_version else None,
        "counts": {
            "needs_you": counts.needs,
            "mail": counts.mail if fleet.get_mail(fleet.operator).count_status is MailCountStatus.COUNTED else None,
            **{state.value: number for state, number in counts.by_state.items()},
            "working?": counts.doubted,
        },
        "needs_you": [serialize_attention_item(need) for need in collect_attention_items(fleet, now)],
        "registry_lock": _serialize_registry_lock(fleet.lock, now),
        "agents": [serialize_agent(fleet, agent, now, marks) for agent in agents if not agent.is_bare_session],
        "planned": [
            _serialize_planned_task(agent.planned_task, now)
            | _serialize_phase(fleet, agent, get_task_status(fleet, agent, now))
            for agent in get_roster(fleet).planned
            if agent.planned_task
        ],
        "sessions": [
            {**serialize_agent(fleet, agent, now, marks), **_serialize_session(agent.session)}
            for agent in agents
            if agent.session and agent.is_bare_session
        ],
    }


def serialize_agent(fleet: Fleet, agent: AgentView, now: float, marks: UserMarks | None = None) -> dict[str, Any]:
    """Serialize one agent. Its address (`handle`) is null if it is not in the agent registry."""
    row = agent.row
    status = build_display_status(fleet, agent, now)
    verdict = agent.status(now)
    session = agent.session
    need = get_reason_agent_needs_user(fleet, agent, now)
    queue = agent.queue
    label = labels.build_agent_label(fleet, agent, marks)
    task = get_task_status(fleet, agent, now)
    recorded_fact = agent.entry.fact if agent.entry.state is verdict.reported else ""
    return {
        "handle": agent.address if agent.is_registered else None,
        "listed_as": label.name,
        "title": label.title or None,
        "agent": label.agent or None,
        "place": label.place or None,
        "host": agent.host or None,
        "here": agent.is_local,
        "state": status.state.value,
        "word": status.word,
        "summary": status.summary,
        "evidence": verdict.source,
        "doubtful": status.doubtful,
        "since": _format_timestamp(status.since),
        "age_s": _age_seconds(status.since, now),
        "needs_you": need.why.name.lower() if need else None,
        "set_aside": is_snoozed(agent),
        "live": agent.is_live(now),
        "last_seen": agent.entry.last_seen or None,
        "done": agent.entry.is_done,
        "fact": verdict.fact or recorded_fact or None,
        "turn_by": agent.entry.turn_started_by or None,
        "mail": _serialize_mail(agent.mail),
        "queue": {"count": len(queue.prompts), "paused": queue.pause_reason or None},
        "waiting_prompts": [
            {"id": prompt.id, "when": format_condition(prompt.when, now)}
            for prompt in queue.prompts
            if prompt.when.kind
        ],
        "row": agent.workspace_id or (row.id if row else None),
        "run": _serialize_terminal_process(row),
        "session": _serialize_session(session, is_resting=agent.is_resting) if session else None,
        "usage": usage.serialize_usage(session.usage, now) if session else None,
        **_serialize_phase(fleet, agent, task),
        "check": check_as_json(get_check_to_show(agent, now), task),
        "review": review_as_json(fleet.reviews.get(agent.work_folder)) if fleet.reviews and agent.is_local else None,
        "limited_until": _format_timestamp(verdict.until or None),
        "repo": agent.repo or None,
        "root": agent.root or None,
        "work_folder": agent.work_folder or None,
        "expertise": list(agent.entry.expertise),
    }


def _serialize_phase(fleet: Fleet, agent: AgentView, task: TaskStatus | None) -> dict[str, Any]:
    if task is None:
        reason = UNKNOWN_PHASE if is_phase_unknown(fleet, agent) else None
        return {"task_id": None, "phase": None, "phase_reason": reason}
    return {"task_id": agent.task_id, "phase": task.phase.value, "phase_reason": task.reason}


def _serialize_planned_task(task: PlannedTask, now: float) -> dict[str, Any]:
    return {
        "listed_as": task.listed_as,
        "task": task.text,
        "agent": task.agent,
        "work_folder": task.folder,
        "summary": task.describe_wait(now),
        "needs_you": "held" if task.held_since else None,
    }


def _serialize_terminal_process(row: RowSnapshot | None) -> dict[str, Any] | None:
    if row is None:
        return None
    return {
        "label": row.label,
        "program": get_terminal_program_name(row),
        "phase": row.phase,
        "ended": row.end_reason or None,
        "error": row.start_error or None,
    }


def _serialize_session(session: Session, *, is_resting: bool = False) -> dict[str, Any]:
    return {
        "agent": session.agent,
        "session_id": session.id,
        "name": session.name or None,
        "cwd": session.folder or None,
        "pid": session.pid or None,
        "terminal": session.terminal or None,
        "tmux_pane": session.pane or None,
        "where": explanation.describe_where_session_runs(session, is_resting=is_resting),
        "activity": session.activity or None,
        "answer": session.answer or None,
        "attach": session.attach or None,
        "transcript": session.transcript or None,
    }


def serialize_attention_item(need: AttentionItem) -> dict[str, Any]:
    agent = need.agent
    session = agent.session if agent else None
    return {
        "kind": need.why.name.lower(),
        "handle": agent.address if agent and agent.is_registered else None,
        "row": agent.workspace_id if agent and agent.workspace_id else None,
        "session_id": session.id if session else None,
        "words": need.why.value,
        "since": _format_timestamp(need.since),
    }


def _serialize_mail(mail: InboxSummary) -> dict[str, Any]:
    is_counted = mail.count_status is MailCountStatus.COUNTED
    problem = None if is_counted else mail.count_status.description
    return {
        "counted": is_counted,
        "unread": mail.unread if is_counted else None,
        "waiting": mail.waiting,
        "oldest": mail.oldest or None,
        "words": mail.error or problem,
    }


def _serialize_registry_lock(lock: RegistryLockState, now: float) -> dict[str, Any]:
    has_age = lock.phase not in {RegistryLockPhase.FREE, RegistryLockPhase.UNKNOWN}
    return {
        "state": lock.phase.description,
        "record": lock.record or None,
        "holder": lock.holder or None,
        "age_s": int(lock.held_seconds(now)) if has_age else None,
        "dead": lock.dead,
        "verdict": lock.verdict or None,
        "recovery": lock.recovery or None,
    }


def _format_timestamp(at: float | None) -> str | None:
    return None if at is None else format_timestamp(at)


def _age_seconds(since: float | None, now: float) -> int | None:
    return None if since is None else max(0, int(now - since))
