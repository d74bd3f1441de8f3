"""Lets the target's commit hooks judge a landing, however and wherever its commits were made.

`pre-commit` runs once, and sees the whole change as one commit about to be made. `commit-msg` sees each message.
A key that one commit adds and the next takes out is not in that change, so the hook also sees that commit alone.
"""

from collections.abc import Collection

from sot_tui.base.records import Record
from sot_tui.git import repos, runner
from sot_tui.git.merges import hooks, inspection
from sot_tui.git.merges.vetting import hook_runner
lazy from sot_tui.git.merges.scratch import ScratchWorktree

_EDITS_SUBJECT = "Apply the edits of the pre-commit hook"
_TYPED_EDITS_SUBJECT = "style: apply the edits of the pre-commit hook"
"""For a project with a `commit-msg` hook, most of which ask for Conventional Commits."""
_TRIAL_COMMIT = ("commit", "--quiet", "--allow-empty", "--no-gpg-sign", "--message=Trial commit")
"""A real commit gives the hook all the variables that git sets for it."""
_PATCH = ("diff-tree", "-r", "--patch", "--unified=0", "--text", "--no-renames")


class WholeChange(Record):
    """All that a landing adds to the commit `old`."""

    old: str
    new: str
    branch: str
    """The branch on which `pre-commit` finds itself. Some hooks forbid a commit on `main`, but not a merge into it."""
    hook_names: Collection[str]
    """The hooks that apply."""
    judged_messages: Collection[str] = ()
    """The commits whose messages `commit-msg` need not see: it has seen them, or they are public already."""


class HookEdits(Record):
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
    if hooks.PRE_MERGE_COMMIT in change.hook_names:
        scratch.move_head(scratch.plan.target, change.old)
        _run_hook(scratch, hooks.PRE_MERGE_COMMIT)
    if hooks.PRE_COMMIT not in change.hook_names:
        return HookEdits()
    scratch.move_head(change.branch, change.old)
    hook_runner.run_or_raise(scratch, (hooks.PRE_COMMIT,), *_TRIAL_COMMIT)
    return _read_edits(scratch, change)


def _read_edits(scratch: ScratchWorktree, change: WholeChange) -> HookEdits:
    commit = scratch.read_git_output("rev-parse", "HEAD")
    edited = {path.name for path in inspection.list_changed_paths(scratch.path, change.new, commit)}
    if not edited:
        return HookEdits()
    shown = edited.intersection(repos.list_changed_files(scratch.path, change.old, change.new))
    # The hook had the target's version of its own files before it, so what it staged of them is not the work.
    return HookEdits(commit, tuple(sorted(shown.difference(hook_runner.select_hook_files(scratch.plan, shown)))))


def _read_new_messages(scratch: ScratchWorktree, change: WholeChange) -> list[str]:
    """A merge commit's message is left out, since a hook tells a merge by files that git has only while it merges."""
    log = ("log", "-z", "--reverse", "--no-merges", "--no-show-signature", "--format=%H %B")
    entries = runner.read_git_entries(scratch.path, *log, f"{change.old}..{change.new}", "--")
    messages = (entry.split(" ", 1) for entry in entries)
    return [message.rstrip("\n") for commit, message in messages if commit not in change.judged_messages]


def select_commits_with_withdrawn_lines(folder: str, commits: Collection[str], old: str, new: str) -> list[str]:
    """Return the commits that add a line which the whole change from `old` to `new` does not, so no hook sees it."""
    earlier = [commit for commit in commits if commit != new]
    if not earlier:
        return []
    kept = {line for line in runner.read_git(folder, *_PATCH, old, new).split("\n") if line.startswith("+")}
    listing = "".join(f"{commit}\n" for commit in earlier).encode()
    # Git prints each commit's id before its patch. In a merge, `++` marks the lines that neither parent has.
    patches = runner.read_git(folder, *_PATCH, "--cc", "--stdin", stdin_data=listing)
    found = []
    commit = ""
    mark = "+"
    for line in patches.split("\n"):
        if line in commits:
            commit = line
        elif line.startswith("diff "):
            mark = "++" if line.startswith("diff --cc ") else "+"
        elif line.startswith(mark) and line not in kept:
            text = line.removeprefix(mark)
            if text.strip() and f"+{text}" not in kept:
                found.append(commit)
    return list(dict.fromkeys(found))


def refuses_commit(scratch: ScratchWorktree, commit: str, branch: str) -> bool:
    """With `commit` checked out, return whether `pre-commit` would have refused it."""
    scratch.move_head(branch, f"{commit}^")
    return bool(hook_runner.run_git_with_hooks(scratch, (hooks.PRE_COMMIT,), *_TRIAL_COMMIT).code)


def commit_edits(scratch: ScratchWorktree, change: WholeChange, edits: HookEdits, *, amends: bool) -> str:
    """With `change.new` checked out, amend it with a hook's edits or commit them on top. Raises MergeStoppedError."""
    restore = ("restore", "--staged", "--worktree", f"--source={edits.commit}")
    paths = ("--pathspec-from-file=-", "--pathspec-file-nul")
    scratch.read_git_output("--literal-pathspecs", *restore, *paths, stdin_data=runner.join_with_nul(edits.names))
    subject = _TYPED_EDITS_SUBJECT if hooks.COMMIT_MESSAGE in change.hook_names else _EDITS_SUBJECT
    options = ("--amend", "--no-edit", "--cleanup=verbatim") if amends else (f"--message={subject}",)
    hook_runner.run_or_raise(scratch, (), "commit", "--quiet", *options)
    commit = scratch.read_git_output("rev-parse", "HEAD")
    scratch.copy_objects_to_repository(commit)
    return commit
