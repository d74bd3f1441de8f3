"""Loads the code that a long-running process may need later, so that an upgrade can replace its files at any time."""

from __future__ import annotations

import os
import re
import sys

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

# Parsing the package with `ast` would take longer than importing it.
_IMPORT = re.compile(r"from (sot_tui[\w.]*) import (\([^)]*\)|[\w, ]*)")
_TYPES_ONLY = re.compile(r"\nif TYPE_CHECKING:\n(?:(?: .*)?\n)*")
"""A top-level "if TYPE_CHECKING:" line with its indented block."""


def import_reachable_modules(root: str) -> None:
    """Import every sot-tui module that the module `root` imports, directly or indirectly, even inside functions."""
    for _ in import_modules_one_by_one(root):
        pass


def import_modules_one_by_one(root: str) -> Iterator[str]:
    """Import every sot-tui module that the module `root` imports, directly or indirectly, and yield each name.

    A name is yielded once its module is loaded, so the caller can stop early by ending the iteration.
    """
    __import__(root)
    pending = [root]
    seen = {root}
    while pending:
        with open(sys.modules[pending.pop()].__file__ or os.devnull, encoding="utf-8") as file:
            source = _TYPES_ONLY.sub("\n", file.read())
        for module, listed in _IMPORT.findall(source):
            names = re.findall(r"\w+", listed)
            loaded = len(sys.modules)
            __import__(module, fromlist=names)
            # A listed name is either a submodule or something that the module defines.
            candidates = (module, *(f"{module}.{name}" for name in names))
            new = {candidate for candidate in candidates if candidate in sys.modules} - seen
            seen |= new
            pending += sorted(new)
            if len(sys.modules) > loaded:
                yield module
