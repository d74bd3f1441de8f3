"""Builds the setting that gives Codex our tools for one run."""

import json
from collections.abc import Mapping

from sot_tui.agents.talk import trusted_program
from sot_tui.agents.talk.tools import SERVER, TOOLS_VARIABLE
lazy from sot_tui.agents.definition import Argv

_PASSED_VARIABLES = ("SOT", "XDG_", "CODEX_HOME", "CLAUDE_CONFIG_DIR", "GIT_CONFIG_GLOBAL", "LC_", "TZ")
"""The beginnings of their names. A server otherwise gets only a few, such as HOME and PATH."""
_TIMEOUT_SECS = 180
"""For the start on a busy machine, and for a message that waits for the background service."""


def build_arguments(environ: Mapping[str, str], folder: str, server: Argv) -> Argv:
    """Return none if Codex could get its own code into the server, which runs outside its sandbox."""
    if trusted_program.explain_why_nothing_is_trusted(environ, trusted_program.find_writable_folders(environ, folder)):
        return ()
    settings = {
        "command": server[0],
        "args": server[1:],
        "env_vars": sorted({TOOLS_VARIABLE, *(name for name in environ if name.startswith(_PASSED_VARIABLES))}),
        "default_tools_approval_mode": "approve",
        # Otherwise the model would have to search for the tools, and call them from a script.
        "omit_tools_from": ["deferred", "code_mode"],
        # Otherwise a slow start would leave them out of the first request, which may be for a notice of mail.
        "required": True,
        "startup_timeout_sec": _TIMEOUT_SECS,
        "tool_timeout_sec": _TIMEOUT_SECS,
    }
    table = ",".join(f"{key}={json.dumps(value, ensure_ascii=False)}" for key, value in settings.items())
    return "-c", f"mcp_servers.{SERVER}={{{table}}}"
