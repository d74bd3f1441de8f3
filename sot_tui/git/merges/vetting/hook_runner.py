"""Runs git with the target's hooks in the scratch worktree, whose files are those of the incoming work.

The work must not choose its own judge. So while a hook runs, the files that define the hooks are as the target has
them. The index still has the work's versions, so that `git diff --cached` shows the whole change.
"""

import os
import re
from collections.abc import Collection, Iterator
from contextlib import contextmanager
lazy import shutil

from sot_tui.base.disk import Disk
from sot_tui.git import runner
from sot_tui.git.ignored_files import DEPENDENCY_FOLDERS
from sot_tui.git.merges import hooks, inspection, prompts, wording
from sot_tui.git.merges.context import CommandExitAndOutput, MergeFailureReason, MergeStoppedError
from sot_tui.git.runner import describe_failure
from sot_tui.git.side_folders import delete_path
from sot_tui.git.untrusted import trees
lazy from sot_tui.git.merges.plan import MergePlan
lazy from sot_tui.git.merges.scratch import ScratchWorktree

_HOOK_SETTINGS = re.compile(
    r"\.husky/.*|\.lefthook/.*|(?:\.|\.config/)?lefthook(?:-local)?\.\w+|\.pre-commit-config\.ya?ml|prek\.toml"
    r"|(?:.*/)?(?:\.(?:lintstaged|commitlint)rc(?:\.\w+)?|(?:lint-staged|commitlint)\.config\.\w+)|\.gitleaks\.toml"
)
"""The tracked files from which hook managers take what to run."""
_INTERPRETED = re.compile(r"(?:^|[\s/])(?:(?:ba|z)?sh|source|\.|python[\d.]*|node|ruby|perl)[ \t]+[\"']?([\w./-]+)")
"""Captures the script in a command such as `python tools/scan.py`."""
_MAX_SCRIPT_BYTES = 1 << 20
_PATHS_ON_STDIN = ("--pathspec-from-file=-", "--pathspec-file-nul")


def run_git_with_hooks(scratch: ScratchWorktree, names: Collection[str], *args: str) -> CommandExitAndOutput:
    """Run git with those of the target's hooks that are in `names`, and with no other."""
    wanted = [hook for hook in scratch.plan.hooks if hook.name in names]
    if not wanted:
        return scratch.run_git_as_user(*args)
    with _using_targets_hook_files(scratch) as variables, _lending_users_tools(scratch):
        return scratch.run_git_as_user(*args, wanted_hooks=wanted, variables=variables)


def run_or_raise(scratch: ScratchWorktree, names: Collection[str], *args: str) -> None:
    """As `run_git_with_hooks`, for a command that makes or judges a commit. Raises MergeStoppedError if it fails."""
    outcome = run_git_with_hooks(scratch, names, *args)
    if outcome.code:
        hook = hooks.read_failed_hook_name(scratch.hooks_folder)
        raise build_commit_refused_error(scratch.plan, scratch.path, outcome, hook)


def build_commit_refused_error(
    plan: MergePlan, folder: str, outcome: CommandExitAndOutput, hook: str | None
) -> MergeStoppedError:
    """Return the error for a commit that git would not make in `folder`. `hook` names the hook that refused it."""
    if hook:
        output = [line.replace(f"{folder}/", "") for line in outcome.output]  # the agent has the files elsewhere
        prompt = prompts.build_failed_hook_prompt(plan, hook, output)
        return MergeStoppedError(MergeFailureReason.REJECTED, f"The {hook} hook refused the commit", prompt, output)
    if not runner.run_git(folder, "var", "GIT_COMMITTER_IDENT").ok:
        message = wording.NO_IDENTITY
    else:
        message = "Git refused: " + describe_failure(outcome.output, f"exit {outcome.code}")
    return MergeStoppedError(MergeFailureReason.REJECTED, message, output=outcome.output)


