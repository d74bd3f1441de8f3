"""Pure functions that build the text shown for an agent in the list and in the pane beside it.

The wording is for the dashboard only: CLI commands and `--json` keep the protocol's terms. An agent's own text is shown
unchanged.
"""

import re

from textual.content import Content

from sot_tui.agents.sessions.session import RESTART, SET_UP
from sot_tui.base.clock import format_age
from sot_tui.base.plurals import pluralize
from sot_tui.comm.home import PROTOCOL_VERSION
from sot_tui.fleet import explanation
from sot_tui.fleet.evidence import REGISTRY
from sot_tui.fleet.from_registry import MISSING_REGISTRY_ADVICE, REGISTRY_UNREADABLE, UNREADABLE_REGISTRY_ADVICE
from sot_tui.fleet.labels import build_agent_label_from_unique_name
from sot_tui.fleet.overview import AgentListEntry, quote_title
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import AttentionReason, is_snoozed
from sot_tui.fleet.status.display import build_display_status, describe_pull_request_updates
from sot_tui.fleet.status.signs import choose_sign, name_state
from sot_tui.fleet.status.stopped_agents import list_local_interrupted_agents
from sot_tui.fleet.terminals import ACTIVE_PHASES, ENDED_BY_USER, HELD_ADVICE
from sot_tui.fleet.values.registry import RegistryReadStatus
from sot_tui.fleet.values.requests import NON_BLOCKING
from sot_tui.fleet.values.states import State
from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.answers.edits import shorten_summary
from sot_tui.screens.planned.wording import format_planned_task
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.fleet.values.terminals import RowSnapshot

_LINES = Content("\n")
_DASHBOARD_SUMMARY_STATES = frozenset({State.SILENT, State.YOU, State.ELSEWHERE, State.LIMITED})
"""States whose summary is written by the dashboard, never by the agent."""
_CODE = re.compile(r"exited with (\d+)|(signal \d+)")
"""How a process ended, such as `exited with 1` or `signal 9`."""


def format_no_filter_matches_text() -> Content:
    """Return the text shown when the filter hides every agent."""
    return show.fill_markup_template(
        "[b]Nothing matches the filter.[/]\n\n"
        "Try any text, is:needs, state:idle, host:name or !word to exclude. Press $key to show all.",
        key=key_label_for("back"),
    )


def get_state_symbol_and_colour(line: AgentListEntry) -> tuple[str, str]:
    """Return the symbol for an agent's state in the list, and its colour's name. Snoozed agents have no colour."""
    state = choose_sign(line).state
    # A state that would attract attention keeps its symbol but loses its colour if the agent does not need the user.
    calm = line.why is None and state in {State.BLOCKED, State.ERROR, State.INTERRUPTED, State.DONE}
    return show.STATE_SYMBOLS[state], show.STATE_STYLES[State.IDLE if calm else state]


def describe_how_agent_exited(row: RowSnapshot) -> str:
    """Return a short description of how an agent's process ended, such as "Crashed (exit 1)"."""
    if row.is_held:
        return _capitalize_first(row.start_error)
    if row.start_error:
        return f"Could not run: {row.start_error}"
    if ENDED_BY_USER in row.end_reason:
        return "Ended by you"
    match = _CODE.search(row.end_reason)
    code = ""
    if match and match[1] != "0":
        code = f" ({match[2]})" if match[2] else f" (exit {match[1]})"
    if row.has_crashed:
        return f"Crashed{code}"
    return f"Ended{code}" if row.end_reason else "Not running"


def was_agent_turn_interrupted(fleet: Fleet, line: AgentListEntry, now: float) -> bool:
    """Return whether an agent's last turn was interrupted. The agent may have been restarted since."""
    return any(agent.id == line.agent.id for agent in list_local_interrupted_agents(fleet, now))


def _capitalize_first(text: str) -> str:
    return text[:1].upper() + text[1:]


def _name_predecessor_by_title(fleet: Fleet, task: PlannedTask) -> PlannedTask:
    """Return a copy of a planned task that names the task it waits for by its title, as the list does."""
    title = quote_task_in_folder(fleet, task.when.folder) if task.when.name else ""
    if not title:
        return task
    return task.replace(note=task.note.replace(task.when.name, title), when=task.when.replace(name=title))


