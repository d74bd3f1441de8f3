"""`sot-tui worktree-clean`: remove the worktrees that `worktree-new` made and whose work is in their base.

Nothing of a person's is ever removed: what holds a change, an untracked file or a commit of its own stays, and so does
what could not be looked at. Git is never told to force anything, so what comes up meanwhile stays as well.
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
    """Remove them, and say why others stay; the exit code is 0, 1 (one that was named stays, or a fault) or 2."""
    given = options.read(argv, USAGE)
    if given.wrong:
        return misused(USAGE, f"{_SAYS} {given.wrong}")
    wanted = given.words
    odd = next((word for word in wanted if not worktrees.is_shortname(word)), "")
    if odd:
        return misused(USAGE, f"{_SAYS} {odd} is neither an option nor a short name")
    home = home_here()
    here = who_am_i(home)
    if here.refusal:
        return failed(f"{_SAYS} {here.refusal}")
    book = registry.read(home)
    if isinstance(book, Unread):
        return failed("FAILED: the registry could not be read; nothing was removed")
    cwd = identity.working_folder()
    try:
        repo = git.repository(cwd)
    except SotError as error:
        return failed(f"{_SAYS} {error.sentence}")
    states = [remove_worktree.state_of(repo, tree, book, home.clock.now()) for tree in repo.linked]
    code = Exit.OK
    for missing in sorted(set(wanted) - {state.shortname for state in states}):
        tell(f"{_SAYS} there is no worktree {missing}")
        code = Exit.FAILED
    there = {state.tree.path: state for state in states}
    for state in worktrees.bases_last(states):
        if wanted and state.shortname not in wanted:
            continue
        why = worktrees.why_kept(state, cwd, named=bool(wanted), ignored=given.has("--ignored"))
        why = why or worktrees.based_on(state, there.values()) or remove_worktree.unseen(state.tree.path)
        why = why or _removed(repo, state, dry=given.has("--dry-run"))
        if why:
            answer(f"kept {state.tree.path}: {why}")
            code = Exit.FAILED if wanted else code
        else:
            del there[state.tree.path]
    return code


def _removed(repo: Repository, state: State, *, dry: bool) -> str:
    """Remove a worktree and its branch, or only say so; return why it stays when git refused."""
    tree = state.tree
    if dry:
        answer(f"would remove {tree.path} and {tree.branch}")
        return ""
    try:
        why = remove_worktree.remove(repo, tree)
    except SotError as error:
        return error.sentence
    answer(f"removed {tree.path}" + (f"; {tree.branch} stays: {why}" if why else f" and {tree.branch}"))
    for handle in state.handles:
        answer(f"  @{handle} is still listed: sot-tui leave --name {handle}")
    if os.path.lexists(tree.path):
        tell(f"{_SAYS} something is left at {tree.path}")
    return ""
