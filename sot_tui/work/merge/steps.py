"""Executes a merge plan: the check command, then the merge, squash or pull request, then the clean-up.

Only the commit that the user was shown is merged, and only what they were shown is removed. The result is complete
before the target branch moves. Nothing is forced or reset, and only a pull request pushes.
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
"""How long to wait for an ended agent's processes to leave its folder."""
_BODY_CHARS = 30_000


class Asker(NamedTuple):
    """The comm home and callbacks that the dashboard or the CLI supplies to a merge. Each may raise SotError."""

    home: Home
    everybody: Callable[[], Sequence[Occupant]]
    end: Callable[[str], None]
    """Stops an agent's row and removes it, given its id."""
    heard: Callable[[bytes], None]
    """Receives the check command's output, as in `project.run_shell_command`."""
    checked: Callable[[], None] = lambda: None
    """Called after the check. This is the last chance to cancel the merge, by raising."""


class Done(NamedTuple):
    """The result of a merge, with a message for the user."""

    good: bool
    sentence: str
    task: str = ""
    """A prompt that asks the agent to fix the failure, or ""."""


def carry_out(context: Asker, shown: Plan, options: Wish) -> Done:
    """Execute the merge plan that the user was shown, after checking that it is still accurate."""
    try:
        if failure := _in_the_way(shown, options) or _failed_check(context, shown, options):
            return failure
        context.checked()
        plan = plans.make(context.home, shown.source.path, context.everybody(), shown.target)
        if plan.interrupted and not plan.held and options.method != PULL_REQUEST:
            fast_forward.undo(plan.holder)
            plan = plans.make(context.home, shown.source.path, context.everybody(), shown.target)
        if plan.source != shown.source or len(plan.subjects) > len(shown.subjects):
            return Done(good=False, sentence=f"{shown.source.branch} has changed since you looked. Look again")
        if failure := _in_the_way(plan, options):
            return failure
        if options.method == PULL_REQUEST:
            return Done(good=True, sentence=_pull_request(plan, options))
        summary = _merge(plan, options) if plan.subjects else wording.title(plan, options)
    except (SotError, OSError) as error:
        return Done(good=False, sentence=told_by(error))
    try:
        if plan.was_squashed or (options.method == SQUASH and plan.subjects):
            remove_worktree.keep(plan.source.path, remove_worktree.MERGED, plan.source.branch, plan.source.head)
        return Done(good=True, sentence=f"{summary}. {_clean_up(context, shown, plan)}" if options.clean else summary)
    except (SotError, OSError) as error:
        return Done(good=True, sentence=f"{summary}. Its folder stays: {told_by(error)}")


def _in_the_way(plan: Plan, options: Wish) -> Done | None:
    obstacle = wording.obstacle(plan, options)
    return Done(good=False, sentence=obstacle, task=wording.task(plan)) if obstacle else None


class Tail:
    """A bounded buffer for the end of a command's output."""

    def __init__(self) -> None:
        self._data = b""

    def add(self, data: bytes) -> None:
        self._data = (self._data + data)[-_TAIL_BYTES:]

    def lines(self) -> list[str]:
        """Return the last lines of output, without colour codes. They are untrusted."""
        return project.output_lines(self._data)[-_TAIL_LINES:]


def _failed_check(context: Asker, plan: Plan, options: Wish) -> Done | None:
    tail = Tail()

    def on_output(data: bytes) -> None:
        tail.add(data)
        context.heard(data)

    command = plan.settings.check if options.check and plan.subjects else ""
    if code := command and project.run(plan.source.path, command, on_output):
        return Done(good=False, sentence=f"The check failed (exit {code})", task=wording.check_task(plan, tail.lines()))
    return None


def _merge(plan: Plan, options: Wish) -> str:
    branch = plan.source.branch
    if options.method == SQUASH and not plan.size:
        return f"{plan.target} already has the changes of {branch}"
    new = _commit(plan, options)
    if plan.holder:
        fast_forward.land(plan.holder, plan.target, plan.onto, new, branch)
    else:
        git.text(plan.source.path, "update-ref", "-m", f"merge {branch}", f"refs/heads/{plan.target}", new, plan.onto)
    return f"{'Squashed' if options.method == SQUASH else 'Merged'} {branch} into {plan.target}"