def quote_task_in_folder(fleet: Fleet, folder: str) -> str:
    """Return the quoted title of the task that works in a folder, or "" if it has none."""
    agents = (
        view
        for view in get_roster(fleet).listed
        if folder == (view.planned_task.folder if view.planned_task else view.work_folder)
    )
    titles = (build_agent_label_from_unique_name(agent, "", "").title for agent in agents)
    return next(map(quote_title, filter(None, titles)), "")


def format_agent_summary(fleet: Fleet, line: AgentListEntry, now: float, *, answered: bool = False) -> str:
    """Return the summary shown after an agent's name in the list."""
    row = line.agent.row
    text = describe_how_agent_exited(row) if row and row.is_held else _describe_activity(fleet, line, now)
    text = text or name_state(line)
    if is_snoozed(line.agent) and not line.why:
        return f"Snoozed · {text}"
    return f"Answered · {text}" if answered else text


def _describe_shell(line: AgentListEntry) -> str:
    row = line.agent.row
    if row is None or row.phase not in ACTIVE_PHASES:
        return ""
    command = row.shell_command or row.foreground_program
    if not command:
        return ""
    if not row.foreground_program:  # the job may also be suspended
        return "In the background" if line.command_as_title else f"In the background: {command}"
    return "Running" if line.command_as_title else f"Running {command}"


def _describe_ended_terminal(row: RowSnapshot | None) -> str:
    if row is None:
        return ""
    text = describe_how_agent_exited(row)
    if row.interrupted_at:
        return f"{text} in the middle of a turn" if row.has_crashed else "Interrupted, and not running"
    return text


def _describe_activity(fleet: Fleet, line: AgentListEntry, now: float) -> str:
    """Return what an agent does or waits for, or "" if the name of its state says it all."""
    agent = line.agent
    state = line.state
    derived = build_display_status(fleet, agent, now)
    text = (
        _name_predecessor_by_title(fleet, agent.planned_task).describe_wait(now)
        if agent.planned_task
        else derived.summary
    )
    text = shorten_summary(text, agent.work_folder)
    may_show_news = line.why in {None, AttentionReason.FEEDBACK, AttentionReason.DONE}
    news = describe_pull_request_updates(agent, state) if may_show_news else ""
    # The first branch that applies decides. If none does, the text is the summary of the agent's status.
    if line.why is AttentionReason.UNDELIVERED or (state is State.ERROR and agent.queue.continuation):
        text = "A prompt was not delivered" if state is State.ENDED else _capitalize_first(text)
    elif line.why in {AttentionReason.UNTOLD, AttentionReason.PROPOSAL}:
        text = _capitalize_first(text)
    elif news:
        # A pull request's news replaces the summary only if it is why the user is needed, or the agent has ended.
        text = news if line.why is AttentionReason.FEEDBACK or state is State.ENDED else text
    elif state is State.INTERRUPTED or (state is State.ENDED and agent.evidence.stop_reason):
        text = _capitalize_first(agent.evidence.stop_reason) or "Interrupted in the middle of a turn"
    elif state is State.ENDED:
        text = _describe_ended_terminal(agent.row)
    elif state is State.SHELL:
        text = _describe_shell(line)
    elif state is State.STALE:
        unread = agent.mail.unread
        text = f"Offline, {pluralize(unread, 'unread message')}" if unread else ""
    elif state is State.DONE:
        text = agent.status(now).summary
    elif state in _DASHBOARD_SUMMARY_STATES:
        text = "No new messages" if agent.is_user and not agent.mail.unseen_count else _capitalize_first(text)
    elif state is State.WAITING and text.startswith("for "):
        text = f"Waiting {text}"
    elif state is State.WORKING and derived.doubtful:
        text = f"Working? {text}".strip()
    return text


