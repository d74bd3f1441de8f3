"""Builds pushes for agents that need the user in ways that their hooks do not report. No I/O.

The engine sends each such push once. They cover:
- crashes and failed turns;
- dialogs and finished turns of agents whose hooks do not push or cannot reach the notifier;
- finished turns whose push was held back for a background command that never ends.
"""

from collections.abc import Callable, Iterator

from sot_tui.agents import catalog
from sot_tui.agents.report import REPORT, SCREEN, TITLE
from sot_tui.agents.transcripts.summaries import endings
from sot_tui.fleet import labels
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.checks.current import has_ended_with_question, is_pushed_with_check
from sot_tui.fleet.evidence import COMMAND_SECS
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import AttentionItem, AttentionReason
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.status.stopped_agents import find_usage_plan
from sot_tui.fleet.turns.events import list_settled_needs
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values.requests import PROMPT, SERVER
from sot_tui.notify import engine_pushes, event, text
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

DIALOG_DELAY_SECS = 6.0
"""How long a dialog stays open before it is pushed, as in Claude Code. A user at the desk answers sooner."""

MAX_NEED_AGE_SECS = 3600.0
"""A need older than this is not pushed."""


def build_pushes_for_waiting_agents(
    fleet: Fleet,
    host: str,
    now: float,
    hooks_push: Callable[[str], bool],
    *,
    dialogs: bool = True,
    read_marks: Callable[[], UserMarks] = UserMarks,
    started: float = 0.0,
) -> Iterator[engine_pushes.QueuedPush]:
    """Yield a push for each agent that needs the user and whose hooks will not report it.

    Each push has a deduplication key, which stays the same while the agent waits for the same reason. `hooks_push`
    returns whether the hook for an event sends pushes. If `dialogs` is false, dialogs that can be answered from the
    phone are skipped, because they get a push with buttons.

    Dialogs are also skipped for a moment after `started`, the engine's start time. Until their details arrive, the
    engine cannot tell whether they were already pushed before it started.
    """
    for key, agent, need in list_settled_needs(fleet, now):
        if (
            (dialogs or need.why is not AttentionReason.BLOCKED or not _is_answerable_from_phone(agent))
            and (need.why is not AttentionReason.BLOCKED or now - started >= DIALOG_DELAY_SECS)
            and now - (need.since or now) < MAX_NEED_AGE_SECS
            and _should_push_without_hook(fleet, agent, need, now, hooks_push)
        ):
            summary = build_display_status(fleet, agent, now).summary or need.why.value
            heading = text.strip_markdown(labels.build_agent_label(fleet, agent, read_marks()).name_and_title)
            title = f"{text.truncate_end(heading, 64)} · {host}"
            about = engine_pushes.FINISHED if need.why is AttentionReason.DONE else engine_pushes.NEED
            body = text.truncate_end(text.strip_markdown(summary), text.COMPOSED_BYTES)
            yield engine_pushes.QueuedPush(_make_push_dedup_key(key, agent, need, now), about, title, body, now)


def iter_codex_dialog_dedup_keys(fleet: Fleet, now: float) -> Iterator[tuple[str, str, bool]]:
    """Yield (push key, request key, whether a push is due) for each open dialog that Codex's app server reports.

    Both keys are used to avoid pushing a dialog twice. The push key includes the time at which the engine first saw the
    dialog, so it changes when the engine restarts. The request key comes from the request's id, and survives a restart.
    """
    if not fleet.requests:
        return
    for key, agent, need in list_settled_needs(fleet, now):
        if need.why is AttentionReason.BLOCKED:
            for request in agent.requests[:1]:
                if request.channel == SERVER:
                    lasting_key = f"{engine_pushes.NEED}:request:{request.id}"
                    is_due = fleet.is_away or now - request.since >= DIALOG_DELAY_SECS
                    yield _make_push_dedup_key(key, agent, need, now), lasting_key, is_due


def _make_push_dedup_key(agent_key: str, agent: AgentView, need: AttentionItem, now: float) -> str:
    # A screen or title has no timestamp, so its dialog counts as the same need until it is seen to close.
    if need.why is AttentionReason.BLOCKED and agent.status(now).source in {SCREEN, TITLE}:
        return _make_dedup_key_for_open_dialog(agent_key)
    kind = engine_pushes.FINISHED if need.why is AttentionReason.DONE else engine_pushes.NEED
    return _make_dedup_key(kind, agent_key, need.since or 0.0)


def _make_dedup_key(kind: str, agent_key: str, since: float) -> str:
    return f"{kind}:{agent_key}:{since:.3f}"


def group_dedup_keys_by_expired_login(fleet: Fleet, now: float) -> list[list[str]]:
    """Return the push keys of the logged-out agents, by account. Each stands for the login once those before it go."""
    groups: dict[object, list[str]] = {}
    for agent_key in dict.fromkeys((*map(make_terminal_agent_id, fleet.rows), *fleet.sessions)):
        agent = get_roster(fleet).find(agent_key)
        if agent and agent.status(now).is_logged_out:
            key = _make_dedup_key(engine_pushes.NEED, agent_key, agent.status(now).since or 0.0)
            groups.setdefault(find_usage_plan(agent), []).append(key)
    return list(groups.values())


