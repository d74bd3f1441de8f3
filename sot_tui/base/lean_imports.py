"""Keeps modules out of a process that its libraries import, and that it never uses or only rarely.

A row would hold them for its whole life, and the dashboard's first frame would wait for them. Only a process that is
starting, with one thread, may call this. Afterwards every import works as always, and so do the libraries: what was
left out is loaded by its first call (decisions 0054 and 0055).
"""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from importlib import import_module
from types import SimpleNamespace

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping


def for_capsule() -> None:
    """Import pyte and ptyprocess without the 2 MB that they pull in; ptyprocess has a `which` of its own."""
    _load(("pyte", "ptyprocess"), {"wcwidth": "wcwidth", "copy": "copy", "shutil": "copy"})


def for_dashboard() -> None:
    """Import asyncio without TLS, which it never speaks here, and Textual without its palette and its downloads."""
    _load(("asyncio",), {"ssl": ""})
    spared = {"uuid": "uuid4", "mimetypes": "guess_type", "platformdirs": "user_downloads_path", "rich.table": "Table"}
    palette = "CommandListItem CommandPalette DiscoveryHit Hit Hits Provider SimpleProvider"
    _load(("textual.app",), {**spared, "difflib": "get_close_matches", "textual.command": palette})


def _load(libraries: Iterable[str], used: Mapping[str, str]) -> None:
    """Import libraries while some modules are stand-ins with the names that are used; one without any is not found."""
    spared = {module: names.split() for module, names in used.items() if module not in sys.modules}
    for module, names in spared.items():
        stand_in = SimpleNamespace(**{name: _Later(module, name) for name in names}) if names else None
        sys.modules[module] = stand_in  # type: ignore[assignment]  # an import takes whatever stands there
    try:
        for library in libraries:
            import_module(library)
    finally:
        for module in spared:
            del sys.modules[module]


class _Later:
    """A function or a class that is imported when it is called."""

    def __init__(self, module: str, name: str) -> None:
        self._module, self._name = module, name

    def __call__(self, *placed: object, **named: object) -> object:
        return getattr(import_module(self._module), self._name)(*placed, **named)

    def __mro_entries__(self, _bases: object) -> tuple[()]:
        return ()  # only Textual's palette of themes derives from one, and the dashboard has its own


def asked_apart(question: Callable[[], bool]) -> bool:
    """Return what a child process answers, whose imports end with it; where it gives no answer, ask here."""
    with suppress(OSError):
        if not (child := os.fork()):
            try:
                os._exit(question())
            finally:
                os._exit(2)
        if (code := os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])) in {0, 1}:
            return bool(code)
    return question()
