"""Works out what a merge would do: the commits, the conflicts, what blocks it, and what is removed afterwards.

Planning changes no file, index or ref. The plan is computed again just before the merge.
"""

from __future__ import annotations

import os
from contextlib import suppress
from functools import partial

from sot_tui.base.errors import Refused, SotError, told_by
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import registry
from sot_tui.work import checkout, gh, git, project, remove_worktree, worktrees
from sot_tui.work.merge import dry_run, fast_forward

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.agents.occupant import Occupant
    from sot_tui.comm.home import Home
    from sot_tui.work.git import Repository
    from sot_tui.work.worktrees import Changes, Tree

MERGE, SQUASH, PULL_REQUEST = "merge", "squash", "pr"
METHODS = (MERGE, SQUASH, PULL_REQUEST)


class Wish(NamedTuple):
    """The options that the user chose for a merge."""

    method: str
    clean: bool = True
    check: bool = True
    message: str = ""


class Plan(NamedTuple):
    """Everything that is known about a merge before it runs. All of its strings are untrusted."""

    repo: Repository
    source: Tree
    target: str
    onto: str
    """The target branch's commit."""
    settings: project.Settings
    subjects: tuple[str, ...]
    """The subjects of the commits to merge, oldest first."""
    was_squashed: bool
    behind: int
    result: dry_run.Trial
    size: str
    loose: Changes
    """The source worktree's uncommitted changes."""
    holder: str
    """The folder in which the target branch is checked out, or ""."""
    held: str
    """Why the target cannot be merged into now and what to do about it, or ""."""
    interrupted: bool
    rows: tuple[Occupant, ...]
    """The rows that will be ended when the worktree is removed."""
    stays: str
    """Why the worktree would be kept after the merge, or ""."""
    remote: str
    """The remote to push a pull request to. Empty if none can be opened."""
    unpushed: int
    """Number of the target's commits that a pull request would also publish."""

    @property
    def method(self) -> str:
        """The default merge method, used unless the user chooses another."""
        return (self.settings.method if self.subjects else "") or MERGE


def make(home: Home, folder: str, all_occupants: Sequence[Occupant], into: str = "") -> Plan:
    """Plan the merge of the branch that is checked out in `folder`. Raises SotError if there is nothing to merge."""
    try:
        return _made(home, _source(folder, into), all_occupants)
    except OSError as error:
        raise Refused(told_by(error)) from error


def _source(folder: str, into: str) -> checkout.Checkout:
    try:
        work_tree = checkout.of(folder)
    except SotError as error:
        raise Refused(f"Nothing to merge in {folder}: {error.sentence}") from error
    if operation := worktrees.busy_with(os.listdir(work_tree.git_folder)):
        raise Refused(f"{operation.capitalize()} is under way in {work_tree.top}. Finish or abort it first")
    if not work_tree.head or not work_tree.branch:
        raise Refused(
            f"Nothing to merge in {work_tree.top}: {'its head is detached' if work_tree.head else 'no commits'}"
        )
    if (into or work_tree.base) in {"", work_tree.branch}:
        raise Refused(f"{work_tree.branch} has no base to merge into. Name another branch with sot-tui merge --into")
    return work_tree._replace(base=into or work_tree.base)


def _made(home: Home, work_tree: checkout.Checkout, all_occupants: Sequence[Occupant]) -> Plan:
    top, tip, target = work_tree.top, work_tree.head, work_tree.base
    onto = git.line(top, "show-ref", "--verify", "--hash", f"refs/heads/{target}")
    if not onto:
        raise Refused(f"There is no branch {target}")
    if not (fork := git.line(top, "merge-base", onto, tip)):
        hint = " in this shallow clone. Run git fetch --unshallow" if "shallow" in work_tree.notes else ""
        raise Refused(f"{work_tree.branch} and {target} have no commit in common{hint}")
    repo = _repository(work_tree)
    listed = next((tree for tree in repo.linked if os.path.realpath(tree.path) == top), worktrees.Tree(top))
    source = listed._replace(branch=work_tree.branch, head=tip)
    settings = project.settings(repo.main.path)
    if settings.method not in {"", *METHODS}:
        raise Refused(f"The git setting sot-tui.method must be merge, squash or pr, not {settings.method}")
    earlier = dry_run.squashed(partial(git.text, top), onto, tip)
    log = git.text(top, "rev-list", "--reverse", "--format=>%s", tip, "--not", onto, *earlier, "--")
    subjects = tuple(line[1:] for line in log.split("\n") if line.startswith(">"))
    target_folder, target_blocker = _holder(repo, target, tip, all_occupants)
    result = dry_run.merge(target_folder or top, onto, tip, earlier) if subjects else dry_run.Trial(onto)
    size = git.text(top, "diff-tree", "-r", "-M", "--shortstat", *((onto, result.tree) if result.tree else (fork, tip)))
    present = occupants(source.path, all_occupants)
    rows = tuple(occupant for occupant in present if occupant.row)
    busy = next((occupant for occupant in present if occupant.in_turn or (occupant.row and not occupant.at_rest)), None)
    keep_reason = (
        f"{busy.name} {'is still working' if busy.in_turn else 'may still be busy; end it first'}" if busy else ""
    )
    remote = _remote(top, work_tree.branch) if gh.installed() else ""
    unpushed = remote and git.line(top, "rev-list", "--count", f"refs/remotes/{remote}/{target}..{fork}", "--")
    return Plan(
        repo, source, target, onto, settings, subjects, bool(earlier),
        behind=int(git.text(top, "rev-list", "--count", f"{tip}..{onto}", "--")),
        result=result, size=size, loose=_loose(top), holder=target_folder, held=target_blocker,
        interrupted=bool(target_folder and fast_forward.interrupted(target_folder)), rows=rows,
        stays=keep_reason or why_kept(home, repo, source, target, rows), remote=remote, unpushed=int(unpushed or 0),
    )  # fmt: skip


