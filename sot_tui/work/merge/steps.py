"""Carrying out a plan: the check, then the merge, squash or pull request, then the clean-up.

Only the commit that the person was shown goes in, and only what they were shown is removed. The result is complete
before the target moves. Nothing is forced or reset, and only a pull request pushes.
"""

from __future__ import annotations

import os
from functools import partial

from sot_tui.base.errors import Refused, SotError, told_by
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import gh, git, project, remove_worktree
from sot_tui.work.merge import dry_run, fast_forward, plan as plans, wording
from sot_tui.work.merge.plan import MERGE, PULL_REQUEST, SQUASH

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from sot_tui.agents.occupant import Occupant
    from sot_tui.comm.home import Home
    from sot_tui.work.merge.plan import Plan, Wish

_TAIL_BYTES, _TAIL_LINES = 8000, 40
_LEAVING_LOOKS, _LEAVING_SECS = 50, 0.1
"""How long the processes of an ended agent get to leave its folder."""
_BODY_CHARS = 30_000


class Asker(NamedTuple):
    """What the dashboard or a shell provides. Each may raise SotError."""

    home: Home
    everybody: Callable[[], Sequence[Occupant]]
    end: Callable[[str], None]
    """Ends a row and removes it."""
    heard: Callable[[bytes], None]
    """Gets the check's output, as in `project.run`."""
    checked: Callable[[], None] = lambda: None
    """The last moment at which the merge can be called off."""


class Done(NamedTuple):
    """How it ended."""

    good: bool
    sentence: str
    task: str = ""
    """What the agent can be asked to do about a failure."""


def carry_out(asker: Asker, shown: Plan, wish: Wish) -> Done:
    """Do what a plan says, if it is still true."""
    try:
        if stopped := _in_the_way(shown, wish) or _failed_check(asker, shown, wish):
            return stopped
        asker.checked()
        plan = plans.make(asker.home, shown.source.path, asker.everybody(), shown.target)
        if plan.interrupted and not plan.held and wish.method != PULL_REQUEST:
            fast_forward.undo(plan.holder)
            plan = plans.make(asker.home, shown.source.path, asker.everybody(), shown.target)
        if plan.source != shown.source or len(plan.subjects) > len(shown.subjects):
            return Done(good=False, sentence=f"{shown.source.branch} has changed since you looked. Look again")
        if stopped := _in_the_way(plan, wish):
            return stopped
        if wish.method == PULL_REQUEST:
            return Done(good=True, sentence=_pull_request(plan, wish))
        said = _merge(plan, wish) if plan.subjects else wording.title(plan, wish)
    except (SotError, OSError) as error:
        return Done(good=False, sentence=told_by(error))
    try:
        if plan.was_squashed or (wish.method == SQUASH and plan.subjects):
            remove_worktree.keep(plan.source.path, remove_worktree.MERGED, plan.source.branch, plan.source.head)
        return Done(good=True, sentence=f"{said}. {_clean_up(asker, shown, plan)}" if wish.clean else said)
    except (SotError, OSError) as error:
        return Done(good=True, sentence=f"{said}. Its folder stays: {told_by(error)}")


def _in_the_way(plan: Plan, wish: Wish) -> Done | None:
    why = wording.obstacle(plan, wish)
    return Done(good=False, sentence=why, task=wording.task(plan)) if why else None


class Tail:
    """The end of a command's output."""

    def __init__(self) -> None:
        self._data = b""

    def add(self, data: bytes) -> None:
        """Take more output."""
        self._data = (self._data + data)[-_TAIL_BYTES:]

    def lines(self) -> list[str]:
        """Return its last lines, without colours. They are foreign text."""
        return project.output_lines(self._data)[-_TAIL_LINES:]


def _failed_check(asker: Asker, plan: Plan, wish: Wish) -> Done | None:
    tail = Tail()

    def heard(data: bytes) -> None:
        tail.add(data)
        asker.heard(data)

    command = plan.settings.check if wish.check and plan.subjects else ""
    if code := command and project.run(plan.source.path, command, heard):
        return Done(good=False, sentence=f"The check failed (exit {code})", task=wording.check_task(plan, tail.lines()))
    return None


def _merge(plan: Plan, wish: Wish) -> str:
    branch = plan.source.branch
    if wish.method == SQUASH and not plan.size:
        return f"{plan.target} already has the changes of {branch}"
    new = _commit(plan, wish)
    if plan.holder:
        fast_forward.land(plan.holder, plan.target, plan.onto, new, branch)
    else:
        git.text(plan.source.path, "update-ref", "-m", f"merge {branch}", f"refs/heads/{plan.target}", new, plan.onto)
    return f"{'Squashed' if wish.method == SQUASH else 'Merged'} {branch} into {plan.target}"


