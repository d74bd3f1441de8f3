"""The status line by which Claude Code passes its figures on, with the person's own behind it (decision 0053).

It runs several times a second, so it is a few lines of sh. It needs no file of ours, and the person's command is
its last word: their line outlives this program, and an uninstall finds it there.
"""

from __future__ import annotations

import json
import os
import shlex
from contextlib import suppress

from sot_tui.agents.sessions.claude_files import usage_folder
from sot_tui.base.errors import Refused, SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.hooks import settings

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.agents.table import Table
    from sot_tui.comm.home import Home

KEY = "statusLine"

_MARK = "{ : sot-tui usage; umask 077; "
# The file is overwritten in place: a rename needs a process, and ext4 flushes a file that was truncated.
_KEEP = (
    'j=; while IFS= read -r l; do j="$j$l\n"; done; j=$j$l; '
    r"""s=${j#*\"session_id\"*\"}; s=${s%%\"*}; case $s in ''|*[!0-9A-Za-z_-]*) ;; """
    '*) printf %s "$j" 2>/dev/null 1<>FOLDER/"$s";; esac; '
)
# Where the id is known and nobody else needs the input, cat is quicker than `read`, which takes a byte at a time.
_QUICKLY = (
    "s=${CLAUDE_CODE_SESSION_ID:-%s}; case $s in ''|*[!0-9A-Za-z_-]*) ;; "
    '*) test -w FOLDER && test -x /bin/cat && LC_ALL=C exec /bin/cat 1<>FOLDER/"$s";; esac; '
)
_ALONE, _THEN = ":; }", 'printf %s "$j" 2>/dev/null; } | /bin/sh -c '


def is_installed(said: Mapping[str, Any]) -> bool:
    """Tell whether the status line of these settings is ours."""
    return isinstance(said.get(KEY), dict) and str(said[KEY].get("command")).startswith(_MARK)


def installed(said: dict[str, Any], environ: Mapping[str, str], session: str = "") -> dict[str, Any]:
    """Return settings with our status line before the person's; raises Refused for one that could not be put back."""
    said = uninstalled(said)
    script = _KEEP if KEY in said else _QUICKLY % session + _KEEP
    command = _MARK + script.replace("FOLDER", shlex.quote(usage_folder(environ)))
    if KEY not in said:
        return {**said, KEY: {"type": "command", "command": command + _ALONE}}
    own = said[KEY]
    if not isinstance(own, dict) or own.get("type") != "command" or not isinstance(own.get("command"), str):
        raise Refused(f'its "{KEY}" is not a command')
    if is_installed(said):
        return said
    return {**said, KEY: {**own, "command": command + _THEN + shlex.quote(own["command"])}}


def uninstalled(said: dict[str, Any]) -> dict[str, Any]:
    """Return settings with the person's own status line, or none; one that they have added to by hand stays."""
    if not is_installed(said):
        return said
    ours, then, own = said[KEY]["command"].partition(_THEN)
    if not then and ours.endswith(f"esac; {_ALONE}"):
        return {key: value for key, value in said.items() if key != KEY}
    with suppress(ValueError):
        (command,) = shlex.split(own)
        return {**said, KEY: {**said[KEY], "command": command}}
    return said


def arguments(home: Home, table: Table, environ: Mapping[str, str], folder: str, session: str = "") -> tuple[str, ...]:
    """Return what gives a row in `folder` our status line; nothing where that might hide the person's own."""
    if not table.status_line or any(word.startswith("--setting") for word in table.start):
        return ()
    shared, local = table.project_settings
    own: dict[str, Any] = {}
    try:
        for path in (f"{table.folder_in(environ)}/{table.hooks_file}", f"{folder}/{shared}", f"{folder}/{local}"):
            own |= uninstalled(settings.in_effect(home, path)).get(KEY, {})
        if any(KEY in settings.in_effect(home, f"{root}/{local}") for root in _checkouts(home, folder) - {folder}):
            return ()
        return (table.status_line, json.dumps(installed({KEY: own} if own else {}, environ, session)))
    except (SotError, TypeError, ValueError):
        return ()


def _checkouts(home: Home, folder: str) -> set[str]:
    """Return the root of a folder's checkout and that of the main one, whose local settings may count too."""
    root = settings.project_root(folder)
    with suppress(OSError):
        link = os.fsdecode(home.disk.read_up_to(f"{root}/.git", 8192)).removeprefix("gitdir: ")
        return {root, os.path.join(root, link.rpartition("/.git/")[0])}
    return {root}
