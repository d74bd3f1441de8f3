"""Reads how an agent's turn ended. No I/O."""

from sot_tui.agents.transcripts.summaries import endings
from sot_tui.comm.report_line import find_report
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.git.checks.results import TurnEnd
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.terminals import RowSnapshot


def read_turn_end(agent: AgentView, earlier: TurnEnd) -> TurnEnd:
    """Return how the agent's last turn ended: its answer, whether that asks something, and any hanging command.

    Return `earlier` if the agent's conversation cannot be read, as after it has exited.
    """
    session = agent.session
    if not session:
        return _read_end_from_screen(agent.row, earlier) if agent.row else earlier
    hanging = (part for part in agent.evidence.best_status_report.parts if part.command and not part.port)
    ending = session.answer_end
    if has_only_read_mail_since(earlier, agent):  # the question may be too far back in the log
        ending = endings.keep_question(earlier.answer_end, ending)
    elif session.is_upkeep_turn:  # as may the headline
        ending = endings.keep_headline(earlier.answer_end, ending)
    return TurnEnd(
        session.turn_started or earlier.began_at,
        ending,
        endings.is_question(ending),
        next((part.summary or "a command" for part in hanging), ""),
        session.answer,
        session.prompted_at,
    )


def _read_end_from_screen(row: RowSnapshot, earlier: TurnEnd) -> TurnEnd:
    if not (row.answer_end or row.was_prompted):
        return earlier
    ending = row.answer_end if row.was_prompted else endings.keep_report(earlier.answer_end, row.answer_end)
    headline = endings.get_headline(ending) or ""
    return earlier.replace(answer_end=ending, has_question=endings.is_question(ending), answer=headline)


def has_only_read_mail_since(end: TurnEnd, agent: AgentView) -> bool:
    """Return whether mail has started an agent's last turn, and no prompt has come since the turn that ended so."""
    session = agent.evidence.session
    prompts = {session.prompted_at, end.prompted_at or end.began_at} - {0.0, None}  # if too far back in the log
    return session.is_mail_turn and len(prompts) <= 1


def get_turn_end(agent: AgentView, now: float) -> TurnEnd:
    """Return how the last turn ended. A check remembers that, also after the agent has exited."""
    check = get_current_check(agent, now)
    return check.turn_end if check else read_turn_end(agent, TurnEnd())


def get_headline(agent: AgentView, now: float) -> str | None:
    return endings.get_headline(get_turn_end(agent, now).answer_end)


def describe_missing_report(agent: AgentView, now: float) -> str | None:
    """Return a sentence, without its full stop, if a planned task has not said how it ended. Only those are told to."""
    ending = get_turn_end(agent, now).answer_end
    if not agent.task or find_report(ending):
        return None
    return "It gave no report, so it may be unfinished" if ending else "Its answer is unknown, so there is no report"
