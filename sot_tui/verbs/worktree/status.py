"""`sot-tui worktree-status`: every worktree of this repository, what is in it that its base has not, and who is there.

It only looks: nothing is locked, stamped, fetched or written, so it needs no identity.
"""

from __future__ import annotations

from sot_tui.base import options
from sot_tui.base.errors import Exit, SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import registry
from sot_tui.comm.home import home_here
from sot_tui.comm.registry import Unread
from sot_tui.session import identity
from sot_tui.verbs.shared.console import failed, misused, say, say_json
from sot_tui.work import git, remove_worktree, worktrees

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.work.worktrees import State

USAGE = """\
Examples:
  sot-tui worktree-status             list the worktrees with their changes and unmerged commits
  sot-tui worktree-status --json      the same as JSON (docs/json.md)

Usage: sot-tui worktree-status [--json]
"""
_SAYS = "comm-worktree-status.sh:"


def main(argv: list[str]) -> int:
    """Print the worktrees; the exit code is 0, or 1 when there is no repository or something could not be read."""
    given = options.read(argv, USAGE)
    if given.stray:
        return misused(USAGE, f"{_SAYS} {given.stray}")
    cwd = identity.working_folder()
    try:
        repo = git.repository(cwd)
    except SotError as error:
        return failed(f"{_SAYS} {error.sentence}")
    home = home_here()
    book = registry.read(home)
    known = None if isinstance(book, Unread) else book
    states = [remove_worktree.state_of(repo, tree, known, home.clock.now()) for tree in repo.linked]
    if given.has("--json"):
        shown = [_as_json(state, cwd) for state in states]
        say_json({"main": repo.main.path, "base": repo.main.branch or repo.main.head, "worktrees": shown})
    else:
        say("".join(_lines(state) for state in states) or f"{repo.main.path} has no other worktrees\n")
    return Exit.FAILED if any(state.fault for state in states) else Exit.OK


def _lines(state: State) -> str:
    tree = state.tree
    where = f"{tree.path}  {tree.branch or 'no branch'}"
    who = "".join(f"  @{handle}{'' if handle in state.live else ' (stale)'}" for handle in state.handles)
    return f"{where}{who}\n    {', '.join(_facts(state))}\n"


def _facts(state: State) -> list[str]:
    found = []
    if state.changes is not None:
        changed, untracked, ignored = state.changes
        found += [] if changed or untracked else ["clean"]
        found += [f"{changed} changed"] * bool(changed) + [f"{untracked} untracked"] * bool(untracked)
        found += [f"{ignored} ignored"] * bool(ignored)
    if state.ahead is not None and state.behind is not None:
        found += [f"{state.ahead} ahead of {state.base}"] if state.ahead else [f"merged into {state.base}"]
        found += ["squashed"] if state.unsaved == 0 else []
        found += [f"{state.behind} behind"] if state.behind else []
    found += [f"{state.busy} is in progress"] if state.busy else []
    found += ["locked"] if state.tree.locked else []
    found += [] if state.mark else ["not made by worktree-new"]
    return found + ([f"not known: {state.fault}"] if state.fault else [])


def _as_json(state: State, cwd: str) -> dict[str, Any]:
    changed, untracked, ignored = state.changes or (None, None, None)
    return {
        "path": state.tree.path,
        "shortname": state.shortname or None,
        "branch": state.tree.branch or None,
        "made_here": state.mark is not None,
        "base": state.base,
        "changed": changed,
        "untracked": untracked,
        "ignored": ignored,
        "ahead": state.ahead,
        "behind": state.behind,
        "merged": state.merged,
        "busy": state.busy or None,
        "locked": state.tree.locked,
        "handles": list(state.handles),
        "live": list(state.live),
        "stays": worktrees.why_kept(state, cwd, named=True, ignored=False) or None,
        "fault": state.fault or None,
    }
