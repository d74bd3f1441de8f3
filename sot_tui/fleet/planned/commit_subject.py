"""The subject that a planned task suggests for its commits. No I/O."""

from sot_tui.base.task_text import make_commit_subject
lazy from sot_tui.fleet.agent_view import AgentView


def make_task_subject(agent: AgentView) -> str:
    """Return a subject from a planned task's title or first line, or "" for any other agent."""
    if agent.task is None or agent.row is None:
        return ""
    return make_commit_subject(agent.row.title, agent.row.task_first_line)
