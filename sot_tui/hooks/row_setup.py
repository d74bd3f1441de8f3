"""Gives an agent that is started here its hooks, skills and plugin, without touching the user's settings.

In all three functions `environ` is the agent's environment. `table.start` should include the user's extra arguments,
because some of them (`--settings`) change what we may pass.
"""

from __future__ import annotations

import json

from sot_tui.agents.sessions.claude_files import usage_folder
from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.hooks import hook_entries, plugin, settings, status_line

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.table import Table
    from sot_tui.comm.home import Home


def arguments(home: Home, table: Table, environ: Mapping[str, str], folder: str, session: str = "") -> tuple[str, ...]:
    """Return the options for an agent that starts in `folder`. It only reads.

    This replaces the call of `status_line.arguments`: Claude Code takes one `--settings`, which carries both.
    `session` is the conversation's id, if known.
    """
    if table.prompts_by != "plugin":
        return ()
    words = ("--plugin-dir", _plugin_folder(environ))
    if any(word.startswith("--settings") for word in table.start):
        return words
    line = status_line.arguments(home, table, environ, folder, session)
    given = hook_entries.installed(json.loads(line[1]) if line else {}, table.key, settings.program(environ))
    return (*words, "--settings", json.dumps(given))


def variables(home: Home, table: Table, environ: Mapping[str, str]) -> dict[str, str]:  # noqa: ARG001
    """Return the variables to add to the agent's environment. It only reads."""
    return {}


def prepare(home: Home, table: Table, environ: Mapping[str, str]) -> None:
    """Write the files that `arguments` and `variables` name, under the state root. Raises OSError."""
    if table.prompts_by == "plugin":
        plugin.write(home, _plugin_folder(environ), plugin.files())
        paths.make_folder(home.disk, usage_folder(environ))


def _plugin_folder(environ: Mapping[str, str]) -> str:
    return f"{paths.own_state(environ)}/agent-setup/sot-tui"
