"""Lets the target's commit hooks judge a landing, however and wherever its commits were made.

`pre-commit` runs once, and sees the whole change as one commit about to be made. `commit-msg` sees each message.
"""

from __future__ import annotations

import os

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import short_hash
from sot_tui.work import git
from sot_tui.work.branches import refs
from sot_tui.work.merges import hooks, inspection, locking
from sot_tui.work.merges.context import MergeStoppedError
from sot_tui.work.merges.vetting import hook_runner
from sot_tui.work.timed_process import GitReader

if TYPE_CHECKING:
    from collections.abc import Collection

    from sot_tui.work.merges.scratch import ScratchWorktree

_EDITS_SUBJECT = "Apply the edits of the pre-commit hook"
_TYPED_EDITS_SUBJECT = "style: apply the edits of the pre-commit hook"
"""For a project with a `commit-msg` hook, most of which ask for Conventional Commits."""


class WholeChange(NamedTuple):
    """All that a landing adds to the commit `old`."""

    old: str
    new: str
    branch: str
    """The branch on which `pre-commit` finds itself. Some hooks forbid a commit on `main`, but not a merge into it."""
    hook_names: Collection[str]
    """The hooks that apply."""
    judged_messages: Collection[str] = ()
    """The commits whose messages `commit-msg` need not see: it has seen them, or they are public already."""


class HookEdits(NamedTuple):
    """What a formatting hook has staged. A file that the change does not touch is not among `names`."""

    commit: str = ""
    """A commit in the scratch worktree that has the edited files."""
    names: tuple[str, ...] = ()


def judge_change(scratch: ScratchWorktree, change: WholeChange) -> HookEdits:
    """Run the hooks in a scratch worktree that has the files of `change.new`. Raises MergeStoppedError."""
    if hooks.PRE_COMMIT in change.hook_names or hooks.PRE_MERGE_COMMIT in change.hook_names:
        edits = _judge_files(scratch, change)
    else:
        edits = HookEdits()
    if hooks.COMMIT_MESSAGE in change.hook_names:
        scratch.move_head(change.branch, change.old)
        for message in _read_new_messages(scratch, change):
            _run_hook(scratch, hooks.COMMIT_MESSAGE, scratch.write_message_file(message))
    return edits


def _run_hook(scratch: ScratchWorktree, name: str, *args: str) -> None:
    hook_runner.run_or_raise(scratch, (name,), "hook", "run", name, "--", *args)


def _judge_files(scratch: ScratchWorktree, change: WholeChange) -> HookEdits:
    plan = scratch.plan
    try:
        if hooks.PRE_MERGE_COMMIT in change.hook_names:
            scratch.move_head(plan.target, change.old)
            _run_hook(scratch, hooks.PRE_MERGE_COMMIT)
        if hooks.PRE_COMMIT not in change.hook_names:
            return HookEdits()
        scratch.move_head(change.branch, change.old)
        # A real commit gives the hook all the variables that git sets for it.
        trial = ("commit", "--quiet", "--allow-empty", "--no-gpg-sign", "--message=Trial commit")
        hook_runner.run_or_raise(scratch, (hooks.PRE_COMMIT,), *trial)
    except MergeStoppedError as stopped:
        stopped.result = stopped.result._replace(has_refused_files=bool(stopped.result.fix_prompt))
        raise
    return _read_edits(scratch, change)


def _read_edits(scratch: ScratchWorktree, change: WholeChange) -> HookEdits:
    commit = scratch.read_git_output("rev-parse", "HEAD")
    edited = {path.name for path in inspection.list_changed_paths(scratch.path, change.new, commit)}
    if not edited:
        return HookEdits()
    shown = edited.intersection(git.list_changed_files(scratch.path, change.old, change.new))
    # The hook had the target's version of its own files before it, so what it staged of them is not the work.
    return HookEdits(commit, tuple(sorted(shown.difference(hook_runner.select_hook_files(scratch.plan, shown)))))


def _read_new_messages(scratch: ScratchWorktree, change: WholeChange) -> list[str]:
    """A merge commit's message is left out, since a hook tells a merge by files that git has only while it merges."""
    log = ("log", "-z", "--reverse", "--no-merges", "--no-show-signature", "--format=%H %B")
    entries = git.read_nul_separated_output(scratch.path, *log, f"{change.old}..{change.new}", "--")
    messages = (entry.split(" ", 1) for entry in entries)
    return [message.rstrip("\n") for commit, message in messages if commit not in change.judged_messages]


def commit_edits(scratch: ScratchWorktree, change: WholeChange, edits: HookEdits, *, amends: bool) -> str:
    """With `change.new` checked out, amend it with a hook's edits or commit them on top. Raises MergeStoppedError."""
    restore = ("restore", "--staged", "--worktree", f"--source={edits.commit}")
    paths = ("--pathspec-from-file=-", "--pathspec-file-nul")
    scratch.read_git_output("--literal-pathspecs", *restore, *paths, stdin_data=git.join_with_nul(edits.names))
    subject = _TYPED_EDITS_SUBJECT if hooks.COMMIT_MESSAGE in change.hook_names else _EDITS_SUBJECT
    options = ("--amend", "--no-edit", "--cleanup=verbatim") if amends else (f"--message={subject}",)
    hook_runner.run_or_raise(scratch, (), "commit", "--quiet", *options)
    commit = scratch.read_git_output("rev-parse", "HEAD")
    scratch.copy_objects_to_repository(commit)
    return commit


def record_refused_commits(common: str, commits: Collection[str]) -> None:
    """Remember that a hook has refused these commits' files. A later commit that takes a key out leaves it in them."""
    os.makedirs(_get_refusals_folder(common), exist_ok=True)
    for path in _name_refusal_files(common, commits):
        open(path, "wb").close()


def has_refused_commit(common: str, commits: Collection[str]) -> bool:
    return os.path.isdir(_get_refusals_folder(common)) and any(
        map(os.path.exists, _name_refusal_files(common, commits))
    )


def _name_refusal_files(common: str, commits: Collection[str]) -> list[str]:
    """A commit is known by its author's time and its subject, which a rebase keeps."""
    identities = refs.read_identities(GitReader(common), "--no-walk", *commits).values() if commits else ()
    return [f"{_get_refusals_folder(common)}/{short_hash(identity)}" for identity in identities]


def _get_refusals_folder(common: str) -> str:
    return f"{locking.get_merge_state_folder(common)}/refused"