def select_hook_files(plan: MergePlan, names: Collection[str]) -> list[str]:
    """Return those of the paths `names` that define the target's hooks: the hooks, their settings and their scripts."""
    if not names:
        return []
    entries = {entry.path: entry for entry in trees.list_entries(plan.checkout, plan.target_tip)}
    folders = tuple({os.path.dirname(hook.path)[2:] + "/" for hook in plan.hooks if hook.path.startswith("./")})
    found = {path for path in (*entries, *names) if path.startswith(folders) or _HOOK_SETTINGS.fullmatch(path)}
    found |= {hook.path.removeprefix("./") for hook in plan.hooks}
    texts = [*map(_read_untracked_hook, plan.hooks), *_read_tracked_files(plan, entries, found)]
    while scripts := _list_named_scripts("\n".join(texts), entries) - found:
        found |= scripts
        texts = _read_tracked_files(plan, entries, scripts)
    return [name for name in names if name in found]


def _read_untracked_hook(hook: hooks.GitHook) -> str:
    is_script = os.path.isabs(hook.path) and os.path.getsize(hook.path) <= _MAX_SCRIPT_BYTES
    return os.fsdecode(Disk().read(hook.path)) if is_script else hook.command


def _read_tracked_files(plan: MergePlan, entries: dict[str, trees.TreeEntry], paths: Collection[str]) -> list[str]:
    files = [entries[path] for path in paths if path in entries and entries[path].mode != inspection.SUBMODULE_MODE]
    blobs = trees.read_blobs(plan.checkout, (entry.id for entry in files))
    return [os.fsdecode(blob[:_MAX_SCRIPT_BYTES]) for blob in blobs.values()]


def _list_named_scripts(text: str, entries: dict[str, trees.TreeEntry]) -> set[str]:
    """Return the tracked programs that a text names. A file that a hook only reads must stay the work's."""

    def resolve(word: str) -> str:
        # `$(git rev-parse --show-toplevel)/scan.sh` and `$(dirname "$0")/../scan.sh` both mean the top's `scan.sh`.
        return re.sub(r"^(?:\.{0,2}/)+", "", word)

    interpreted = {resolve(word) for word in _INTERPRETED.findall(text)}
    words = {resolve(word) for word in re.findall(r"[\w./-]+", text)}
    return {
        path for path in words & entries.keys() if path in interpreted or entries[path].mode == trees.EXECUTABLE_MODE
    }


@contextmanager
def _using_targets_hook_files(scratch: ScratchWorktree) -> Iterator[dict[str, str]]:
    """Put the target's hook files in place of the staged ones, and yield variables that hide that from git."""
    tip = scratch.plan.target_tip
    changed = scratch.read_git_output("diff-index", "--cached", "--name-only", "-z", tip, "--").split("\0")
    names = select_hook_files(scratch.plan, list(filter(None, changed)))
    if not names:
        yield {}
        return
    restore = ("--literal-pathspecs", "restore", "--worktree", "--ignore-skip-worktree-bits", *_PATHS_ON_STDIN)
    staged = set(scratch.read_git_output("ls-files", "-z").split("\0")).intersection(names)
    scratch.read_git_output(*restore, f"--source={tip}", stdin_data=runner.join_with_nul(names))
    # pre-commit and lint-staged would take an unstaged difference away. It is hidden in a copy of the index, so that
    # no later build inherits the mark if this process is killed.
    folder = scratch.working_copy.git_folder
    variables = {"GIT_INDEX_FILE": shutil.copy2(f"{folder}/index", f"{folder}/index-for-hooks")}
    hide = ("update-index", "--assume-unchanged", "-z", "--stdin")
    runner.read_git(scratch.path, *hide, stdin_data=runner.join_with_nul(staged), extra_env=variables)
    yield variables
    for name in set(names) - staged:
        delete_path(f"{scratch.path}/{name}")
    if staged:
        scratch.read_git_output(*restore, stdin_data=runner.join_with_nul(staged))


@contextmanager
def _lending_users_tools(scratch: ScratchWorktree) -> Iterator[None]:
    """Link the user's installed packages, in which hooks find their tools, unless a set-up installs them."""
    plan = scratch.plan
    folders = () if plan.settings.setup else DEPENDENCY_FOLDERS
    installed = [name for name in folders if os.path.isdir(f"{plan.checkout}/{name}")]
    lent = [name for name in installed if not os.path.lexists(f"{scratch.path}/{name}")]
    for name in lent:
        os.symlink(f"{plan.checkout}/{name}", f"{scratch.path}/{name}")
    try:
        yield
    finally:
        for name in lent:
            delete_path(f"{scratch.path}/{name}")
