"""The agents that ship, and which of them a command line runs."""

from __future__ import annotations

import os

from sot_tui.agents import claude, codex, copilot, gemini, opencode, pi, shell
from sot_tui.agents.table import expanded
from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.agents.table import Table

SHIPPED: dict[str, Table] = {one.TABLE.key: one.TABLE for one in (claude, codex, gemini, copilot, opencode, pi, shell)}

DEFAULT, SHELL = claude.TABLE, shell.TABLE
"""What is meant where no agent is named, and what a row without an agent runs."""

HOOKED = {key: table for key, table in SHIPPED.items() if table.hooks}
"""Those whose hooks we install."""

IN_CONTRACT = (claude.TABLE, codex.TABLE)
"""Those that the protocol knows. They alone count in the mail's walk of a process's ancestors."""

_SHELLS = frozenset({"sh", "ash", "bash", "csh", "dash", "elvish", "fish", "ksh", "mksh", "nu", "pwsh", "tcsh", "zsh"})
INTERPRETERS = _SHELLS | {"bun", "node", "perl", "python", "ruby"}


def table_of(key: str) -> Table:
    """Return what holds for an agent whatever a person's file says: one that does not ship may do what a shell may."""
    return SHIPPED.get(key, SHELL)


def program_in(words: Sequence[str]) -> str:
    """Return the name of what a command line runs: for an interpreter with a script, the script's."""
    name = os.path.basename(words[0]).removeprefix("-") if words else ""
    if name.rstrip("0123456789.") in INTERPRETERS and "-c" not in words[1:2]:
        name = next((os.path.basename(word) for word in words[1:] if not word.startswith("-")), name)
    return name.removesuffix(".exe").removesuffix(".js")


def is_prompt(words: Sequence[str]) -> bool:
    """Tell whether a command line is that of a shell which takes its commands from the person."""
    return program_in(words) in _SHELLS and all(word.startswith("-") for word in words[1:])


def running(program: str, tables: Mapping[str, Table] = SHIPPED) -> Table | None:
    """Return the agent whose program has this name."""
    return next((table for table in tables.values() if program and os.path.basename(table.program) == program), None)


def reporting(app: str) -> Table | None:
    """Return the agent that calls itself so in its reports."""
    return next((table for table in SHIPPED.values() if app and table.app == app), None)


def accounts(table: Table, environ: Mapping[str, str]) -> dict[str, str]:
    """Return the name and folder of each further account of an agent."""
    from sot_tui.comm.names import is_file_safe  # noqa: PLC0415  (a capsule loads this module, and nothing of comm)

    folder = expanded(table.accounts, environ)
    try:
        found = {name: f"{folder}/{name}" for name in sorted(os.listdir(folder))}
    except OSError:
        return {}
    return {
        name: path for name, path in found.items() if is_file_safe(name) and name != "default" and os.path.isdir(path)
    }


def own_folder(environ: Mapping[str, str]) -> str:
    """Return the folder of the agents that the person describes."""
    return f"{paths.config_folder(environ)}/agents"


def is_known(key: str, environ: Mapping[str, str]) -> bool:
    """Tell whether an agent ships or has a file; what the file says is for the engine to read."""
    return key in SHIPPED or ("/" not in key and os.path.lexists(f"{own_folder(environ)}/{key}.toml"))
