"""`sot-tui leave`: give this session's handle back, or remove an orphan's entry (VRB-12, VRB-13)."""

from __future__ import annotations

import os

from sot_tui.base import options, typed_values
from sot_tui.base.errors import Exit
from sot_tui.comm.home import home_here
from sot_tui.session import handle_spelling, joining, own_identity
from sot_tui.verbs.shared.console import answer, failed, misused, tell, who_am_i

USAGE = """\
Examples:
  sot-tui leave                   give up this session's name; its messages are kept
  sot-tui leave --name Old-box    remove a session that no longer exists from the list

Usage: sot-tui leave [--name HANDLE]
"""


def main(argv: list[str]) -> int:
    """Leave; the exit code is 0, 1 (nothing was removed) or 2 (usage)."""
    given = options.read(argv, USAGE)
    values, words, wrong = given.values, given.words, given.wrong
    if wrong or words or (values and not typed_values.handle(values["--name"])):
        return misused(USAGE, f"comm-leave.sh: {wrong or 'a handle is given with --name'}")
    home = home_here()
    here = who_am_i(home)
    if here.refusal:
        return failed(f"comm-leave.sh: {here.refusal}")
    if not values and own_identity.is_borrowed(home, os.environ, here):
        here = here._replace(name="")
    handle = handle_spelling.listed(home, here.book, values.get("--name", here.name))
    outcome = joining.leave(home, here) if handle == here.name else joining.remove(home, here, handle)
    tell(*outcome.notes)
    if isinstance(outcome, joining.NotLeft):
        return failed(outcome.sentence)
    answer(outcome.sentence)
    return Exit.OK
