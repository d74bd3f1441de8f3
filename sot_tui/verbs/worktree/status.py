"""`sot-tui worktree-status`: list this repository's worktrees with their unmerged work and their agents.

It locks, fetches and writes nothing, so it needs no identity.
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
  sot-tui worktree-status --json      the same as JSON (docs/reference/json.md)

Usage: sot-tui worktree-status [--json]
"""
_SAYS = "comm-worktree-status.sh:"


def main(argv: list[str]) -> int:
    """Print the worktrees. Exits with 1 if there is no repository or something could not be read."""
    args = options.read(argv, USAGE)
    if args.stray:
        return misused(USAGE, f"{_SAYS} {args.stray}")
    cwd = identity.working_folder()
    try:
        repo = git.repository(cwd)
    except SotError as error:
        return failed(f"{_SAYS} {error.sentence}")
    home = home_here()
    snapshot = registry.read(home)
    readable = None if isinstance(snapshot, Unread) else snapshot
    states = [remove_worktree.state_of(repo, tree, readable, home.clock.now()) for tree in repo.linked]
    if args.has("--json"):
        entries = [_as_json(state, cwd) for state in states]
        say_json({"main": repo.main.path, "base": repo.main.branch or repo.main.head, "worktrees": entries})
    else:
        say("".join(_lines(state) for state in states) or f"{repo.main.path} has no other worktrees\n")
    return Exit.FAILED if any(state.fault for state in states) else Exit.OK


def _lines(state: State) -> str:
    tree = state.tree
    location = f"{tree.path}  {tree.branch or 'no branch'}"
    agents = "".join(f"  @{handle}{'' if handle in state.live else ' (stale)'}" for handle in state.handles)
    return f"{location}{agents}\n    {', '.join(_facts(state))}\n"


def _facts(state: State) -> list[str]:
    parts = []
    if state.changes is not None:
        changed, untracked, ignored = state.changes
        parts += [] if changed or untracked else ["clean"]
        parts += [f"{changed} changed"] * bool(changed) + [f"{untracked} untracked"] * bool(untracked)
        parts += [f"{ignored} ignored"] * bool(ignored)
    if state.ahead is not None and state.behind is not None:
        parts += [f"{state.ahead} ahead of {state.base}"] if state.ahead else [f"merged into {state.base}"]
        parts += ["squashed"] if state.unsaved == 0 else []
        parts += [f"{state.behind} behind"] if state.behind else []
    parts += [f"{state.busy} is in progress"] if state.busy else []
    parts += ["locked"] if state.tree.locked else []
    parts += [] if state.mark else ["not made by worktree-new"]
    return parts + ([f"not known: {state.fault}"] if state.fault else [])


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
