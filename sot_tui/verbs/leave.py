"""`sot-tui leave`: unregister this session, or remove a dead session's registry entry (VRB-12, VRB-13)."""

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
    """Remove the registry entry. Exit codes: 0, 1 (nothing removed), 2 (usage)."""
    args = options.read(argv, USAGE)
    values, operands, error = args.values, args.words, args.wrong
    if error or operands or (values and not typed_values.handle(values["--name"])):
        return misused(USAGE, f"comm-leave.sh: {error or 'a handle is given with --name'}")
    home = home_here()
    caller = who_am_i(home)
    if caller.refusal:
        return failed(f"comm-leave.sh: {caller.refusal}")
    if not values and own_identity.is_borrowed(home, os.environ, caller):
        caller = caller._replace(name="")
    handle = handle_spelling.listed(home, caller.book, values.get("--name", caller.name))
    outcome = joining.leave(home, caller) if handle == caller.name else joining.remove(home, caller, handle)
    tell(*outcome.notes)
    if isinstance(outcome, joining.NotLeft):
        return failed(outcome.sentence)
    answer(outcome.sentence)
    return Exit.OK
