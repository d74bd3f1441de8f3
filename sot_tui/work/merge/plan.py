"""What a merge would do: what goes where, what conflicts, who is in the way, what is removed and what stays.

Making a plan changes no file, index or ref. It is made again just before the merge.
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
    """What the person chooses."""

    method: str
    clean: bool = True
    check: bool = True
    message: str = ""


class Plan(NamedTuple):
    """The facts of one merge. Every text in it is foreign."""

    repo: Repository
    source: Tree
    target: str
    onto: str
    """The target's commit."""
    settings: project.Settings
    subjects: tuple[str, ...]
    """Of the commits that go in, oldest first."""
    was_squashed: bool
    behind: int
    result: dry_run.Trial
    size: str
    loose: Changes
    """What the source has not committed."""
    holder: str
    """Where the target is checked out, if anywhere."""
    held: str
    """Why it cannot be merged into now, and what to do."""
    interrupted: bool
    rows: tuple[Occupant, ...]
    """Those that end with the worktree."""
    stays: str
    """Why the worktree would stay after the merge."""
    remote: str
    """Where a pull request would be pushed; empty if none can be made."""
    unpushed: int
    """Commits of the target that a pull request would publish too."""

    @property
    def method(self) -> str:
        """Return the method to use unless the person chooses one."""
        return (self.settings.method if self.subjects else "") or MERGE


def make(home: Home, folder: str, everybody: Sequence[Occupant], into: str = "") -> Plan:
    """Return the plan for the branch of a folder; raises SotError where there is nothing to plan."""
    try:
        return _made(home, _source(folder, into), everybody)
    except OSError as error:
        raise Refused(told_by(error)) from error


def _source(folder: str, into: str) -> checkout.Checkout:
    try:
        found = checkout.of(folder)
    except SotError as error:
        raise Refused(f"Nothing to merge in {folder}: {error.sentence}") from error
    if busy := worktrees.busy_with(os.listdir(found.git_folder)):
        raise Refused(f"{busy.capitalize()} is under way in {found.top}. Finish or abort it first")
    if not found.head or not found.branch:
        raise Refused(f"Nothing to merge in {found.top}: {'its head is detached' if found.head else 'no commits'}")
    if (into or found.base) in {"", found.branch}:
        raise Refused(f"{found.branch} has no base to merge into. Name another branch with sot-tui merge --into")
    return found._replace(base=into or found.base)


def _made(home: Home, found: checkout.Checkout, everybody: Sequence[Occupant]) -> Plan:
    top, tip, target = found.top, found.head, found.base
    onto = git.line(top, "show-ref", "--verify", "--hash", f"refs/heads/{target}")
    if not onto:
        raise Refused(f"There is no branch {target}")
    if not (fork := git.line(top, "merge-base", onto, tip)):
        hint = " in this shallow clone. Run git fetch --unshallow" if "shallow" in found.notes else ""
        raise Refused(f"{found.branch} and {target} have no commit in common{hint}")
    repo = _repository(found)
    listed = next((tree for tree in repo.linked if os.path.realpath(tree.path) == top), worktrees.Tree(top))
    source = listed._replace(branch=found.branch, head=tip)
    settings = project.settings(repo.main.path)
    if settings.method not in {"", *METHODS}:
        raise Refused(f"The git setting sot-tui.method must be merge, squash or pr, not {settings.method}")
    earlier = dry_run.squashed(partial(git.text, top), onto, tip)
    log = git.text(top, "rev-list", "--reverse", "--format=>%s", tip, "--not", onto, *earlier, "--")
    subjects = tuple(line[1:] for line in log.split("\n") if line.startswith(">"))
    holder, held = _holder(repo, target, tip, everybody)
    result = dry_run.merge(holder or top, onto, tip, earlier) if subjects else dry_run.Trial(onto)
    size = git.text(top, "diff-tree", "-r", "-M", "--shortstat", *((onto, result.tree) if result.tree else (fork, tip)))
    there = occupants(source.path, everybody)
    rows = tuple(one for one in there if one.row)
    busy = next((one for one in there if one.in_turn or (one.row and not one.at_rest)), None)
    stays = f"{busy.name} {'is still working' if busy.in_turn else 'may still be busy; end it first'}" if busy else ""
    remote = _remote(top, found.branch) if gh.installed() else ""
    unpushed = remote and git.line(top, "rev-list", "--count", f"refs/remotes/{remote}/{target}..{fork}", "--")
    return Plan(
        repo, source, target, onto, settings, subjects, bool(earlier),
        behind=int(git.text(top, "rev-list", "--count", f"{tip}..{onto}", "--")),
        result=result, size=size, loose=_loose(top), holder=holder, held=held,
        interrupted=bool(holder and fast_forward.interrupted(holder)), rows=rows,
        stays=stays or why_kept(home, repo, source, target, rows), remote=remote, unpushed=int(unpushed or 0),
    )  # fmt: skip