def _repository(work_tree: checkout.Checkout) -> Repository:
    """Return a checkout's repository, correcting the main path: for a submodule, git lists its git folder instead."""
    repo = git.repository(work_tree.top)
    top = "" if repo.main.bare else git.line(repo.main.path, "rev-parse", "--show-toplevel")
    return repo._replace(main=repo.main._replace(path=top or repo.main.path))


def why_kept(home: Home, repo: Repository, tree: Tree, target: str, ending: Sequence[Occupant] | None = None) -> str:
    """Return why `worktree-clean` would keep a worktree, or "".

    With `ending`, assume that the merge is done and that those occupants have ended.
    """
    if all(tree.path != other.path for other in repo.linked):
        return "it is the project's main folder"
    sessions = registry.read(home)
    state = remove_worktree.state_of(
        repo, tree, None if isinstance(sessions, registry.Unread) else sessions, home.clock.now(), target
    )
    if ending is not None:
        handles = {item.handle for item in ending}
        state = state._replace(unsaved=0, live=tuple(item for item in state.live if item not in handles))
    cwd = "/"
    with suppress(OSError):
        cwd = os.getcwd()
    reasons = [worktrees.why_kept(state, cwd, named=True, ignored=True)]
    if state.holding and state.mark:
        reasons.append(f"it has ignored files that exist only there: {worktrees.some(state.holding)}")
    if any(reasons):
        return "; ".join(filter(None, reasons))
    others = (state._replace(tree=other, base=git.noted_base(other.path)) for other in repo.linked)
    return worktrees.based_on(state, others) or remove_worktree.unseen(tree.path, [item.row for item in ending or ()])


def occupants(top: str, all_occupants: Sequence[Occupant]) -> list[Occupant]:
    """Return the agents and shells that are working in a checkout, excluding those in a nested checkout."""

    def checkout_root(folder: str) -> str:
        folder = os.path.realpath(folder) if os.path.isabs(folder) and os.path.isdir(folder) else "/"
        while folder != "/" and not os.path.lexists(f"{folder}/.git"):
            folder = os.path.dirname(folder)
        return folder

    return [occupant for occupant in all_occupants if checkout_root(occupant.folder) == os.path.realpath(top)]


def _loose(top: str) -> Changes:
    return worktrees.counted(os.fsencode(git.text(top, "status", "--porcelain=v1", "-z", "--untracked-files=normal")))


def _holder(repo: Repository, target: str, tip: str, all_occupants: Sequence[Occupant]) -> tuple[str, str]:
    """Return the folder in which the target branch is checked out, and any reason why it cannot be merged there."""
    trees = [
        item for item in (repo.main, *repo.linked) if not item.bare and (item.branch or _left_branch(item)) == target
    ]
    if not trees:
        return "", ""
    top = trees[0].path
    prefix = f"{target} is checked out in {top}"
    if len(trees) > 1:
        return "", f"{prefix} and in {trees[1].path}. Switch one of them to another branch"
    if trees[0].missing or not os.path.isdir(top):
        return "", f"{prefix}, which is gone. Bring it back, or run git worktree prune"
    present, git_folder = occupants(top, all_occupants), git.git_folder(top)
    if working := [item.name for item in present if item.in_turn]:
        return top, f"{prefix}, where {working[0]} is working. Merge when its turn has ended"
    prefix += f" (used by {present[0].name})" if present else ""
    if operation := worktrees.busy_with(os.listdir(git_folder)):
        return top, f"{prefix}, where {operation} is under way. Finish or abort it first"
    if os.path.lexists(f"{git_folder}/index.lock"):
        return top, f"{prefix}, which git has locked. If no git is running there, delete {git_folder}/index.lock"
    if fast_forward.interrupted(top):
        return top, ""
    if _loose(top).changed:
        return top, f"{prefix}, which has uncommitted changes. Commit or stash them first"
    name = git.covered(top, tip)
    return top, name and f"{prefix}, where the merge would overwrite {name}. Move it away first"


def _left_branch(tree: Tree) -> str:
    """Return the branch that a detached head returns to after its rebase or bisection, or ""."""
    git_folder = git.git_folder(tree.path)
    for name in ("rebase-merge/head-name", "rebase-apply/head-name", "BISECT_START"):
        with suppress(FileNotFoundError), open(f"{git_folder}/{name}", "rb") as file:
            return os.fsdecode(file.read()).strip().removeprefix("refs/heads/")
    return ""


def _remote(top: str, branch: str) -> str:
    remotes = git.line(top, "remote").split()
    keys = (f"branch.{branch}.pushRemote", "remote.pushDefault", f"branch.{branch}.remote") if remotes[1:] else ()
    candidates = (*(git.line(top, "config", key) for key in keys), "origin") if keys else remotes
    return next((name for name in candidates if name in remotes), "")
