"""The text of `doctor --report`: versions, the names of failing checks, and where recent errors happened.

Users paste it into public bug reports. So it is built only from parts that are known to be harmless, and never copies
a finding's details, an exception's message or a path of the user's.
"""

import platform
import re
import shutil
from collections.abc import Iterator, Mapping, Sequence

from sot_tui.agents.catalog import BUILT_IN
from sot_tui.base import about, crash_log, runner
from sot_tui.setup.doctor.finding import DoctorFinding, FindingLevel
lazy from sot_tui.base.disk import Disk

_VERSION_SECS = 10.0
_MAX_ERRORS = 3
_MAX_ERROR_LINES = 25
_VERSION = re.compile(r"\d+\.\d+[\w.-]*")
"""A version number, such as `2.1.0-beta`."""
_ENTRY_START = re.compile(r"(?P<time>\d{4}-\d\d-\d\dT[\d:]+Z) .*\((?P<release>sot-tui [\w.+]+), Python .*\)")
"""The first line of a log entry, such as `2026-01-31T09:30:00Z failed (sot-tui 0.5.0, Python 3.12.1)`."""
_EXCEPTION = re.compile(r"(?P<type>(?:from )?[A-Za-z_]\w*)(?:: .*)?")
"""A line that names an exception, such as `KeyError: 'id'` or `from OSError`."""
_FRAME = re.compile(r'  File "(?:.*/)?(?P<file>[^/"]+/[^/"]+)", line (?P<line>\d+), in (?P<function>[\w<>]+)')
"""A line of a traceback, such as `  File "/lib/sot_tui/web/server.py", line 12, in serve`."""


def format_bug_report(disk: Disk, environ: Mapping[str, str], findings: Sequence[DoctorFinding]) -> str:
    problems = [finding for finding in findings if finding.level in {FindingLevel.FAULT, FindingLevel.WARN}]
    sections = {
        "Versions": list(_list_versions(environ)),
        "Checks with problems": [f"{finding.level.value}: {_name_check(finding)}" for finding in problems],
        "Recent crashes": _read_recent_errors(disk, crash_log.crash_log_path(environ)),
        "Recent warnings": _read_recent_errors(disk, crash_log.warnings_log_path(environ)),
    }
    blocks = ("\n  ".join((title, *(lines or ["none"]))) for title, lines in sections.items())
    return "\n\n".join(blocks) + "\n"


def _name_check(finding: DoctorFinding) -> str:
    """Return a check's name without its subject, unless that is an agent. It may be an account of the user's."""
    name, _, subject = finding.what.partition(" of ")
    return finding.what if subject in BUILT_IN else name


def _list_versions(environ: Mapping[str, str]) -> Iterator[str]:
    yield f"sot-tui {about.get_package_version()}"
    yield f"Python {platform.python_version()}, Textual {about.get_package_version('textual')}"
    yield f"{platform.system()} {platform.release()} {platform.machine()}"
    agents = [(agent.program, "--version") for agent in BUILT_IN.values() if agent.program]
    for command in (("git", "--version"), ("tmux", "-V"), *agents):
        version = _VERSION.search(runner.run_and_capture_stdout(command, _VERSION_SECS, env=environ))
        if version:
            yield f"{command[0]} {version[0]}"
        elif shutil.which(command[0], path=environ.get("PATH")):
            yield f"{command[0]} is installed, but did not give its version"
        else:
            yield f"{command[0]} not found"


def _read_recent_errors(disk: Disk, path: str) -> list[str]:
    """Return the log's last errors, reduced to their headings, stack frames and exception types.

    A line that matches none of those patterns is dropped, since it could hold the user's data.
    """
    try:
        text = (disk.read_if_exists(path) or b"").decode(errors="replace")
    except OSError as error:
        return [f"unknown: the log cannot be read ({error.strerror})"]
    entries: list[list[str]] = []
    for line in text.split("\n"):
        if start := _ENTRY_START.fullmatch(line):
            entries.append([f"{start['time']}, {start['release']}"])
        elif entries and (frame := _FRAME.fullmatch(line)):
            entries[-1].append(f"    {frame['file']}:{frame['line']} in {frame['function']}")
        elif entries and (exception := _EXCEPTION.fullmatch(line)):
            entries[-1].append(f"  {exception['type']}")
    return [line for entry in entries[-_MAX_ERRORS:] for line in _shorten(entry)]


def _shorten(entry: list[str]) -> list[str]:
    """Keep the time, the exception and the innermost frames."""
    if len(entry) <= _MAX_ERROR_LINES:
        return entry
    return [*entry[:2], "    …", *entry[-_MAX_ERROR_LINES:]]