def format_agent_state_and_summary(fleet: Fleet, line: AgentListEntry, now: float, *, short: bool = False) -> str:
    """Return an agent's state and summary as one line. `short` leaves out the details."""
    state_name = name_state(line)
    text = format_agent_summary(fleet, line, now)
    if text.startswith(state_name) or line.state in _DASHBOARD_SUMMARY_STATES | {State.ENDED}:
        return text.partition(": ")[0] if short else text
    return state_name if short else f"{state_name}: {text}"


def describe_where_agent_runs(line: AgentListEntry) -> str:
    """Return a message on where an agent runs, for one that has no terminal in this dashboard."""
    if not line.agent.is_local:
        return f"{line.caption} runs on {line.agent.host or 'another machine'}"
    session = line.agent.session
    text = f"{line.caption} was started outside this dashboard"
    return f"{text}: {explanation.describe_where_session_runs(session)}" if session else text


def explain_how_to_answer_question(line: AgentListEntry, now: float) -> str:
    """Return instructions for answering a question that the number keys cannot answer."""
    # A question that the agent has declared in its status is not a dialog, so a written reply answers it.
    if line.agent.status(now).fact == "question":
        return f"Press {key_label_for('reply')} to write your answer"
    if line.agent.status(now).source in NON_BLOCKING:
        return "Answer it in the list"
    if line.agent.row:
        return f"Press {key_label_for('open')} to answer in its terminal"
    session = line.agent.session
    if session and session.missing_step in {SET_UP, RESTART}:
        advice = (
            f"To answer here next time, press {key_label_for('set_up_terminals')}"
            if session.missing_step == SET_UP
            else "If you cannot answer its next question here either, restart it"
        )
        place = f" ({session.attach or session.place})" if session.attach or session.place else ""
        return f"Answer in its own terminal{place}. {advice}"
    return f"Answer in its own terminal. {describe_where_agent_runs(line)}"


def explain_how_to_end_external_agent(line: AgentListEntry) -> str:
    """Return instructions for ending an agent that this dashboard did not start."""
    return f"End it in its own terminal. {describe_where_agent_runs(line)}"


def format_note_below_terminal(fleet: Fleet, line: AgentListEntry, now: float) -> Content:
    """Return the note below an agent's terminal, or empty content if there is nothing to say.

    The note shows a question that is not visible in the terminal, a usage limit, a failure, or how the agent ended.
    """
    verdict = line.agent.status(now)
    if line.why is AttentionReason.PROPOSAL:
        note = f"It proposes a list of tasks. In the list, {key_label_for('open')} shows the plan"
        return show.make_sanitized_content(note, "$state-blocked")
    if line.state is State.BLOCKED and (verdict.fact or verdict.source == REGISTRY):
        return _LINES.join(
            [
                show.make_sanitized_content(verdict.summary, "$state-blocked"),
                show.make_sanitized_content(explain_how_to_answer_question(line, now), "$second"),
            ]
        )
    if line.state is State.LIMITED:
        advice = (
            f"{key_label_for('continue_agents')} continues it at the reset"
            if now < verdict.until
            else f"Press {key_label_for('continue_agents')} to continue all"
        )
        if line.agent.queue.continuation:
            advice = f"To cancel, remove its prompt with {key_label_for('queue')}"
        summary = show.make_sanitized_content(format_agent_summary(fleet, line, now))
        if not fleet.is_host:
            return summary
        return summary + show.make_sanitized_content(f" · {advice}", "$second")
    if line.state not in {State.ENDED, State.ERROR, State.INTERRUPTED}:
        return Content("")
    ago = f", {format_age(now - verdict.since)} ago" if verdict.since else ""
    keys = _list_keys_for_stopped_agent(fleet, line, now)
    style = "$error" if line.why else ""
    summary = show.make_sanitized_content(format_agent_state_and_summary(fleet, line, now) + ago, style)
    return summary + show.make_sanitized_content("".join(f" · {key}" for key in keys), "$second")


