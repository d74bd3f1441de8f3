"""Removes the rules with which releases up to 0.8 let Codex run the message commands outside its sandbox."""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.agents import catalog
from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

_FILE = "rules/sot-tui.rules"


def remove_unedited_files(environ: Mapping[str, str]) -> list[str]:
    """Return the files that are left, which the user has written or edited, or which could not be removed."""
    default_environ = {"HOME": paths.home_folder(environ)}
    agents = catalog.WITH_HOOKS.values()
    folders = {agent.config_folder(variables) for agent in agents for variables in (environ, default_environ)}
    files = [f"{folder}/{_FILE}" for folder in sorted(folders)]
    for path in filter(os.path.isfile, files):
        from sot_tui.hooks import skills  # noqa: PLC0415  (every command runs this function)

        with suppress(OSError):
            if not os.path.islink(path) and skills.is_unedited(Disk().read(path)):
                os.unlink(path)
                os.rmdir(os.path.dirname(path))  # fails if the user has rules of their own
    return list(filter(os.path.isfile, files))


def warn_once(environ: Mapping[str, str], files: list[str]) -> str:
    """Return the warning about the files that are left; "" if the user has had it."""
    marker = f"{paths.tui_state_folder(environ)}/warned-of-rules"
    if os.path.exists(marker):
        return ""
    with suppress(OSError):
        paths.make_folder(Disk(), os.path.dirname(marker))
        os.close(os.open(marker, os.O_CREAT, 0o600))
    return (
        f"kept {' and '.join(files)}, which you may have edited. What it allows, Codex runs outside its sandbox "
        "without asking, so `sot-tui send` could pass on any of your files. Agents that you start here do not need it."
    )
