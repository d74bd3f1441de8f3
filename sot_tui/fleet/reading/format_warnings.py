"""Finds the agents whose log we do not understand, and words the warnings about screens and logs.

It reads logs, and asks a program for its version only if something is wrong.
"""

import os
from collections.abc import Iterable, Mapping

from sot_tui.agents import catalog, custom_agents
from sot_tui.agents.releases import versions
from sot_tui.base.records import Record
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.fleet.values.terminals import FormatWarning
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.agents.transcripts.reading import format_check, logs
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

LOG_DELAY_SECS = 15.0
"""How long after a turn its log may still be missing."""


class TerminalDoubts(Record):
    """What the engine has learnt by following an agent in one of our terminals."""

    screen_problem: str | None = None
    lacks_log: bool = False
    """It has finished its task, and no log of this run was ever found."""


def add_log_warnings(fleet: Fleet, home: CommHome, environ: Mapping[str, str]) -> Fleet:
    """Check the logs for a command. An engine may not have looked yet, or none may run."""
    agents = [agent for agent in get_roster(fleet) if agent.session and agent.id not in fleet.format_warnings]
    if not agents:
        return fleet
    definitions = custom_agents.load_agent_definitions(home.disk, environ).tables
    warnings = collect_warnings(agents, {}, definitions, environ, home.clock.now())
    return fleet.replace(format_warnings={**fleet.format_warnings, **warnings})


def collect_warnings(
    agents: Iterable[AgentView],
    doubts_by_id: Mapping[str, TerminalDoubts],
    definitions: Mapping[str, AgentDefinition],
    environ: Mapping[str, str],
    now: float,
) -> dict[str, FormatWarning]:
    """Return a warning for each agent whose screen or log is not understood, by its id."""
    warnings = {}
    causes_by_kind: dict[str, list[str]] = {}  # finding them searches PATH, and one update can affect every agent
    for agent in agents:
        definition = definitions.get(agent.kind)
        if definition is None:
            continue
        doubts = doubts_by_id.get(agent.id, TerminalDoubts())
        sentences = []
        if doubts.screen_problem:
            sentences.append(f"sot-tui does not understand its screen: {doubts.screen_problem}.")
        has_unknown_log = _has_unknown_log(agent, now)
        if has_unknown_log:
            sentences.append("sot-tui does not understand its log.")
        # A log may also be missing because the user has turned it off, so a tested version gets no warning.
        if doubts.lacks_log and versions.is_untested(definition, environ):
            sentences.append("sot-tui finds no log of its task that it understands.")
        if sentences:
            if agent.kind not in causes_by_kind:
                causes_by_kind[agent.kind] = _name_likely_causes(definition, environ)
            sentences += causes_by_kind[agent.kind]
            warnings[agent.id] = FormatWarning(" ".join(sentences), is_about_log=has_unknown_log)
    return warnings


def _has_unknown_log(agent: AgentView, now: float) -> bool:
    session = agent.session
    if session is None or not session.transcript:
        return False
    return format_check.has_unknown_format(session.agent, session.transcript, is_mid_turn=agent.status(now).is_mid_turn)


def has_unlogged_task(agent: AgentView, now: float) -> bool:
    """Return whether a running agent, whose log we should be able to read, has finished its task without one."""
    row = agent.row
    if row is None or row.phase != "ready" or not logs.has_transcript_reader(agent.kind):
        return False
    # A command such as /model looks like a short turn too, so only a task proves that something was said.
    if not row.task_first_line or row.task_first_line.startswith("/"):
        return False
    turn = get_turn(agent, now)
    if not turn.has_finished or turn.logged_start is not None or agent.evidence.session.elsewhere:
        return False
    return turn.run_started_at == row.run_stamp and now - turn.mark.stamp >= LOG_DELAY_SECS


def _name_likely_causes(definition: AgentDefinition, environ: Mapping[str, str]) -> list[str]:
    causes = []
    if definition.key in versions.TESTED:
        causes.append(versions.compare_with_tested(definition, environ))
    if os.path.lexists(f"{catalog.custom_agents_folder(environ)}/{definition.key}.toml"):
        causes.append(f"Check your {definition.key}.toml.")
    return causes
