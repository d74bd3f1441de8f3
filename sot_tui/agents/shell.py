"""A shell, or a command of the person's: no agent, until one is started in it."""

from sot_tui.agents.table import Table

TABLE = Table(key="none", name="shell")
