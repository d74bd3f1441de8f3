"""`sot-tui self-audit`: find identity files that name a different project than their row does (VRB-06)."""

from __future__ import annotations

from sot_tui.base import options
from sot_tui.base.errors import Exit
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm.home import home_here
from sot_tui.session.identity_slots import Finding, audit
from sot_tui.verbs.shared.console import failed, say, say_json, tell

if TYPE_CHECKING:
    from sot_tui.session.identity_slots import Slot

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
    """Print mismatches and totals. Exit codes: 0, 1 (a mismatch was found), 2 (usage)."""
    args = options.read(argv, USAGE)
    if args.stray:
        error = args.wrong or f"unknown argument '{args.words[0]}'"
        tell(f"comm-self-audit.sh: {error} (see --help)")
        return Exit.USAGE
    slots = audit(home_here())
    count = {finding: sum(slot.finding is finding for slot in slots) for finding in Finding}
    if args.has("--json"):
        say_json(
            {
                "counts": {finding.value: number for finding, number in count.items()},
                "slots": [
                    {
                        "row": slot.key or None,
                        "handle": slot.handle,
                        "repo": slot.repo or None,
                        "finding": slot.finding.value,
                    }
                    for slot in slots
                ],
            }
        )
        return Exit.FAILED if count[Finding.DIFFERS] else Exit.OK
    lines = [line for slot in slots if (line := _line(slot)) and (args.options or slot.finding is Finding.DIFFERS)]
    benign = count[Finding.SUFFIXED] + count[Finding.BY_PATH]
    lines.append(
        f"comm-self-audit: {count[Finding.AGREES]} agree, {benign} benign, {count[Finding.DIFFERS]} differ, "
        f"{count[Finding.NO_REPO]} without a repo= line, {count[Finding.NOT_KEYED]} not workspace-keyed"
    )
    say("\n".join(lines) + "\n")
    if not count[Finding.DIFFERS]:
        return Exit.OK
    return failed(_HINT)


def _line(slot: Slot) -> str:
    match slot.finding:
        case Finding.AGREES:
            return f"agree     {slot.key}  (@{slot.handle}, repo={slot.repo})"
        case Finding.SUFFIXED | Finding.BY_PATH:
            return f"benign    {slot.key}  (@{slot.handle}, repo={slot.repo} — {slot.finding.value}, same project)"
        case Finding.DIFFERS:
            return f"DIFFERS   {slot.key}  names @{slot.handle} with repo={slot.repo} (key slug '{slot.key_slug}')"
        case Finding.NO_REPO:
            return f"no repo=  {slot.key}  (@{slot.handle})"
        case Finding.NOT_KEYED:
            return ""
