"""`sot-tui leave`: give this session's handle back, or remove an orphan's entry (VRB-12, VRB-13)."""

from __future__ import annotations

from sot_tui.base.errors import Exit
from sot_tui.comm.home import home_here
from sot_tui.session import joining
from sot_tui.verbs.shared.console import answer, failed, misused, named, tell, who_am_i

USAGE = """\
Examples:
  sot-tui leave                  give this session's handle back; its inbox stays
  sot-tui leave --name Old-box   remove the entry of a session that is gone

Usage: sot-tui leave [--name HANDLE]
"""


def main(argv: list[str]) -> int:
    """Leave; the exit code is 0, 1 (nothing was removed) or 2 (usage)."""
    values, words, wrong = named(argv, ("--name",))
    if wrong or words or values.get("--name") == "":
        return misused(USAGE, f"comm-leave.sh: {wrong or 'a handle is given with --name'}")
    home = home_here()
    here = who_am_i(home)
    if here.refusal:
        return failed(f"comm-leave.sh: {here.refusal}")
    handle = values.get("--name", here.name)
    is_own = here.name in {handle, handle.removeprefix("@")}
    outcome = joining.leave(home, here) if is_own else joining.remove(home, here, handle)
    tell(*outcome.notes)
    if isinstance(outcome, joining.NotLeft):
        return failed(outcome.sentence)
    answer(outcome.sentence)
    return Exit.OK
