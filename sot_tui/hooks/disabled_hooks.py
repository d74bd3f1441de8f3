"""The settings that keep an agent from running hooks that are installed, and what to do about each.

They can be the person's, the current project's or an administrator's; an agent's table lists them. None is ever
changed here. A file that cannot be read is the agent's to complain about.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base import config, typed_values
from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.program import shell_word
from sot_tui.hooks import settings

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.table import Table
    from sot_tui.comm.home import Home

_VARIABLE = "SOT_COMM_HOOKS"


class Off(NamedTuple):
    """One reason why hooks do not run, and the next step."""

    why: str
    step: str


def off(home: Home, environ: Mapping[str, str], table: Table) -> list[Off]:
    """Return everything that switches an agent's hooks off for a session started here."""
    from glob import glob  # noqa: PLC0415  (only a check needs it)

    own = [f"{table.folder_in(environ)}/{name}" for name in table.settings]
    own += [f"{folder}/{name}" for folder in _project_folders() for name in table.project_settings]
    managed = [path for pattern in table.managed_settings for path in sorted(glob(pattern))]
    found = [
        Off(f"{key} in {path} switches hooks off", f"{who}remove {key} from {shell_word(path)}")
        for paths, more, who in ((own, (), ""), (managed, table.managed_hooks_off, "ask your administrator to "))
        for path in dict.fromkeys(paths)
        for key in _set_in(home, path, (*table.hooks_off, *more))
    ]
    if typed_values.truth(environ.get(_VARIABLE, "")) is False:
        found.append(Off(f"{_VARIABLE}=off switches hooks off", f"unset {_VARIABLE}"))
    return found


def _project_folders() -> list[str]:
    """Return the working folder and the root of its repository."""
    try:
        here = os.getcwd()
    except OSError:
        return []
    return [here, settings.project_root(here)]


def _set_in(home: Home, path: str, switches: tuple[tuple[str, object], ...]) -> list[str]:
    """Return the dotted keys that a file sets to their given value."""
    said: object = None
    with suppress(SotError):
        said = config.read_toml(path, home.disk)[0] if path.endswith(".toml") else settings.in_effect(home, path)
    return [key for key, value in switches if _value_at(said, key) == value]


def _value_at(said: object, key: str) -> object:
    for part in key.split("."):
        said = said.get(part) if isinstance(said, dict) else None
    return said
