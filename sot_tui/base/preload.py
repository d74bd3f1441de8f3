"""Loads the code that a long-running process may need later, so that an upgrade can replace its files at any time."""

import sys
from collections.abc import Iterable, Iterator
from importlib import import_module
from types import LazyImportType

_DISPATCHER = "sot_tui.cli.dispatch"
"""It has chosen what the process runs. Its lazy imports are the other choices, such as the dashboard."""


def stop_deferring_imports() -> list[str]:
    """Undo `sys.set_lazy_imports("all")`. Return the modules in which it may have left lazy imports."""
    if sys.get_lazy_imports() != "all":
        return []
    sys.set_lazy_imports("normal")
    return list(sys.modules)


def import_reachable_modules(root: str) -> None:
    """Import the module `root`, and resolve every lazy import that sot-tui can reach from there."""
    for _ in import_modules_one_by_one(root):
        pass


def import_modules_one_by_one(root: str, deferred: Iterable[str] = ()) -> Iterator[str]:
    """Do the same in steps. Each yields the name of a finished module, so the caller can pause or stop.

    `deferred` names further modules whose lazy imports are resolved, such as a library's.
    """
    import_module(root)
    finished = {_DISPATCHER}
    while pending := {*deferred, *(name for name in sys.modules.copy() if name.startswith("sot_tui."))} - finished:
        for name in sorted(pending):
            _resolve_lazy_imports(name)
            yield name
        finished |= pending


def _resolve_lazy_imports(module_name: str) -> None:
    module = import_module(module_name)
    for name, value in vars(module).copy().items():
        if type(value) is LazyImportType and not _can_wait(value):
            getattr(module, name)


def _can_wait(lazy_import: object) -> bool:
    """An upgrade leaves the standard library alone, so loading more of it would only cost memory."""
    target = repr(lazy_import).split("'")[1]  # as in <lazy_import 'shlex.quote'>
    is_loaded = target in sys.modules or target.rpartition(".")[0] in sys.modules
    return target.partition(".")[0] in sys.stdlib_module_names and not is_loaded
