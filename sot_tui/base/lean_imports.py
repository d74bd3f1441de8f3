"""Imports libraries without loading those of their dependencies that sot-tui rarely or never uses.

Those dependencies would slow the dashboard's startup, and use memory in every process that hosts an agent's terminal.
They are replaced by stubs that load the real module on first use, so the libraries still work normally.

Call these functions only at startup, while the process has one thread.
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


def import_terminal_libraries() -> None:
    """Import pyte and ptyprocess, replacing their dependencies with lazy stubs to save 2 MB of memory.

    The `shutil` stub leaves out `which`, because ptyprocess has its own fallback for it.
    """
    _import_with_lazy_module_stubs(("pyte", "ptyprocess"), {"wcwidth": "wcwidth", "copy": "copy", "shutil": "copy"})


def import_dashboard_libraries() -> None:
    """Import asyncio without TLS, and Textual without its command palette and download support."""
    _import_with_lazy_module_stubs(("asyncio",), {"ssl": ""})
    stubbed = {"uuid": "uuid4", "mimetypes": "guess_type", "platformdirs": "user_downloads_path", "rich.table": "Table"}
    palette = "CommandListItem CommandPalette DiscoveryHit Hit Hits Provider SimpleProvider"
    _import_with_lazy_module_stubs(
        ("textual.app",), {**stubbed, "difflib": "get_close_matches", "textual.command": palette}
    )


def _import_with_lazy_module_stubs(libraries: Iterable[str], used: Mapping[str, str]) -> None:
    """Import `libraries`, replacing some of their dependencies with stubs that load the real module on first call.

    `used` maps each module to replace to the space-separated names that its stub must provide. A module mapped to ""
    gets no stub, and importing it raises ImportError.
    """
    stubbed = {module: names.split() for module, names in used.items() if module not in sys.modules}
    for module, names in stubbed.items():
        stub = SimpleNamespace(**{name: _LazyCallable(module, name) for name in names}) if names else None
        sys.modules[module] = stub  # type: ignore[assignment]  # any object works as a module
    try:
        for library in libraries:
            import_module(library)
    finally:
        for module in stubbed:
            del sys.modules[module]


class _LazyCallable:
    """A proxy for a function or class that imports the real one when called."""

    def __init__(self, module: str, name: str) -> None:
        self._module, self._name = module, name

    def __call__(self, *args: object, **kwargs: object) -> object:
        return getattr(import_module(self._module), self._name)(*args, **kwargs)

    def __mro_entries__(self, _bases: object) -> tuple[()]:
        return ()  # only Textual's theme palette subclasses a stub, and the dashboard has its own


def run_predicate_in_child_process(predicate: Callable[[], bool]) -> bool:
    """Call `predicate` in a forked child, so that the modules it imports are not loaded into this process.

    If the child fails, the predicate is called in this process instead.
    """
    with suppress(OSError):
        if not (child := os.fork()):
            try:
                os._exit(predicate())
            finally:
                os._exit(2)
        if (code := os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])) in {0, 1}:
            return bool(code)
    return predicate()
