"""Loads the code that a long-running process may need later, so that an upgrade can replace its files at any time."""

import sys
from collections.abc import Iterator
from importlib import import_module
from types import LazyImportType, ModuleType

_DISPATCHER = "sot_tui.cli.dispatch"
"""It has chosen what the process runs. Its lazy imports are the other choices, such as the dashboard."""


def import_reachable_modules(root: str) -> None:
    """Import the module `root`, and resolve every lazy import that sot-tui can reach from there."""
    for _ in import_modules_one_by_one(root):
        pass


def import_modules_one_by_one(root: str) -> Iterator[str]:
    """Do the same in steps. Each yields the name of a finished module, so the caller can pause or stop."""
    import_module(root)
    finished = {_DISPATCHER}
    while pending := {name for name in sys.modules.copy() if name.startswith("sot_tui.")} - finished:
        for name in sorted(pending):
            _resolve_lazy_imports(import_module(name))
            yield name
        finished |= pending


def _resolve_lazy_imports(module: ModuleType) -> None:
    for name, value in vars(module).copy().items():
        if type(value) is not LazyImportType:
            continue
        try:
            getattr(module, name)
        except ModuleNotFoundError as error:
            # Python may be built without a part such as ctypes. The code that uses it copes with that.
            if error.name not in sys.stdlib_module_names:
                raise