def _commit(plan: Plan, wish: Wish) -> str:
    """Return the commit that the target moves to, following git's settings `merge.ff` and `commit.gpgSign`."""
    top, branch, tip = plan.holder or plan.source.path, plan.source.branch, plan.source.head
    words = ["-p", plan.onto]
    if wish.method == MERGE:
        if not plan.behind and not wish.message and git.line(top, "config", "--bool", "merge.ff") != "false":
            return tip
        if git.line(top, "config", "merge.ff") == "only":
            raise Refused(f"The git setting merge.ff allows no merge commit. Squash, or have {branch} rebased")
        words, message = [*words, "-p", tip], wish.message or f"Merge branch '{branch}' into {plan.target}"
    else:
        message = f"{_message(plan, wish)}\n\n{dry_run.TRAILER}{tip}"
    if not git.run(top, "var", "GIT_COMMITTER_IDENT").ok:
        raise Refused("Git does not know who you are. Set user.name and user.email with git config")
    words += ["-S"] if git.line(top, "config", "--bool", "commit.gpgSign") == "true" else []
    return git.text(top, "commit-tree", *words, plan.result.tree, given=os.fsencode(f"{message}\n"))


def _message(plan: Plan, wish: Wish) -> str:
    """Return the person's message, else those of all commits, oldest first."""
    top, tip = plan.source.path, plan.source.head
    commits = (tip, "--not", plan.onto, *dry_run.squashed(partial(git.text, top), plan.onto, tip), "--")
    said = git.names(top, "log", "-z", "--no-show-signature", "--no-merges", "--reverse", "--format=%B", *commits)
    return wish.message or "\n\n* ".join(map(str.strip, said)) or plan.source.branch


def _pull_request(plan: Plan, wish: Wish) -> str:
    top, branch, remote = plan.source.path, plan.source.branch, plan.remote
    default = git.line(top, "symbolic-ref", "-q", f"refs/remotes/{remote}/HEAD")
    if branch in {"main", "master", default.removeprefix(f"refs/remotes/{remote}/")}:
        raise Refused(f"{branch} is a shared branch, so push it yourself")
    if not (asked := gh.run(top, "pr", "list", f"--head={branch}", "--json", "url")).ok:
        raise Refused(f"{asked.why}. Nothing was pushed")
    words = ("--no-follow-tags", "--recurse-submodules=check", "--", remote, f"{plan.source.head}:refs/heads/{branch}")
    pushed = git.run(top, "push", "--porcelain", *words, bound=git.WRITE_S, apart=True)
    if not pushed.ok:
        rejected = b"[rejected]" in pushed.out
        raise Refused(f"{remote} has other commits on {branch}. Pull them first" if rejected else pushed.why)
    title, _, body = _message(plan, wish)[:_BODY_CHARS].partition("\n")
    made = gh.run(
        top, "pr", "create", "--base", plan.target, "--head", branch, "--title", title, "--body", body.strip()
    )
    if made.ok:
        return f"Opened a pull request: {made.out.decode('utf-8', 'replace').strip()}"
    if "already exists" in made.why:
        return f"Pushed {branch} to its open pull request"
    raise Refused(f"Pushed {branch} to {remote}, but could not open a pull request: {made.why}")


def _clean_up(asker: Asker, shown: Plan, plan: Plan) -> str:
    source = plan.source
    if why := plan.stays or shown.stays:
        raise Refused(why)
    there, agreed = plans.occupants(source.path, asker.everybody()), {one.row for one in shown.rows}
    if busy := [one.name for one in there if one.in_turn or (one.row and not (one.at_rest and one.row in agreed))]:
        raise Refused(f"{busy[0]} has started working there")
    for row in sorted(agreed):
        try:
            asker.end(row)
        except Refused:
            if any(one.row == row for one in asker.everybody()):  # a side shell goes with its agent
                raise
    for _ in range(_LEAVING_LOOKS if agreed else 0):
        if not git.process_in(source.path):
            break
        asker.home.clock.sleep(_LEAVING_SECS)
    repo = git.repository(source.path)
    if source not in repo.linked:
        raise Refused(f"{source.branch} has changed since")
    if why := plans.why_kept(asker.home, repo, source, plan.target):
        raise Refused(why)
    why = remove_worktree.remove(repo, source)
    return f"Removed its worktree; the branch stays: {why}" if why else "Removed its worktree and branch"
