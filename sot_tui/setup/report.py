"""Formats the findings of `sot-tui doctor` for the user: problems first, then the features that are in use.

`--json` lists every finding under its internal name (`what`). This report uses friendlier titles, and leaves out unused
features and internal checks that passed.
"""

from __future__ import annotations

from sot_tui.agents.catalog import BUILT_IN
from sot_tui.base.text import sanitize_line
from sot_tui.setup.checks.finding import DoctorFinding, FindingLevel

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
    "hooks of": "{} hooks",
    "files of": "{} files",
    "options of": "{} options",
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


def format_report(findings: list[DoctorFinding]) -> str:
    """Return the faults, the warnings, the checks that passed and a summary, in that order."""
    faults, warnings, passed = (
        [finding for finding in findings if finding.level is level and _should_show_finding(finding)]
        for level in (FindingLevel.FAULT, FindingLevel.WARN, FindingLevel.OK)
    )
    sections = ["".join(map(_format_finding, section)) for section in (faults + warnings, passed) if section]
    problems = {"fault": faults, "warning": warnings}
    counts = [f"{len(items)} {noun}{'' if len(items) == 1 else 's'}" for noun, items in problems.items() if items]
    return "\n".join([*sections, f"{', '.join(counts) or 'No problems found.'}\n"])


def _should_show_finding(finding: DoctorFinding) -> bool:
    return not finding.quiet and not (finding.level is FindingLevel.OK and finding.what in _SILENT_WHEN_OK)


def _format_finding(finding: DoctorFinding) -> str:
    line = f"{finding.level.value:<6}{sanitize_line(f'{_format_finding_title(finding.what)}: {finding.fact}')}\n"
    return f"{line}      next: {sanitize_line(finding.step)}\n" if finding.step else line


def _format_finding_title(what: str) -> str:
    for prefix, template in _AGENT_TITLES.items():
        if what.startswith(f"{prefix} "):
            key, space, account = what.removeprefix(f"{prefix} ").partition(" ")
            return template.format(BUILT_IN[key].name) + space + account
    return _TITLES.get(what, what)
