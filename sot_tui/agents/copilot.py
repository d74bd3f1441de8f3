"""GitHub Copilot CLI: it logs the events of each session, and sends its progress to the terminals that it knows."""

from sot_tui.agents.table import Table

TABLE = Table(
    key="copilot",
    name="Copilot CLI",
    program="copilot",
    new=("--session-id", "{id}"),
    resume=("--resume={id}",),
    folder="~/.copilot",
    folder_variable="COPILOT_HOME",
    conversation="session-state/{id}/events.jsonl",
    progress=(("working", "[13]"), ("idle", "0")),
    headings=(("trust", r"\AConfirm folder trust"),),
    package="@github/copilot",
    session_variable="COPILOT_AGENT_SESSION_ID",
    joins_as="copilot",
)
