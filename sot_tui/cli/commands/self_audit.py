"""`sot-tui self-audit`: find sessions whose identity file names another project than their terminal (VRB-06)."""

from sot_tui.base import options
from sot_tui.base.errors import ExitCode
from sot_tui.cli.shared.console import print_json, print_stderr, report_failure, write_stdout
from sot_tui.comm.home import get_current_comm_home
from sot_tui.identity.self_files import SelfFileProjectCheckResult, SlugProjectMatchKind, check_identity_file_projects

USAGE = """\
Examples:
  sot-tui self-audit           list agents whose identity file names the wrong project
  sot-tui self-audit -v        list the correct ones too
  sot-tui self-audit --json    every identity file, as JSON (docs/reference/json.md)

Usage: sot-tui self-audit [-v | --verbose] [--json]
"""
_HINT = (
    "A slot that names a different project sends that row's mail to the wrong reader. It self-heals the next time its "
    "own session runs comm-context.sh (the read side discards a handle whose root= doesn't match), so prefer letting "
    "the row start over hand-editing the file."
)


def main(argv: list[str]) -> int:
    """Run `sot-tui self-audit`: print the sessions whose recorded project differs from their terminal's.

    Exit codes: 0, 1 (a mismatch was found), 2 (usage).
    """
    try:
        args = options.parse_args(argv, USAGE)
    except options.CommandLineError as error:
        return _report_usage_error(error.message)
    if args.positionals:
        return _report_usage_error(f"unknown argument '{args.positionals[0]}'")
    slots = check_identity_file_projects(get_current_comm_home())
    count = {finding: sum(result.finding is finding for result in slots) for finding in SlugProjectMatchKind}
    if args.has_option("--json"):
        print_json(
            {
                "counts": {finding.value: number for finding, number in count.items()},
                "slots": [
                    {
                        "row": result.key or None,
                        "handle": result.handle,
                        "repo": result.repo or None,
                        "finding": result.finding.value,
                    }
                    for result in slots
                ],
            }
        )
        return ExitCode.FAILED if count[SlugProjectMatchKind.DIFFERS] else ExitCode.OK
    is_verbose = bool(args.options)
    shown = [result for result in slots if is_verbose or result.finding is SlugProjectMatchKind.DIFFERS]
    lines = [line for line in map(_format_audit_line, shown) if line]
    benign = count[SlugProjectMatchKind.SUFFIXED] + count[SlugProjectMatchKind.BY_PATH]
    lines.append(
        f"comm-self-audit: {count[SlugProjectMatchKind.AGREES]} agree, {benign} benign, "
        f"{count[SlugProjectMatchKind.DIFFERS]} differ, "
        f"{count[SlugProjectMatchKind.NO_REPO]} without a repo= line, "
        f"{count[SlugProjectMatchKind.NOT_KEYED]} not workspace-keyed"
    )
    write_stdout("\n".join(lines) + "\n")
    if not count[SlugProjectMatchKind.DIFFERS]:
        return ExitCode.OK
    return report_failure(_HINT)


def _format_audit_line(result: SelfFileProjectCheckResult) -> str:
    match result.finding:
        case SlugProjectMatchKind.AGREES:
            return f"agree     {result.key}  (@{result.handle}, repo={result.repo})"
        case SlugProjectMatchKind.SUFFIXED | SlugProjectMatchKind.BY_PATH:
            return (
                f"benign    {result.key}  (@{result.handle}, repo={result.repo} — {result.finding.value}, same project)"
            )
        case SlugProjectMatchKind.DIFFERS:
            return (
                f"DIFFERS   {result.key}  names @{result.handle} with repo={result.repo} (key slug '{result.key_slug}')"
            )
        case SlugProjectMatchKind.NO_REPO:
            return f"no repo=  {result.key}  (@{result.handle})"
        case SlugProjectMatchKind.NOT_KEYED:
            return ""


def _report_usage_error(message: str) -> ExitCode:
    print_stderr(f"comm-self-audit.sh: {message} (see --help)")
    return ExitCode.USAGE
