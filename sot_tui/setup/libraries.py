"""Whether the installed libraries are the ones this program needs.

pip lets another program in the same environment replace them. The requirements come from our own metadata and the
versions from the names of `.dist-info` folders, which is cheap enough for every start of the dashboard.
"""

from __future__ import annotations

import operator
import os
import re
import sys
from contextlib import suppress
from importlib.util import find_spec

from sot_tui.base.program import OWN_ENVIRONMENT

_HOLDS = {"==": operator.eq, ">=": operator.ge, "<": operator.lt}


def conflict(*, pinned_only: bool = False) -> str:
    """Return a sentence about the first library that is missing or of the wrong version; empty if all fit.

    With `pinned_only`, a version outside a mere range passes: it may well work.
    """
    installed = _installed()
    try:
        with open(f"{installed['sot_tui'][1]}/METADATA", encoding="utf-8", errors="replace") as file:
            needs = re.findall(r"(?m)^Requires-Dist: (\w+)([<>=,.\d]+)$", file.read())
    except (KeyError, OSError):
        return ""
    for name, wanted in sorted(needs, key=lambda need: "==" not in need[1]):
        if name in installed:
            has = installed[name][0]
            bounds = re.findall(r"(==)([\d.]+)" if pinned_only else r"(==|>=|<)([\d.]+)", wanted)
            fits = all(_HOLDS[sign](_numbers(has), _numbers(bound)) for sign, bound in bounds)
        else:
            has, fits = "none", pinned_only or find_spec(name) is not None
        if not fits:
            return f"it needs {name}{wanted}, but this Python environment has {has}; {OWN_ENVIRONMENT}"
    return ""


def _installed() -> dict[str, tuple[str, str]]:
    """Return the version and the metadata folder of each package, the first on Python's search path."""
    found: dict[str, tuple[str, str]] = {}
    for folder in sys.path:
        with suppress(OSError):
            for entry in os.listdir(folder):
                if entry.endswith(".dist-info"):
                    name, _, version = entry.removesuffix(".dist-info").partition("-")
                    found.setdefault(name.lower(), (version, f"{folder}/{entry}"))
    return found


def _numbers(version: str) -> list[int]:
    return [*map(int, re.findall(r"\d+", version)), 0, 0][:3]
