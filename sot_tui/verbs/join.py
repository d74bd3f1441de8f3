"""`sot-tui join`: take a handle for this project (VRB-02 to VRB-05)."""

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
    """Join, and say as whom; the exit code is 0, 1 (failed), 2 (usage) or 3 (the slot is another project's)."""
    given = options.read(argv, USAGE)
    values, words, wrong = given.values, given.words, given.wrong
    if wrong or len(words) > 1:
        return misused(USAGE, f"comm-join.sh: {wrong or 'one handle only'}")
    name = values.get("--name", words[0] if words else "")
    if not name.strip() and ("--name" in values or words):
        return misused(USAGE, "comm-join.sh: a handle cannot be empty")
    expertise = values.get("--expertise", os.environ.get("SOT_COMM_EXPERTISE", ""))
    home, cwd = home_here(), identity.working_folder()
    with own_identity.for_join(home, os.environ, cwd, name) as environ:
        wish = joining.Wish(
            name or environ.get("SOT_COMM_NAME", ""),
            joining.expertise_in(expertise),
            given.has("--repin"),
            watched=_is_watched(),
        )
        outcome = joining.join(home, environ, cwd, wish)
    if isinstance(outcome, joining.NotJoined):
        tell(*outcome.notes)
        return outcome.code
    for line in outcome.lines():
        answer(line)
    tell(*outcome.notes)
    return Exit.OK


def _is_watched() -> bool:
    """Tell whether stderr goes to a terminal, or into one text with stdout."""
    try:
        return os.isatty(2) or os.path.sameopenfile(1, 2)
    except OSError:
        return False