def is_showing_dialog(agent: AgentView) -> bool:
    """Return whether the agent runs in a terminal that sot-tui manages, and is showing a dialog."""
    evidence = agent.evidence
    return (
        evidence.in_row
        and not evidence.ended
        and (evidence.best_status_report.is_blocked or evidence.screen.is_blocked)
    )


def list_sessions_answerable_by_phone(fleet: Fleet) -> list[str]:
    """Return the ids of the agent sessions whose questions could be answered with buttons on the phone."""
    agents = ((session.id, get_roster(fleet).find(key)) for key, session in fleet.sessions.items())
    return [session_id for session_id, agent in agents if agent and _is_answerable_from_phone(agent)]


def list_checked_sessions(fleet: Fleet) -> list[str]:
    """Return the ids of the sessions whose finished turn is pushed with its check, not by the Stop hook."""
    agents = filter(None, map(get_roster(fleet).find, fleet.checks))
    return [agent.session.id for agent in agents if agent.session and is_pushed_with_check(fleet, agent)]


def _is_answerable_from_phone(agent: AgentView) -> bool:
    return bool(agent.requests or agent.async_questions) or is_showing_dialog(agent)


def find_dedup_keys_of_closed_dialogs(fleet: Fleet) -> set[str]:
    """Return the deduplication keys of pushes about agent dialogs that are now known to be closed."""
    # A dialog counts as closed only in a terminal whose state is known. Unknown does not mean closed.
    inspected = (
        row
        for row in fleet.rows.values()
        if row.end_reason or row.screen_report.source or row.foreground_program == "" or row.report.source == REPORT
    )
    return {
        _make_dedup_key_for_open_dialog(make_terminal_agent_id(row.id))
        for row in inspected
        if not (row.screen_report.is_blocked or row.report.is_blocked)
    }


def _make_dedup_key_for_open_dialog(key: str) -> str:
    return f"{engine_pushes.NEED}:{key}:open"


def _is_unchecked_question(agent: AgentView, need: AttentionItem, now: float) -> bool:
    """Return whether a turn has ended with a question that its task's phase will not push, since no check follows."""
    if need.why is AttentionReason.DONE or has_ended_with_question(agent, now):
        return False
    since = need.since or now
    check = agent.check
    # While a stopped agent starts again, its log is not known, but its check still has that turn's question.
    if check and check.turn_end.has_question and (check.turn_ended_at or 0.0) > since - DIALOG_DELAY_SECS:
        return False
    # A planned task's log may have yet to show the question that its hook has recorded.
    return not agent.task or now - since >= DIALOG_DELAY_SECS


def _should_push_without_hook(
    fleet: Fleet, agent: AgentView, need: AttentionItem, now: float, hooks_push: Callable[[str], bool]
) -> bool:
    """Return whether the engine must push this need, because no hook of the agent will.

    Hooks can report only finished turns and dialogs, so those are pushed unless a working hook covers them. Failures
    have no hook, and are always the engine's to push.
    """
    evidence = agent.evidence
    row = agent.row
    since = need.since or now
    session = evidence.session
    is_old_enough = now - since >= DIALOG_DELAY_SECS
    definition = catalog.find_agent_by_app_name(evidence.report.app)
    if definition is None:
        row_agent = row.agent if row else ""
        definition = catalog.get_agent_definition(session.agent or row_agent)
    # An agent with no local session file and no hook report runs in a container without our hooks.
    has_local_session = bool(session.id) and not session.elsewhere
    has_hooks = bool(definition.push_hooks) and (has_local_session or agent.entry.state is not None)
    if session.row and agent.is_bare_session:
        return False  # its row is not listed yet, or belongs to another engine
    status = agent.status(now)
    if need.why is AttentionReason.BLOCKED and status.source == PROMPT:
        return is_old_enough  # no hook runs for such a question
    ends_turn = need.why is AttentionReason.DONE or status.fact == "question"
    if ends_turn and is_pushed_with_check(fleet, agent):
        return _is_unchecked_question(agent, need, now)
    has_reported_question = status.is_from_answer or endings.is_reported_question(session.report_line)
    asks_in_report = need.why is AttentionReason.BLOCKED and ends_turn and has_reported_question
    if need.why is AttentionReason.DONE or asks_in_report:
        # The Stop hook held its push back for background work, so no hook will report this turn.
        if any(since - part.since < COMMAND_SECS for part in evidence.best_status_report.parts):
            return True
        is_agent = bool(session.id or evidence.report.app) and definition.key != event.PI  # Pi's extension may push
        return is_agent and is_old_enough and not (has_hooks and hooks_push("Stop"))
    if need.why is AttentionReason.BLOCKED and (evidence.best_status_report.is_blocked or evidence.screen.is_blocked):
        # These dialogs appear before the agent has loaded its hooks.
        is_before_hooks = evidence.screen.kind in {"trust", "api-key", "login"}
        return is_old_enough and (is_before_hooks or not (has_hooks and hooks_push("Notification")))
    if need.why is AttentionReason.ERROR and status.is_temporary_stop:
        return is_old_enough  # a retry may be about to be queued
    is_held = row is not None and row.is_held
    return is_held or need.why in {
        AttentionReason.ERROR,
        AttentionReason.CRASHED,
        AttentionReason.INTERRUPTED,
        AttentionReason.UNDELIVERED,
        AttentionReason.UNTOLD,
        AttentionReason.STALLED,
        AttentionReason.FEEDBACK,
    }
