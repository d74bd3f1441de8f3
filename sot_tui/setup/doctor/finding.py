"""The inputs and findings of `doctor`'s checks, and their report: problems first, then the features that are in use.

`--json` lists every finding under its internal name (`what`). This report uses friendlier titles, and leaves out unused
features and internal checks that passed.
"""

import os
from enum import Enum
lazy import shlex

from sot_tui.agents.catalog import BUILT_IN
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
lazy from sot_tui.base.config import Config
lazy from sot_tui.comm.home import CommHome

JOIN = "sot-tui join"
DASHBOARD = "sot-tui"
CLEAR = "sot-tui lock-clear"
SETUP = "sot-tui setup"
_TITLES = {
    "comm home": "message folder",
    "cursors": "unread messages",
    "daemon": "background service",
    "daemon starts": "background service starts",
    "detached job": "only you can answer",
    "detached jobs": "background jobs",
    "doors": "agents",
    "filing mail": "message delivery",
    "gets mail": "message arrives",
    "host": "machine",
    "host name": "machine name",
    "left behind": "old data",
    "linger": "logout",
    "link": "link to the hub",
    "links": "other machines",
    "modes": "permissions",
    "mount": "file system",
    "operator": "messages to you",
    "proof of death": "locks left by a crash",
    "pushes": "phone notifications",
    "registry": "address book",
    "registry lock": "address book lock",
    "relay": "hub",
    "room": "disk space",
    "scripts": "message scripts",
    "set aside": "snoozed agents",
    "signs": "symbols",
    "size": "terminal size",
    "state root": "data folder",
    "topology": "machines",
}
_AGENT_TITLES = {
    "doors of": "{}",
    "definition of": "{} definition",
    "hooks of": "{} hooks",
    "files of": "{} files",
    "options of": "{} options",
    "output of": "{}",
    "plugin of": "{} plugin",
    "sandbox of": "{} sandbox",
    "answers to": "{} answers",
    "mail to": "{} messages",
}
_SILENT_WHEN_OK = frozenset(
    {
        "clock",
        "command",
        "scripts",
        "state root",
        "protocol",
        "relay",
        "linger",
        "clipboard",
        "colours",
        "signs",
        "size",
    }
    | {"comm home", "modes", "mount", "room", "proof of death", "registry", "registry lock", "filing mail", "inboxes"}
)


class FindingLevel(Enum):
    """The severity of a finding."""

    OK = "ok"
    WARN = "warn"
    """Things work, but something is degraded or not set up."""
    FAULT = "FAULT"
    """Something is broken until the user fixes it."""


class DoctorFinding(Record):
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


class DoctorCheckInputs(Record):
    """The inputs of every `doctor` check: the comm home, the settings and the host name."""

    home: CommHome
    settings: Config
    host: str
    host_error: str
    """Why the host name could not be determined; empty if it could."""


class PathStatResult(Record):
    """The result of calling stat on a path."""

    error: str = ""
    """Why stat failed; empty if it succeeded or the path does not exist."""
    mode: int | None = None
    """The `st_mode`; None if the path does not exist or stat failed."""
    owner: int = -1
    """The owner's uid."""
    broken_symlink: str = ""
    """The broken symlink at or above the path; empty if there is none."""


class FreeSpace(Record):
    """The space available to this user on a file system."""

    free_bytes: int
    free_inodes: int | None
    """Free inodes; None if the file system does not count them."""


class PathReadError(Record):
    why: str
    errno: int = 0


def quote_for_shell(text: str) -> str:
    """Quote a string as one shell word, escaping any characters that a terminal would interpret."""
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


def format_report(findings: list[DoctorFinding]) -> str:
    """Return the faults, the warnings, the checks that passed and a summary, in that order."""
    shown = [finding for finding in findings if not finding.quiet]
    faults = [finding for finding in shown if finding.level is FindingLevel.FAULT]
    warnings = [finding for finding in shown if finding.level is FindingLevel.WARN]
    passed = [finding for finding in shown if finding.level is FindingLevel.OK and finding.what not in _SILENT_WHEN_OK]
    sections = ["".join(map(_format_finding, section)) for section in (faults + warnings, passed) if section]
    problems = {"fault": faults, "warning": warnings}
    counts = [pluralize(len(items), noun) for noun, items in problems.items() if items]
    return "\n".join([*sections, f"{', '.join(counts) or 'No problems found.'}\n"])


def _format_finding(finding: DoctorFinding) -> str:
    line = f"{finding.level.value:<6}{sanitize_line(f'{_format_finding_title(finding.what)}: {finding.fact}')}\n"
    return f"{line}      next: {sanitize_line(finding.step)}\n" if finding.step else line


def _format_finding_title(what: str) -> str:
    for prefix, template in _AGENT_TITLES.items():
        if what.startswith(f"{prefix} "):
            key, space, account = what.removeprefix(f"{prefix} ").partition(" ")
            return template.format(BUILT_IN[key].name if key in BUILT_IN else key) + space + account
    return _TITLES.get(what, what)
