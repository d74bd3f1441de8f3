"""Checks that the installed libraries match this program's requirements.

Installing another program into the same environment with pip can replace them. The requirements come from sot-tui's
package metadata and the versions from the names of `.dist-info` folders, which is fast enough for every start of the
dashboard.
"""

import operator
import os
import re
import sys
from contextlib import suppress
from importlib.util import find_spec

from sot_tui.base.program import INSTALL_ADVICE

_COMPARISONS = {"==": operator.eq, ">=": operator.ge, "<": operator.lt}


def describe_library_conflict(*, pinned_only: bool = False) -> str:
    """Describe the first library that is missing or has the wrong version; empty if all match.

    With `pinned_only`, only `==` requirements are checked, since a version outside a range may still work.
    """
    installed = _list_installed_packages()
    try:
        _, metadata_folder = installed["sot_tui"]
        with open(f"{metadata_folder}/METADATA", encoding="utf-8", errors="replace") as file:
            requirements = re.findall(r"(?m)^Requires-Dist: (\w+)([<>=,.\d]+)$", file.read())
    except KeyError, OSError:
        return ""
    # Pinned libraries come first, because a conflict with one of them keeps the dashboard from opening.
    for name, wanted in sorted(requirements, key=lambda requirement: "==" not in requirement[1]):
        if name in installed:
            version, _ = installed[name]
            bounds = re.findall(r"(==)([\d.]+)" if pinned_only else r"(==|>=|<)([\d.]+)", wanted)
            fits = all(
                _COMPARISONS[comparison](_parse_version(version), _parse_version(bound)) for comparison, bound in bounds
            )
        else:
            version = "none"
            fits = pinned_only or find_spec(name) is not None
        if not fits:
            return f"it needs {name}{wanted}, but this Python environment has {version}; {INSTALL_ADVICE}"
    return ""


def _list_installed_packages() -> dict[str, tuple[str, str]]:
    """Map each installed package to its version and metadata folder. The first on `sys.path` wins."""
    packages: dict[str, tuple[str, str]] = {}
    for folder in sys.path:
        with suppress(OSError):
            for entry in os.listdir(folder):
                if entry.endswith(".dist-info"):
                    name, _, version = entry.removesuffix(".dist-info").partition("-")
                    packages.setdefault(name.lower(), (version, f"{folder}/{entry}"))
    return packages


def _parse_version(version: str) -> list[int]:
    return [*map(int, re.findall(r"\d+", version)), 0, 0][:3]
