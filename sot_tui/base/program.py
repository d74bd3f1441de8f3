"""This program's own command: where it lies, and how it can be typed here.

Every next step we suggest is a command that works exactly as shown. It only looks: what has to change so that the name
alone is found is a person's to do.
"""

from __future__ import annotations

import os
import sys

from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

NAME = "sot-tui"
NAMED_BY = "SOT_TUI_BIN"
"""The variable that points the scripts in the comm home's `bin/` at another command."""
NO_PROGRAMS = "SOT_TUI_NO_PROGRAMS"
"""The variable by which a verb forbids itself to start another program."""
LINKS = ".local/bin"
"""The folder below HOME in which a person's own commands are linked."""
OWN_ENVIRONMENT = "install sot-tui in an environment of its own with `pipx install` or `uv tool install`"
"""The advice where the environment is shared or temporary."""


def folder() -> str:
    """Return the folder into which the installer put `sot-tui` and `sotd`."""
    beside = os.path.dirname(os.path.abspath(sys.executable))
    places = [beside]
    if sys.prefix == sys.base_prefix:  # outside a virtual environment they need not be beside the interpreter
        import sysconfig  # noqa: PLC0415

        user = sysconfig.get_path("scripts", sysconfig.get_preferred_scheme("user"))
        places = [sysconfig.get_path("scripts"), beside]
        places.insert(2 if __file__.startswith(f"{sys.prefix}/") else 0, user)
    if os.path.basename(sys.argv[0]) in {NAME, "sotd"}:
        called = os.path.dirname(os.path.realpath(sys.argv[0]))
        places.insert(0, beside if os.path.realpath(beside) == called else called)
    return next((place for place in places if os.path.isfile(f"{place}/sotd")), beside)


def own_path() -> str:
    """Return the path of this very command; in the daemon or under `python -m`, that of the installed `sot-tui`."""
    return os.path.abspath(sys.argv[0]) if os.path.basename(sys.argv[0]) == NAME else f"{folder()}/{NAME}"


def own_command(environ: Mapping[str, str]) -> str:
    """Return this command as a shell word: by its name where the search path finds this very one, else by its path."""
    own = own_path()
    found = on_path(NAME, environ)
    return NAME if found and os.path.realpath(found) == os.path.realpath(own) else shell_word(own)


def lasting_path(environ: Mapping[str, str]) -> str:
    """Return the path that agents' settings name: a link to this command if there is one, which outlasts upgrades.

    The link in `~/.local/bin` comes first, so that the answer is the same whatever environment is activated.
    """
    own = own_path()
    real = os.path.realpath(own)
    for path in (f"{environ.get('HOME', '')}/{LINKS}/{NAME}", on_path(NAME, environ), own):
        if path.startswith("/") and os.path.realpath(path) == real and not _cache_above(path, environ):
            return path
    return real


def in_cache(environ: Mapping[str, str]) -> str:
    """Return a sentence if this command runs from a cache, as with `uvx` and `pipx run`; else nothing."""
    cache = _cache_above(os.path.realpath(own_path()), environ)
    return cache and f"this copy runs from the cache {cache}, which can be emptied at any time"


def refuse_cache(environ: Mapping[str, str]) -> None:
    """Raise Refused if this command's path will not last, and so must not be written into anyone's settings."""
    if why := in_cache(environ):
        raise Refused(f"{why}, so nothing was written; first {OWN_ENVIRONMENT}")


def _cache_above(path: str, environ: Mapping[str, str]) -> str:
    home = environ.get("HOME", "")
    named = (environ.get("XDG_CACHE_HOME"), environ.get("UV_CACHE_DIR"), f"{home}/.cache", f"{home}/Library/Caches")
    caches = {os.path.realpath(one) for one in named if one}
    above = os.path.realpath(os.path.dirname(path))
    while above != "/":
        # uv and virtualenv also tag every environment, only to keep it out of backups.
        if above in caches or (os.path.exists(f"{above}/CACHEDIR.TAG") and not os.path.exists(f"{above}/pyvenv.cfg")):
            return above
        above = os.path.dirname(above)
    return ""


def as_typed(command: str, environ: Mapping[str, str]) -> str:
    """Return a command line that begins with `sot-tui` or `sotd` as it can be typed here."""
    name, blank, words = command.partition(" ")
    if name == "sotd" and not on_path(name, environ):
        return f"{shell_word(f'{folder()}/{name}')}{blank}{words}"
    return f"{own_command(environ)}{blank}{words}" if name == NAME else command


def on_path(name: str, environ: Mapping[str, str]) -> str:
    """Return what a shell runs under a name, empty for nothing; a name with a slash is a path."""
    folders = [""] if "/" in name else environ.get("PATH", os.defpath).split(os.pathsep)
    for found in (os.path.join(folder, name) for folder in folders if folder or "/" in name):
        if os.path.isfile(found) and os.access(found, os.X_OK):
            return found
    return ""


def of_the_scripts(environ: Mapping[str, str]) -> tuple[str, str]:
    """Return which command the scripts of the comm home name here, and what they run by it, empty for nothing."""
    name = environ.get(NAMED_BY, "") or NAME
    return name, on_path(name, environ)


def to_link(environ: Mapping[str, str]) -> str:
    """Return the command line after which this one is found by its name."""
    links = os.path.join(environ.get("HOME", ""), LINKS)
    export = f'export PATH="$HOME/{LINKS}:$PATH"'
    if os.path.realpath(f"{links}/{NAME}") == os.path.realpath(own_path()):
        return export
    line = f"mkdir -p ~/{LINKS} && ln -s {shell_word(own_path())} ~/{LINKS}/"
    listed = links in environ.get("PATH", os.defpath).split(os.pathsep)
    return line if listed else f"{line} && {export}"


def shell_word(text: str) -> str:
    """Return a text as one word of a shell command."""
    from shlex import quote  # noqa: PLC0415  (only a path needs it)

    return quote(text)
