"""`sot-tui install`: write the `comm-*.sh` scripts to the comm home's `bin/` (LAY-02, UPG-02).

The wake prompt tells agents to run `comm-poll.sh`, and agents use the other scripts out of habit. Each one runs the
matching sot-tui verb.
"""

from __future__ import annotations

import os

from sot_tui.base import options, program
from sot_tui.base.errors import Exit, SotError
from sot_tui.comm.home import home_here
from sot_tui.setup import probes, scripts
from sot_tui.verbs.shared.console import answer, failed, misused, tell

USAGE = """\
Examples:
  sot-tui install               write comm-join.sh, comm-poll.sh and the other scripts to ~/.sot-comm/bin
  sot-tui install --force       overwrite scripts that another client installed
  sot-tui install --steward     also write steward, for hooks and services that call the notifier by that name

Usage: sot-tui install [--force] [--steward | --no-steward]

Agents started from the dashboard already have these scripts. For other agents, add bin/ to their PATH. Each script
runs the sot-tui on PATH, or $SOT_TUI_BIN if that is set. Another client's files are never removed. steward stays until
you pass --no-steward, and never replaces another program of that name.
"""


def main(argv: list[str]) -> int:
    """Install the scripts. Exit with 1 on an error or if another client's are in the way, and 2 on a usage error."""
    args = options.read(argv, USAGE)
    if args.stray:
        return misused(USAGE, f"sot-tui install: {args.stray}")
    if {"--steward", "--no-steward"} <= args.values.keys():
        return misused(USAGE, "sot-tui install: give --steward or --no-steward, not both")
    steward = args.has("--steward") or (False if args.has("--no-steward") else None)
    home = home_here()
    if steward and (other := _other_steward(f"{home.path}/bin")):
        tell(f"sot-tui install: {other} is another program of that name and would be hidden; nothing was written")
        return Exit.FAILED
    try:
        result = scripts.install(home, probes.release(), force=args.has("--force"), steward=steward)
    except SotError as error:
        return failed(f"sot-tui install: {error.sentence}")
    if result.written:
        answer(f"wrote {len(result.written)} of {result.total} scripts to {result.folder}")
    else:
        answer(f"all {result.total} scripts are already in {result.folder}")
    if result.removed:
        answer(f"removed scripts that are no longer needed: {', '.join(result.removed)}")
    if result.folder not in os.environ.get("PATH", "").split(os.pathsep):
        tell(f'  so that agents find them, add it to PATH: export PATH="{result.folder}:$PATH"')
    name, resolved = program.of_the_scripts(os.environ)
    if not resolved:
        tell(f"  they run {name}, which is not on your PATH: {program.to_link(os.environ)}")
    return Exit.OK


def _other_steward(folder: str) -> str:
    """Return the path of another `steward` on PATH, which ours must not shadow; "" if there is none."""
    path = os.environ.get("PATH", os.defpath).split(os.pathsep)
    others = os.pathsep.join(entry for entry in path if os.path.realpath(entry) != os.path.realpath(folder))
    return program.on_path(scripts.STEWARD, {"PATH": others})
