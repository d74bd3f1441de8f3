"""Tells a person at a terminal from an agent or a script, to choose the form of a command's output.

This is no permission check. That is `identity/user_check.py`.
"""

import os

from sot_tui.cli.shared.console import OUT, is_typed_at_terminal
from sot_tui.client import terminal_requests
from sot_tui.identity import user_check


def is_read_by_person() -> bool:
    """An agent may give its commands a terminal too, so its variables count against it."""
    if not (os.isatty(OUT) and is_typed_at_terminal()):
        return False
    variables = {name for name in user_check.AGENT_VARIABLES if os.environ.get(name)}
    is_shell_beside_agent = os.environ.get("SOT_WORKSPACE_ID", "").endswith(terminal_requests.SIDE_SHELL_SUFFIX)
    return not variables or (is_shell_beside_agent and len(variables) == 1)
