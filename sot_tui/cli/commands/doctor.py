"""`sot-tui doctor`: check the setup, and give the next step for whatever is wrong.

Runs the checks in `setup.doctor` and prints their findings. Nothing is created, locked or written.
"""

import os

from sot_tui.agents.catalog import BUILT_IN
from sot_tui.base import config, options, program
from sot_tui.base.errors import ExitCode
from sot_tui.cli.shared.console import print_json, print_stderr, write_stdout
from sot_tui.client import endpoints
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.setup import probes
from sot_tui.setup.doctor import (
    access_checks,
    daemon_checks,
    format_checks,
    home_checks,
    hook_checks,
    machine_checks,
    notifier_checks,
    platform_checks,
    project_checks,
    remote_checks,
    terminal_checks,
)
from sot_tui.setup.doctor.finding import DoctorCheckInputs, DoctorFinding, FindingLevel, format_report
lazy from sot_tui.setup import live_agent_test
lazy from sot_tui.setup.bug_report import format_bug_report
lazy from sot_tui.setup.self_test import proofs

USAGE = """\
Examples:
  sot-tui doctor                check the setup, and show how to fix each problem
  sot-tui doctor --json         every check as JSON, unused features too (docs/reference/json.md)
  sot-tui doctor --try          also test answers and messages with real Claude Code and Codex sessions (uses tokens)
  sot-tui doctor --self-test    prove that terminals and messages work here, and that only you can answer agents
  sot-tui doctor --report       print versions and recent errors for a bug report, without prompts, messages or secrets

Usage: sot-tui doctor [--json] [--try]
       sot-tui doctor [--json] --self-test
       sot-tui doctor --report

--self-test runs in a temporary folder, asks no model and takes under 20 s. Its output is fit for a bug report.
Without --try nothing is changed. Exits with 1 if any check reports a FAULT, except with --report.
"""

CHECKS = (
    home_checks.check_comm_home,
    machine_checks.check_host_name_and_user_address,
    daemon_checks.check_daemon,
    machine_checks.check_installation,
    platform_checks.check_process_inspection,
    remote_checks.check_for_other_sotd_on_path,
    remote_checks.check_machines,
    machine_checks.check_settings,
    home_checks.check_state_root,
    daemon_checks.check_service,
    machine_checks.check_snooze_file_and_orphaned_data,
    machine_checks.check_crash_log,
    hook_checks.check_hooks_and_plugins_of_agents,
    format_checks.check_screens_and_logs,
    project_checks.check_project,
    project_checks.check_disk_use,
    notifier_checks.check_notifications,
    terminal_checks.check_terminal,
)


def main(argv: list[str]) -> int:
    """Run the checks and print the findings. Exit with 1 if any is a fault, and 2 on a usage error."""
    args = options.parse_options(argv, USAGE)
    if args.has_option("--report"):
        if any(args.has_option(option) for option in ("--json", "--try", "--self-test")):
            raise options.CommandLineError("--report takes no other option")
        return _print_bug_report()
    if args.has_option("--self-test"):
        if args.has_option("--try"):
            raise options.CommandLineError("give either --self-test or --try")
        findings = proofs.run_self_test(os.environ)
    else:
        home = get_current_comm_home()
        findings = _run_doctor_checks(home)
        if args.has_option("--try"):
            findings += _run_live_tests(home)
    findings = [
        finding.replace(step=program.qualify_program_path_in_command(finding.step, os.environ)) for finding in findings
    ]
    if args.has_option("--json"):
        print_json(
            {
                "ok": not _count_findings(findings, FindingLevel.FAULT),
                "counts": {level.value: _count_findings(findings, level) for level in FindingLevel},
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
        write_stdout(format_report(findings))
    return ExitCode.FAILED if _count_findings(findings, FindingLevel.FAULT) else ExitCode.OK


def _print_bug_report() -> int:
    home = get_current_comm_home()
    write_stdout(format_bug_report(home.disk, os.environ, _run_doctor_checks(home)))
    return ExitCode.OK


def _count_findings(findings: list[DoctorFinding], level: FindingLevel) -> int:
    return sum(finding.level is level for finding in findings)


def _run_doctor_checks(home: CommHome) -> list[DoctorFinding]:
    subject = DoctorCheckInputs(home, config.load_config(os.environ, home.disk), *probes.read_host_name(home))
    return access_checks.prepend_permission_findings(
        [finding for check in CHECKS for finding in check(subject)], home, os.environ
    )


def _run_live_tests(home: CommHome) -> list[DoctorFinding]:
    if not endpoints.find_local_daemon(home, os.environ).endpoint:
        return [
            DoctorFinding(
                FindingLevel.FAULT, "doors", "--try needs the background service, which is not running", "sotd run"
            )
        ]
    findings = []
    for definition in BUILT_IN.values():
        if (
            definition.trial
            and program.find_on_path(definition.program, os.environ)
            and os.path.isdir(definition.config_folder(os.environ))
        ):
            print_stderr(f"sot-tui doctor: {live_agent_test.COST_NOTICE.format(name=definition.name)}; Ctrl+C stops it")
            findings += live_agent_test.LiveAgentTest(home, os.environ, definition).test_answering_and_messaging()
    return findings or [
        DoctorFinding(FindingLevel.WARN, "doors", "neither Claude Code nor Codex is set up here, so none was tested")
    ]
