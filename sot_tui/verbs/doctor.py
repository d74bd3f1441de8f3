"""`sot-tui doctor`: check the setup, and give the next step for whatever is wrong.

Runs the checks in `setup.checks` and prints their findings. Nothing is created, locked or written.
"""

from __future__ import annotations

import os

from sot_tui.agents.catalog import SHIPPED
from sot_tui.base import config, options, program
from sot_tui.base.errors import Exit
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm.home import home_here
from sot_tui.setup import probes, report
from sot_tui.setup.checks import (
    access_checks,
    box_checks,
    crash_checks,
    daemon_checks,
    home_checks,
    hook_checks,
    notifier_checks,
    terminal_checks,
)
from sot_tui.setup.checks.finding import Finding, Level, Subject
from sot_tui.verbs.shared.console import misused, say, say_json, tell
from sot_tui.wire import endpoints

if TYPE_CHECKING:
    from sot_tui.comm.home import Home

USAGE = """\
Examples:
  sot-tui doctor                check the setup, and show how to fix each problem
  sot-tui doctor --json         every check as JSON, unused features too (docs/reference/json.md)
  sot-tui doctor --try          also test answers and messages with real Claude Code and Codex sessions (uses tokens)

Usage: sot-tui doctor [--json] [--try]

Without --try nothing is changed. Exits with 1 if any check reports a FAULT; warnings do not count.
"""

CHECKS = (
    home_checks.check,
    box_checks.check_names,
    daemon_checks.check,
    box_checks.check_installation,
    box_checks.check_settings,
    home_checks.check_state_root,
    daemon_checks.check_service,
    box_checks.check_stored_marks,
    crash_checks.check,
    hook_checks.check,
    notifier_checks.check,
    terminal_checks.check,
)


def main(argv: list[str]) -> int:
    """Run the checks and print the findings. Exit with 1 if any is a fault, and 2 on a usage error."""
    args = options.read(argv, USAGE)
    if args.stray:
        return misused(USAGE, f"sot-tui doctor: {args.stray}")
    findings = _findings(home_here()) + (_tried(home_here()) if args.has("--try") else [])
    findings = [finding._replace(step=program.as_typed(finding.step, os.environ)) for finding in findings]
    if args.has("--json"):
        say_json(
            {
                "ok": not _count(findings, Level.FAULT),
                "counts": {level.value: _count(findings, level) for level in Level},
                "findings": [
                    {
                        "level": finding.level.value,
                        "what": finding.what,
                        "fact": finding.fact,
                        "step": finding.step or None,
                    }
                    for finding in findings
                ],
            }
        )
    else:
        say(report.format_report(findings))
    return Exit.FAILED if _count(findings, Level.FAULT) else Exit.OK


def _count(findings: list[Finding], level: Level) -> int:
    return sum(finding.level is level for finding in findings)


def _findings(home: Home) -> list[Finding]:
    subject = Subject(home, config.read(os.environ, home.disk), *probes.host_of(home))
    return access_checks.corrected([finding for check in CHECKS for finding in check(subject)], home, os.environ)


def _tried(home: Home) -> list[Finding]:
    from sot_tui.setup import door_trial  # noqa: PLC0415  (only needed for --try)

    if not endpoints.of_this_box(home, os.environ).endpoint:
        return [Finding(Level.FAULT, "doors", "--try needs the daemon, which is not running", "sotd run")]
    findings = []
    for table in SHIPPED.values():
        if table.trial and program.on_path(table.program, os.environ) and os.path.isdir(table.folder_in(os.environ)):
            tell(f"sot-tui doctor: {door_trial.COST.format(name=table.name)}; Ctrl+C stops it")
            findings += door_trial.Trial(home, os.environ, table).run()
    return findings or [
        Finding(Level.WARN, "doors", "neither Claude Code nor Codex is set up here, so none was tested")
    ]
