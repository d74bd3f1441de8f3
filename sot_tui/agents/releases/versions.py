"""The agents' versions: those that sot-tui was tested with, and those that are installed."""

import os
import re
from collections.abc import Mapping
from functools import lru_cache

from sot_tui.agents.installed import find_installed_program
from sot_tui.base import runner
lazy from sot_tui.agents.definition import AgentDefinition

TESTED = {
    "claude": "2.1.361",
    "codex": "0.183.0",
    "gemini": "0.72.0",
    "copilot": "1.0.102",
    "opencode": "2.2.5",
    "pi": "1.12.0",
    "qwen": "0.35.1",
}
"""The versions with which the live tests last passed. Each key is also the name of the agent's program."""

_TIMEOUT_SECS = 30.0


def compare_with_tested(definition: AgentDefinition, environ: Mapping[str, str]) -> str:
    """Return a sentence with the installed and the tested version of an agent in `TESTED`."""
    installed = read_installed_version(definition, environ)
    tested = TESTED[definition.key]
    if installed is None:
        return f"The version of {definition.name} is unknown; the tested one is {tested}."
    if installed == tested:
        return f"{definition.name} {installed} is installed, which is the tested version."
    return f"{definition.name} {installed} is installed; the tested version is {tested}."


def is_untested(definition: AgentDefinition, environ: Mapping[str, str]) -> bool:
    """Return whether the installed version is known, and is not the tested one."""
    return read_installed_version(definition, environ) not in {None, TESTED.get(definition.key)}


def read_installed_version(definition: AgentDefinition, environ: Mapping[str, str]) -> str | None:
    """Run the agent with `--version`. Any other program is not asked, since it might take that for a task."""
    if os.path.basename(definition.program) not in TESTED:
        return None
    program = find_installed_program(definition, environ)
    try:
        # The change time is part of the cache key, so an upgraded program is asked again.
        changed_at = os.stat(program).st_ctime_ns
    except OSError:
        return None
    return _ask_for_version(program, changed_at, tuple(environ.items()))


@lru_cache(maxsize=len(TESTED))
def _ask_for_version(program: str, _changed_at: int, environ: tuple[tuple[str, str], ...]) -> str | None:
    try:
        result = runner.run_program([program, "--version"], _TIMEOUT_SECS, env=dict(environ), cwd="/")
    except OSError:
        return None
    if result.code:  # an error message may name the version of Node.js
        return None
    match = re.search(rb"\d{1,9}\.\d{1,9}\.\d{1,9}", result.stdout + result.stderr)
    return match[0].decode() if match else None
