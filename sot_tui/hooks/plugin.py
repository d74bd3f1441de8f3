"""The Claude Code plugin: the module that delivers the user's prompts, and the skills."""

from __future__ import annotations

import json
import os

from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.program import NAME
from sot_tui.hooks import skills

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home

MODULE = "bridge.ts"


def files() -> dict[str, bytes]:
    """Return the plugin's files by their relative paths."""
    manifest = {"name": NAME, "version": "1.0.0", "description": "Connects this session to the sot-tui dashboard"}
    return {
        f"hooks/{MODULE}": skills.source(MODULE),
        **{f"skills/{name}/SKILL.md": skills.text(name) for name in skills.SKILLS},
        "hooks/hooks.json": json.dumps({"modules": [f"./{MODULE}"]}).encode(),
        ".claude-plugin/plugin.json": json.dumps(manifest).encode(),
    }


def write(home: Home, folder: str, contents: Mapping[str, bytes]) -> None:
    """Write the files that differ, each atomically. Raises OSError."""
    for name, data in contents.items():
        path = f"{folder}/{name}"
        if not home.disk.exists(path) or home.disk.read(path) != data:
            paths.make_folder(home.disk, os.path.dirname(path))
            home.disk.replace(f"{path}.{home.procs.pid()}.{home.procs.serial()}.tmp", path, data)