def _commit(plan: Plan, options: Wish) -> str:
    """Return the commit to move the target to, creating it if needed. Honours `merge.ff` and `commit.gpgSign`."""
    top, branch, tip = plan.holder or plan.source.path, plan.source.branch, plan.source.head
    args = ["-p", plan.onto]
    if options.method == MERGE:
        if not plan.behind and not options.message and git.line(top, "config", "--bool", "merge.ff") != "false":
            return tip
        if git.line(top, "config", "merge.ff") == "only":
            raise Refused(f"The git setting merge.ff allows no merge commit. Squash, or have {branch} rebased")
        args, message = [*args, "-p", tip], options.message or f"Merge branch '{branch}' into {plan.target}"
    else:
        message = f"{_message(plan, options)}\n\n{dry_run.TRAILER}{tip}"
    if not git.run(top, "var", "GIT_COMMITTER_IDENT").ok:
        raise Refused("Git does not know who you are. Set user.name and user.email with git config")
    args += ["-S"] if git.line(top, "config", "--bool", "commit.gpgSign") == "true" else []
    return git.text(top, "commit-tree", *args, plan.result.tree, given=os.fsencode(f"{message}\n"))


def _message(plan: Plan, options: Wish) -> str:
    """Return the user's commit message, or else the messages of all merged commits, oldest first."""
    top, tip = plan.source.path, plan.source.head
    commits = (tip, "--not", plan.onto, *dry_run.squashed(partial(git.text, top), plan.onto, tip), "--")
    messages = git.names(top, "log", "-z", "--no-show-signature", "--no-merges", "--reverse", "--format=%B", *commits)
    return options.message or "\n\n* ".join(map(str.strip, messages)) or plan.source.branch


def _pull_request(plan: Plan, options: Wish) -> str:
    top, branch, remote = plan.source.path, plan.source.branch, plan.remote
    default = git.line(top, "symbolic-ref", "-q", f"refs/remotes/{remote}/HEAD")
    if branch in {"main", "master", default.removeprefix(f"refs/remotes/{remote}/")}:
        raise Refused(f"{branch} is a shared branch, so push it yourself")
    if not (probe := gh.run(top, "pr", "list", f"--head={branch}", "--json", "url")).ok:
        raise Refused(f"{probe.why}. Nothing was pushed")
    args = ("--no-follow-tags", "--recurse-submodules=check", "--", remote, f"{plan.source.head}:refs/heads/{branch}")
    pushed = git.run(top, "push", "--porcelain", *args, bound=git.WRITE_S, apart=True)
    if not pushed.ok:
        rejected = b"[rejected]" in pushed.out
        raise Refused(f"{remote} has other commits on {branch}. Pull them first" if rejected else pushed.why)
    title, _, body = _message(plan, options)[:_BODY_CHARS].partition("\n")
    created = gh.run(
        top, "pr", "create", "--base", plan.target, "--head", branch, "--title", title, "--body", body.strip()
    )
    if created.ok:
        return f"Opened a pull request: {created.out.decode('utf-8', 'replace').strip()}"
    if "already exists" in created.why:
        return f"Pushed {branch} to its open pull request"
    raise Refused(f"Pushed {branch} to {remote}, but could not open a pull request: {created.why}")


def _clean_up(context: Asker, shown: Plan, plan: Plan) -> str:
    source = plan.source
    if reason := plan.stays or shown.stays:
        raise Refused(reason)
    present, confirmed_rows = (
        plans.occupants(source.path, context.everybody()),
        {occupant.row for occupant in shown.rows},
    )
    if busy := [
        occupant.name
        for occupant in present
        if occupant.in_turn or (occupant.row and not (occupant.at_rest and occupant.row in confirmed_rows))
    ]:
        raise Refused(f"{busy[0]} has started working there")
    for row in sorted(confirmed_rows):
        try:
            context.end(row)
        except Refused:
            if any(occupant.row == row for occupant in context.everybody()):  # a side shell ends with its agent
                raise
    for _ in range(_LEAVING_LOOKS if confirmed_rows else 0):
        if not git.process_in(source.path):
            break
        context.home.clock.sleep(_LEAVING_SECS)
    repo = git.repository(source.path)
    if source not in repo.linked:
        raise Refused(f"{source.branch} has changed since")
    if reason := plans.why_kept(context.home, repo, source, plan.target):
        raise Refused(reason)
    reason = remove_worktree.remove(repo, source)
    return f"Removed its worktree; the branch stays: {reason}" if reason else "Removed its worktree and branch"