def _repository(found: checkout.Checkout) -> Repository:
    """Return the repository. For a submodule git lists its git folder in place of its main checkout."""
    repo = git.repository(found.top)
    top = "" if repo.main.bare else git.line(repo.main.path, "rev-parse", "--show-toplevel")
    return repo._replace(main=repo.main._replace(path=top or repo.main.path))


def why_kept(home: Home, repo: Repository, tree: Tree, target: str, ending: Sequence[Occupant] | None = None) -> str:
    """Return why a worktree stays by the rules of `worktree-clean`; with `ending`, once merged and those have ended."""
    if all(tree.path != other.path for other in repo.linked):
        return "it is the project's main folder"
    book = registry.read(home)
    state = remove_worktree.state_of(
        repo, tree, None if isinstance(book, registry.Unread) else book, home.clock.now(), target
    )
    if ending is not None:
        handles = {one.handle for one in ending}
        state = state._replace(unsaved=0, live=tuple(one for one in state.live if one not in handles))
    cwd = "/"
    with suppress(OSError):
        cwd = os.getcwd()
    reasons = [worktrees.why_kept(state, cwd, named=True, ignored=True)]
    if state.holding and state.mark:
        reasons.append(f"it has ignored files that exist only there: {worktrees.some(state.holding)}")
    if any(reasons):
        return "; ".join(filter(None, reasons))
    others = (state._replace(tree=other, base=git.noted_base(other.path)) for other in repo.linked)
    return worktrees.based_on(state, others) or remove_worktree.unseen(tree.path, [one.row for one in ending or ()])


def occupants(top: str, everybody: Sequence[Occupant]) -> list[Occupant]:
    """Return who is in a checkout itself, and not in another one that lies inside it."""

    def top_of(folder: str) -> str:
        folder = os.path.realpath(folder) if os.path.isabs(folder) and os.path.isdir(folder) else "/"
        while folder != "/" and not os.path.lexists(f"{folder}/.git"):
            folder = os.path.dirname(folder)
        return folder

    return [one for one in everybody if top_of(one.folder) == os.path.realpath(top)]


def _loose(top: str) -> Changes:
    return worktrees.counted(os.fsencode(git.text(top, "status", "--porcelain=v1", "-z", "--untracked-files=normal")))


def _holder(repo: Repository, target: str, tip: str, everybody: Sequence[Occupant]) -> tuple[str, str]:
    """Return where the target is checked out, and why it cannot be merged there."""
    trees = [one for one in (repo.main, *repo.linked) if not one.bare and (one.branch or _left_branch(one)) == target]
    if not trees:
        return "", ""
    top = trees[0].path
    where = f"{target} is checked out in {top}"
    if len(trees) > 1:
        return "", f"{where} and in {trees[1].path}. Switch one of them to another branch"
    if trees[0].missing or not os.path.isdir(top):
        return "", f"{where}, which is gone. Bring it back, or run git worktree prune"
    there, own = occupants(top, everybody), git.git_folder(top)
    if working := [one.name for one in there if one.in_turn]:
        return top, f"{where}, where {working[0]} is working. Merge when its turn has ended"
    where += f" (used by {there[0].name})" if there else ""
    if busy := worktrees.busy_with(os.listdir(own)):
        return top, f"{where}, where {busy} is under way. Finish or abort it first"
    if os.path.lexists(f"{own}/index.lock"):
        return top, f"{where}, which git has locked. If no git is running there, delete {own}/index.lock"
    if fast_forward.interrupted(top):
        return top, ""
    if _loose(top).changed:
        return top, f"{where}, which has uncommitted changes. Commit or stash them first"
    name = git.covered(top, tip)
    return top, name and f"{where}, where the merge would overwrite {name}. Move it away first"


def _left_branch(tree: Tree) -> str:
    """Return the branch that a detached head comes back to after its rebase or bisection."""
    own = git.git_folder(tree.path)
    for name in ("rebase-merge/head-name", "rebase-apply/head-name", "BISECT_START"):
        with suppress(FileNotFoundError), open(f"{own}/{name}", "rb") as file:
            return os.fsdecode(file.read()).strip().removeprefix("refs/heads/")
    return ""


def _remote(top: str, branch: str) -> str:
    remotes = git.line(top, "remote").split()
    keys = (f"branch.{branch}.pushRemote", "remote.pushDefault", f"branch.{branch}.remote") if remotes[1:] else ()
    wanted = (*(git.line(top, "config", key) for key in keys), "origin") if keys else remotes
    return next((name for name in wanted if name in remotes), "")
