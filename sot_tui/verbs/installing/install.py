"""`sot-tui install`: put the script names into the comm home's `bin/` (LAY-02, UPG-02).

The wake line and the habits of sessions name `comm-poll.sh` and its like; each of them runs the verb of this client.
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
    """Install, and say what was written; the exit code is 0, 1 (another install stands there, or a fault) or 2."""
    given = options.read(argv, USAGE)
    if given.stray:
        return misused(USAGE, f"sot-tui install: {given.stray}")
    if {"--steward", "--no-steward"} <= given.values.keys():
        return misused(USAGE, "sot-tui install: give --steward or --no-steward, not both")
    steward = given.has("--steward") or (False if given.has("--no-steward") else None)
    home = home_here()
    if steward and (other := _other_steward(f"{home.path}/bin")):
        tell(f"sot-tui install: {other} is another program of that name and would be hidden; nothing was written")
        return Exit.FAILED
    try:
        done = scripts.install(home, probes.release(), force=given.has("--force"), steward=steward)
    except SotError as error:
        return failed(f"sot-tui install: {error.sentence}")
    if done.written:
        answer(f"wrote {len(done.written)} of {done.total} scripts to {done.folder}")
    else:
        answer(f"all {done.total} scripts are already in {done.folder}")
    if done.removed:
        answer(f"removed scripts that are no longer needed: {', '.join(done.removed)}")
    if done.folder not in os.environ.get("PATH", "").split(os.pathsep):
        tell(f'  so that agents find them, add it to PATH: export PATH="{done.folder}:$PATH"')
    name, found = program.of_the_scripts(os.environ)
    if not found:
        tell(f"  they run {name}, which is not on your PATH: {program.to_link(os.environ)}")
    return Exit.OK


def _other_steward(folder: str) -> str:
    """Return the `steward` that a shell would run here but for ours, which must not stand before it; empty for none."""
    path = os.environ.get("PATH", os.defpath).split(os.pathsep)
    others = os.pathsep.join(each for each in path if os.path.realpath(each) != os.path.realpath(folder))
    return program.on_path(scripts.STEWARD, {"PATH": others})