def _list_keys_for_stopped_agent(fleet: Fleet, line: AgentListEntry, now: float) -> list[str]:
    """Return what the user can do about it. A read-only dashboard would refuse all of that."""
    if not fleet.is_host:
        return []
    keys = []
    if was_agent_turn_interrupted(fleet, line, now):
        keys.append(f"{key_label_for('continue_agents')} continues it")
    if line.agent.status(now).is_logged_out:
        keys.append(f"log in again, then {key_label_for('continue_agents')} continues all")
    if line.state is State.ENDED and line.agent.row:
        keys += [f"{key_label_for('run_again')} runs it again", f"{key_label_for('end')} removes it"]
    if line.why:
        keys.append(f"{key_label_for('snooze')} snoozes it")
    return keys


def format_text_for_unavailable_terminal(fleet: Fleet, line: AgentListEntry, now: float, reason: str) -> Content:
    """Return the text shown instead of an agent's terminal. `reason` explains why it is unavailable."""
    if line.agent.planned_task:
        return format_planned_task(_name_predecessor_by_title(fleet, line.agent.planned_task), now)
    if line.state is State.YOU:
        advice = f"Press {key_label_for('open')} to open your messages"
    elif line.state is State.STALE:
        advice = _capitalize_first(build_display_status(fleet, line.agent, now).summary)
        if fleet.is_host:
            advice += f". Press {key_label_for('end')} to remove it"
    elif line.agent.row and line.agent.row.is_held:
        advice = (
            "It was not started again, because its variables could not be restored: sot-tui stores no secrets. "
            f"To go on, {HELD_ADVICE}, and press {key_label_for('run_again')}"
        )
    elif fleet.is_host and was_agent_turn_interrupted(fleet, line, now):
        advice = f"Press {key_label_for('continue_agents')} to continue it"
    elif line.agent.row:
        advice = f"No terminal to show: {reason}" if reason else ""
    elif line.state is State.BLOCKED:
        advice = explain_how_to_answer_question(line, now)
    else:
        advice = describe_where_agent_runs(line)
        if line.agent.has_remote_terminal:
            advice += f". Press {key_label_for('open')} to see its screen"
    headline = show.make_sanitized_content(
        format_agent_summary(fleet, line, now), "$state-blocked" if line.why is AttentionReason.BLOCKED else ""
    )
    return _LINES.join([headline, show.make_sanitized_content(advice, "$second"), Content("")])


def format_last_known_agent_state(fleet: Fleet, line: AgentListEntry, now: float, outage: str) -> Content:
    """Return the text shown instead of the terminal of an agent whose machine cannot be reached."""
    return _LINES.join(
        [
            show.make_sanitized_content(outage, "b $error"),
            show.make_sanitized_content(f"Last known: {format_agent_state_and_summary(fleet, line, now)}", "$second"),
            show.make_sanitized_content("It reconnects by itself. Until then this agent takes no input", "$second"),
        ]
    )


def format_read_only_or_away_banner(fleet: Fleet) -> Content:
    """Return the banner that says why this window is read-only, or that the user is away."""
    if not fleet.is_host:
        return show.make_sanitized_content(fleet.read_only_reason)
    return (
        show.fill_markup_template("You are [b]away[/]. Press [b]$key[/] when you are back", key=key_label_for("away"))
        if fleet.is_away
        else Content("")
    )


def format_registry_problem_banner(fleet: Fleet, now: float) -> Content:
    """Return the banner that describes a registry problem and how to fix it. Empty if there is none."""
    registry = fleet.registry
    if registry.status is not RegistryReadStatus.UNREADABLE:
        if registry.version is None or registry.version == PROTOCOL_VERSION:
            return Content("")
        return show.make_sanitized_content(
            f"The address book uses protocol version {registry.version}, this dashboard {PROTOCOL_VERSION}. "
            "Update the older one before you trust the list"
        )
    if registry.no_home:
        step = "run sot-tui join in a project to create it"
    elif registry.missing:
        step = MISSING_REGISTRY_ADVICE
    else:
        step = UNREADABLE_REGISTRY_ADVICE.format(path=f"{fleet.home}/registry.json")
    age = f"The list below is {format_age(now - registry.read_at)} old" if registry.read_at else ""
    cause_and_step = " — ".join(filter(None, (registry.error, step)))
    return _LINES.join(show.make_sanitized_content(text) for text in (REGISTRY_UNREADABLE, cause_and_step, age) if text)
