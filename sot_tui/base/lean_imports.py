"""Keeps modules out of a capsule that a row never uses, or only once: each row would hold them for its whole life.

Only a process that is starting, with one thread, may call this. Afterwards every import works as always, and so does
all of pyte and ptyprocess: what was left out is loaded by its first call (decision 0054).
"""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from functools import partial
from importlib import import_module
from types import ModuleType

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable


def load() -> None:
    """Import pyte and ptyprocess without the 2 MB that they pull in."""
    spared = {"wcwidth", "copy", "shutil"} - sys.modules.keys()
    for name in spared:
        # Of the first two pyte uses the function of the same name; ptyprocess has a `which` for a shutil without one.
        sys.modules[name] = ModuleType(name)
        setattr(sys.modules[name], name, partial(_call, name))
    try:
        import_module("pyte")
        import_module("ptyprocess")
    finally:
        for name in spared:
            del sys.modules[name]


def _call(name: str, argument: object) -> object:
    return getattr(import_module(name), name)(argument)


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
