"""`sot-tui worktree-clean`: remove merged worktrees that `worktree-new` created.

The user's work is never removed: a worktree is kept if it has changes, untracked files or unmerged commits, or cannot
be inspected. Git is never run with `--force`, so changes made in the meantime are safe too.
"""

from __future__ import annotations

import os

from sot_tui.base import options
from sot_tui.base.errors import Exit, SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import registry
from sot_tui.comm.home import home_here
from sot_tui.comm.registry import Unread
from sot_tui.session import identity
from sot_tui.verbs.shared.console import answer, failed, misused, tell, who_am_i
from sot_tui.work import git, remove_worktree, worktrees

if TYPE_CHECKING:
    from sot_tui.work.git import Repository
    from sot_tui.work.worktrees import State

USAGE = """\
Examples:
  sot-tui worktree-clean              remove every worktree that has been merged
  sot-tui worktree-clean --dry-run    show what would be removed, and why the rest is kept
  sot-tui worktree-clean rotation     remove only this one

Usage: sot-tui worktree-clean [--dry-run] [--ignored] [SHORTNAME...]

  --dry-run    remove nothing
  --ignored    also remove worktrees that contain ignored files, such as build output or .env

Only worktrees created by worktree-new are removed, along with their branches. Uncommitted or unmerged work is kept.
"""
_SAYS = "comm-worktree-clean.sh:"


def main(argv: list[str]) -> int:
    """Remove merged worktrees, and print why others are kept.

    Exit codes: 0, 1 (an error, or a named worktree was kept), 2 (usage).
    """
    args = options.read(argv, USAGE)
    if args.wrong:
        return misused(USAGE, f"{_SAYS} {args.wrong}")
    wanted = args.words
    invalid = next((word for word in wanted if not worktrees.is_shortname(word)), "")
    if invalid:
        return misused(USAGE, f"{_SAYS} {invalid} is neither an option nor a short name")
    home = home_here()
    caller = who_am_i(home)
    if caller.refusal:
        return failed(f"{_SAYS} {caller.refusal}")
    snapshot = registry.read(home)
    if isinstance(snapshot, Unread):
        return failed("FAILED: the registry could not be read; nothing was removed")
    cwd = identity.working_folder()
    try:
        repo = git.repository(cwd)
    except SotError as error:
        return failed(f"{_SAYS} {error.sentence}")
    states = [remove_worktree.state_of(repo, tree, snapshot, home.clock.now()) for tree in repo.linked]
    code = Exit.OK
    for missing in sorted(set(wanted) - {state.shortname for state in states}):
        tell(f"{_SAYS} there is no worktree {missing}")
        code = Exit.FAILED
    remaining = {state.tree.path: state for state in states}
    for state in worktrees.bases_last(states):
        if wanted and state.shortname not in wanted:
            continue
        reason = worktrees.why_kept(state, cwd, named=bool(wanted), ignored=args.has("--ignored"))
        reason = reason or worktrees.based_on(state, remaining.values()) or remove_worktree.unseen(state.tree.path)
        reason = reason or _removed(repo, state, dry=args.has("--dry-run"))
        if reason:
            answer(f"kept {state.tree.path}: {reason}")
            code = Exit.FAILED if wanted else code
        else:
            del remaining[state.tree.path]
    return code


def _removed(repo: Repository, state: State, *, dry: bool) -> str:
    """Remove a worktree and its branch, unless this is a dry run. Return git's error, or "" on success."""
    tree = state.tree
    if dry:
        answer(f"would remove {tree.path} and {tree.branch}")
        return ""
    try:
        reason = remove_worktree.remove(repo, tree)
    except SotError as error:
        return error.sentence
    answer(f"removed {tree.path}" + (f"; {tree.branch} stays: {reason}" if reason else f" and {tree.branch}"))
    for handle in state.handles:
        answer(f"  @{handle} is still listed: sot-tui leave --name {handle}")
    if os.path.lexists(tree.path):
        tell(f"{_SAYS} something is left at {tree.path}")
    return ""
