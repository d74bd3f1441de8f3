"""`sot-tui join`: register this session under a handle, so it can exchange messages (VRB-02 to VRB-05)."""

from __future__ import annotations

import os

from sot_tui.base import options
from sot_tui.base.errors import Exit
from sot_tui.comm.home import home_here
from sot_tui.session import identity, joining, own_identity
from sot_tui.verbs.shared.console import answer, misused, tell

USAGE = """\
Examples:
  sot-tui join                                      join as <project>-<machine>
  sot-tui join --name Docs-box                      choose the name yourself
  sot-tui join --expertise 'files, rust backend'    tell others what to ask you about

Usage: sot-tui join [--name HANDLE | HANDLE] [--expertise 'A, B'] [--repin]

  --name HANDLE         the name to use; overrides $SOT_COMM_NAME and the name from the last join
  --expertise 'A, B'    topics that other agents see in the list (default: $SOT_COMM_EXPERTISE)
  --repin               overwrite an identity file that belongs to a different project

Each agent and each terminal that joins keeps its own name; a second one in a project is <project>-term-<machine>.
Scripts without a terminal share one. To give a script its own: export SOT_COMM_SELF_FILE=~/.sot-comm/self/NAME.txt
"""


def main(argv: list[str]) -> int:
    """Join and print the handle. Exit codes: 0, 1 (failed), 2 (usage), 3 (another project's identity file)."""
    args = options.read(argv, USAGE)
    values, operands, error = args.values, args.words, args.wrong
    if error or len(operands) > 1:
        return misused(USAGE, f"comm-join.sh: {error or 'one handle only'}")
    name = values.get("--name", operands[0] if operands else "")
    if not name.strip() and ("--name" in values or operands):
        return misused(USAGE, "comm-join.sh: a handle cannot be empty")
    expertise = values.get("--expertise", os.environ.get("SOT_COMM_EXPERTISE", ""))
    home, cwd = home_here(), identity.working_folder()
    with own_identity.for_join(home, os.environ, cwd, name) as environ:
        request = joining.Wish(
            name or environ.get("SOT_COMM_NAME", ""),
            joining.expertise_in(expertise),
            args.has("--repin"),
            watched=_is_watched(),
        )
        outcome = joining.join(home, environ, cwd, request)
    if isinstance(outcome, joining.NotJoined):
        tell(*outcome.notes)
        return outcome.code
    for line in outcome.lines():
        answer(line)
    tell(*outcome.notes)
    return Exit.OK


def _is_watched() -> bool:
    """Return whether stderr is a terminal or is merged with stdout."""
    try:
        return os.isatty(2) or os.path.sameopenfile(1, 2)
    except OSError:
        return False
