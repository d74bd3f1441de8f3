"""`sot-tui worktree-sync`: remind agents whose worktree is behind its base, or merge the base into this one.

If the registry is unreadable, the failure line ends in `nobody was reminded` (WRI-19). A reminder is a message, so the
sender needs a verified handle. A merge requires a clean worktree, and is aborted at once if it conflicts.
"""

from __future__ import annotations

import os

from sot_tui.base import options
from sot_tui.base.errors import Exit, SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import registry
from sot_tui.comm.home import home_here
from sot_tui.comm.registry import Unread
from sot_tui.session import identity, routes
from sot_tui.verbs.shared.console import answer, failed, misused, tell, who_am_i
from sot_tui.work import git

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.session.identity import Context
    from sot_tui.work.worktrees import State

USAGE = """\
Examples:
  sot-tui worktree-sync            message each agent whose worktree is behind its base branch
  sot-tui worktree-sync --merge    merge the base branch into the current worktree

Usage: sot-tui worktree-sync [--merge]

--merge refuses to run with uncommitted changes or during a merge or rebase. If there are conflicts, it is undone.
"""
_SAYS = "comm-worktree-sync.sh:"
_UNREAD = "FAILED: the registry could not be read; nobody was reminded"


def main(argv: list[str]) -> int:
    """Send reminders, or merge. Exit codes: 0, 1 (partly or wholly failed), 2 (usage)."""
    args = options.read(argv, USAGE)
    if args.stray:
        return misused(USAGE, f"{_SAYS} {args.stray}")
    home = home_here()
    caller = who_am_i(home)
    if caller.refusal:
        return failed(f"{_SAYS} {caller.refusal}")
    try:
        return _merge(home, caller) if args.has("--merge") else _remind(home, caller)
    except SotError as error:
        return failed(f"{_SAYS} {error.sentence}")


def _remind(home: Home, caller: Context) -> Exit:
    snapshot = registry.read(home)
    if isinstance(snapshot, Unread):
        return failed(_UNREAD)
    error = identity.sender_fault(caller)
    if error:
        return failed(f"FAILED: {error}; nobody was reminded")
    repo = git.repository(identity.working_folder())
    code, reminded = Exit.OK, 0
    for tree in repo.linked:
        state = git.state_of(repo, tree, snapshot, home.clock.now())
        if state.behind is None:
            tell(f"{_SAYS} {tree.path} could not be read: {state.fault}")
            code = Exit.FAILED
            continue
        for handle in state.handles if state.behind else ():
            if handle == caller.name:
                continue
            if handle not in state.live:
                answer(f"  @{handle} is not live, and {state.behind} behind {state.base}")
                continue
            outcome = routes.send(home, caller.name, caller.project.repo, handle, _words(state))
            if isinstance(outcome, routes.Failed):
                tell(outcome.sentence)
                code = Exit.FAILED
                continue
            answer(f"  filed -> @{handle}")
            reminded += 1
    answer(f"Reminded {reminded} session(s).")
    registry.touch(home, caller.name)
    return code


def _words(state: State) -> str:
    return (
        f"{state.base} moved on: {state.tree.branch or state.tree.path} is {state.behind} commit(s) behind it. At a "
        "good point, and with all you have committed, run comm-worktree-sync.sh --merge there."
    )


def _merge(home: Home, caller: Context) -> Exit:
    """Merge the base branch into the current worktree."""
    repo = git.repository(identity.working_folder())
    folder = os.path.realpath(caller.project.folder)
    tree = next((linked for linked in repo.linked if os.path.realpath(linked.path) == folder), None)
    if tree is None:
        return failed(f"{_SAYS} this is not a worktree; nothing was merged")
    snapshot = registry.read(home)
    state = git.state_of(repo, tree, None if isinstance(snapshot, Unread) else snapshot, home.clock.now())
    reason = _unmergeable(state)
    if reason:
        return failed(f"{_SAYS} {reason}; nothing was merged")
    if not state.behind:
        answer(f"{tree.branch} is up to date with {state.base}")
        return Exit.OK
    overwritten = git.covered(tree.path, state.base)
    if overwritten:
        return failed(f"{_SAYS} {state.base} would overwrite {overwritten} (not committed); nothing was merged")
    merged = git.run(
        tree.path, "-c", "merge.autoStash=false", "merge", "--no-edit", "--quiet", git.as_ref(state.base),
        bound=git.WRITE_S,
    )  # fmt: skip
    if merged.ok:
        answer(f"merged {state.base} into {tree.branch}: {state.behind} commit(s)")
        return Exit.OK
    if _is_merging(tree.path):
        aborted = git.run(tree.path, "merge", "--abort", bound=git.WRITE_S)
        if not aborted.ok:
            tell(f"{_SAYS} the merge conflicts and could not be undone: {aborted.why}; it is open in {tree.path}")
            return Exit.FAILED
        return failed(f"{_SAYS} {state.base} conflicts with {tree.branch}, so the merge was undone; merge it by hand")
    return failed(f"{_SAYS} {merged.why}")


def _unmergeable(state: State) -> str:
    if state.changes is None or state.behind is None:
        return f"the worktree could not be read: {state.fault}"
    if not state.tree.branch:
        return "the worktree is on no branch"
    if state.busy:
        return f"{state.busy} is in progress here"
    return "there are uncommitted changes" if state.changes.changed else ""


def _is_merging(path: str) -> bool:
    return os.path.lexists(f"{git.git_folder(path)}/MERGE_HEAD")
