"""The agent definition for a terminal that runs a shell or the user's own command, until an agent is started in it."""

from sot_tui.agents.definition import AgentDefinition

TABLE = AgentDefinition(key="none", name="shell")
