"""Tells from the locale whether the user's terminal can show non-ASCII characters."""

import os

from sot_tui.base import processes


def is_utf8_locale() -> bool:
    """Return whether the locale that this process was started with is UTF-8."""
    variables = dict(os.environ)
    if "LC_CTYPE" in variables:
        # In the C locale Python sets LC_CTYPE to UTF-8 itself, which says nothing about the terminal.
        at_start = processes.read_selected_env_vars(os.getpid(), ["LC_CTYPE"])
        if at_start is not processes.UNKNOWN:
            variables["LC_CTYPE"] = at_start.get("LC_CTYPE", "")
    locale = next((variables[name] for name in ("LC_ALL", "LC_CTYPE", "LANG") if variables.get(name)), "")
    return "utf8" in locale.lower().replace("-", "")
