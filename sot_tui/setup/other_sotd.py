"""Finds another program named `sotd`, such as the protocol's reference daemon, and passes commands to it."""

import os
from collections.abc import Mapping, Sequence

from sot_tui.base.records import Record

_PASSED_ON_VARIABLE = "SOT_SOTD_PASSED_ON"
"""Holds the command that was passed on, so that a wrapper which leads back to us does not loop."""
_OUR_MARK = b"sot_tui"
_HEAD_BYTES = 4096


class OtherSotd(Record):
    """A `sotd` on PATH that is not sot-tui's."""

    path: str
    comes_first: bool
    """Whether the name `sotd` runs this one."""


def find_other_sotd(environ: Mapping[str, str]) -> OtherSotd | None:
    """Return the first `sotd` on PATH that belongs to no installation of sot-tui."""
    folders = [folder for folder in environ.get("PATH", os.defpath).split(os.pathsep) if folder.startswith("/")]
    candidates = [f"{folder}/sotd" for folder in folders]
    programs = [path for path in candidates if os.path.isfile(path) and os.access(path, os.X_OK)]
    return next((OtherSotd(path, path == programs[0]) for path in programs if not _is_sot_tui_launcher(path)), None)


def exec_other_sotd_if_present(environ: Mapping[str, str], args: Sequence[str]) -> None:
    """If PATH has a `sotd` that is not sot-tui's, replace this process with it and pass it `args`."""
    command = " ".join(args[:2])
    if environ.get(_PASSED_ON_VARIABLE) == command:
        return
    other = find_other_sotd(environ)
    if other:
        os.execve(other.path, [other.path, *args], {**environ, _PASSED_ON_VARIABLE: command})  # noqa: S606


def _is_sot_tui_launcher(path: str) -> bool:
    """Return whether a program is sot-tui's own `sotd`: an installer's launcher script that names this package."""
    try:
        with open(path, "rb") as file:
            head = file.read(_HEAD_BYTES)
    except OSError:
        return False
    return head.startswith(b"#!") and _OUR_MARK in head
