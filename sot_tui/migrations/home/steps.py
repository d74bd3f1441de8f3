"""The steps of a home, by number. docs/internals/formats.md lists them, and has the rules for a new one."""

from sot_tui.migrations.home.agent_setup import convert_agent_setup
from sot_tui.migrations.home.past_tasks import set_past_tasks_aside
from sot_tui.migrations.home.prompts import convert_prompts
from sot_tui.migrations.home.remotes import convert_remotes
from sot_tui.migrations.home.tasks import convert_tasks
from sot_tui.migrations.home.terminals import convert_terminals

STEPS = {
    54: convert_tasks,
    55: convert_prompts,
    56: convert_terminals,
    57: convert_remotes,
    58: convert_agent_setup,
    60: set_past_tasks_aside,
}
"""The last number is `FORMAT` in `start.py`."""
