"""The input and result types of `doctor`'s checks, and shell quoting for the fixes that they suggest."""

from __future__ import annotations

import os
from enum import Enum

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import sanitize_line

if TYPE_CHECKING:
    from sot_tui.base.config import Config
    from sot_tui.comm.home import CommHome

JOIN, DASHBOARD, CLEAR = "sot-tui join", "sot-tui", "sot-tui lock-clear"
SETUP = "sot-tui setup"


class FindingLevel(Enum):
    """The severity of a finding."""

    OK = "ok"
    WARN = "warn"
    """Things work, but something is degraded or not set up."""
    FAULT = "FAULT"
    """Something is broken until the user fixes it."""


class DoctorFinding(NamedTuple):
    """One result of a `doctor` check."""

    level: FindingLevel
    what: str
    """The name of the thing checked. Scripts match on it in `--json`, so it must not change."""
    fact: str
    """The result, as a message for the user. May contain untrusted text."""
    step: str = ""
    """The command that fixes or diagnoses the problem; empty if there is nothing to do."""
    quiet: bool = False
    """Listed only in `--json`: the feature is not in use, or the finding adds nothing for the user."""


def ok(what: str, fact: str, step: str = "", *, quiet: bool = False) -> DoctorFinding:
    return DoctorFinding(FindingLevel.OK, what, fact, step, quiet)


def warn(what: str, fact: str, step: str = "", *, quiet: bool = False) -> DoctorFinding:
    return DoctorFinding(FindingLevel.WARN, what, fact, step, quiet)


def fault(what: str, fact: str, step: str = "") -> DoctorFinding:
    return DoctorFinding(FindingLevel.FAULT, what, fact, step)


class DoctorCheckInputs(NamedTuple):
    """The inputs of every `doctor` check: the message folder (comm home), the settings and the host name."""

    home: CommHome
    settings: Config
    host: str
    host_error: str
    """Why the host name could not be determined; empty if it could."""


class PathStatResult(NamedTuple):
    """The result of calling stat on a path."""

    error: str = ""
    """Why stat failed; empty if it succeeded or the path does not exist."""
    mode: int | None = None
    """The `st_mode`; None if the path does not exist or stat failed."""
    owner: int = -1
    """The owner's uid."""
    broken_symlink: str = ""
    """The broken symlink at or above the path; empty if there is none."""


class FreeSpace(NamedTuple):
    """The space available to this user on a file system."""

    free_bytes: int
    free_inodes: int | None
    """Free inodes; None if the file system does not count them."""


class PathReadError(NamedTuple):
    why: str
    errno: int = 0


def quote_for_shell(text: str) -> str:
    """Quote a string as one shell word, escaping any characters that a terminal would interpret."""
    import shlex  # noqa: PLC0415  (only needed when there is a fix to show)

    if text.isprintable() and sanitize_line(text, len(text)) == text:
        return shlex.quote(text)
    escaped = (
        f"\\x{byte:02x}" if byte < 0x20 or byte > 0x7E or byte in b"'\\" else chr(byte)
        for byte in os.fsencode(text.encode("utf-8", "surrogateescape"))
    )
    return "$'" + "".join(escaped) + "'"


def report_broken_symlink(what: str, path: str, link: str) -> DoctorFinding:
    """Return the finding for the broken symlink `link`, which is `path` or one of its parent folders.

    Removing the link is suggested only if it is `path` itself. A parent may just point to an unmounted disk.
    """
    step = f"rm {quote_for_shell(link)}" if link == path else f"ls -l {quote_for_shell(link)}"
    return fault(what, f"{link} is a broken link", step)


def name_process(kind: str) -> str:
    """Return the name that users know for one of our kinds of process: `daemon`, `dashboard` or `notifyd`."""
    return "background service" if kind == "daemon" else kind
