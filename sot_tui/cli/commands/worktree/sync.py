"""`sot-tui worktree-sync`: remind agents whose worktree is behind its base, or merge the base into the current one.

If the registry is unreadable, the failure line ends in `nobody was reminded` (WRI-19). A reminder is a message, so the
sender needs a verified address. A merge requires a clean worktree, and is aborted at once if it conflicts.
"""

import os

from sot_tui.base import options
from sot_tui.base.errors import ExitCode, SotError
from sot_tui.cli.shared import lost_folder
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.console import print_result, print_stderr, report_failure
from sot_tui.client import routes
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.git import checkout, repos, runner, worktree_state
from sot_tui.git.conflicts import rebasing
from sot_tui.identity import session_identity
lazy from sot_tui.git.worktrees import WorktreeState

USAGE = """\
Examples:
  sot-tui worktree-sync            message each agent whose worktree is behind its base branch
  sot-tui worktree-sync --merge    merge the base branch into the current worktree

Usage: sot-tui worktree-sync [--merge]

--merge refuses to run with uncommitted changes or during a merge or rebase. If there are conflicts, it is undone.
If the base no longer has commits that the worktree is built on, it names the rebase to run instead.
"""
_PREFIX = "sot-tui worktree-sync:"
_REGISTRY_UNREADABLE = "FAILED: the registry could not be read; nobody was reminded"


def main(argv: list[str]) -> int:
    """Run `sot-tui worktree-sync`: remind agents that are behind their base branch, or with `--merge` merge it in.

    Exit codes: 0, 1 (partly or wholly failed), 2 (usage).
    """
    args = options.parse_options(argv, USAGE)
    home = get_current_comm_home()
    caller = identify_caller(home)
    if caller.refusal:
        return report_failure(f"{_PREFIX} {caller.refusal}")
    try:
        return _merge_base_branch(home) if args.has_option("--merge") else _remind_agents_behind_base(home, caller)
    except SotError as error:
        return report_failure(f"{_PREFIX} {error.message}")


def _remind_agents_behind_base(home: CommHome, caller: session_identity.SessionIdentity) -> ExitCode:
    """Send a message to each other live agent whose worktree is behind its base.

    An unreadable worktree or a failed message makes the exit code 1, but does not stop the remaining reminders.
    """
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        return report_failure(_REGISTRY_UNREADABLE)
    error = session_identity.explain_why_cannot_send(caller)
    if error:
        return report_failure(f"FAILED: {error}; nobody was reminded")
    repo = repos.find_repository(session_identity.get_working_folder())
    code = ExitCode.OK
    reminded = 0
    for tree in repo.linked:
        state = worktree_state.read_worktree_state(repo, tree, snapshot, home.clock.now())
        if state.behind is None:
            print_stderr(f"{_PREFIX} {tree.path} could not be read: {state.error}")
            lost_folder.note_folder(tree.path)
            code = ExitCode.FAILED
            continue
        if not state.behind:
            continue
        for handle in state.handles:
            if handle == caller.name:
                continue
            if handle not in state.live:
                print_result(f"  @{handle} is not live, and {state.behind} behind {state.base}")
                continue
            outcome = routes.send_message(
                home, caller.name, caller.project.repo, handle, _format_behind_base_reminder(state)
            )
            if isinstance(outcome, routes.SendFailure):
                print_stderr(outcome.message)
                code = ExitCode.FAILED
                continue
            print_result(f"  filed -> @{handle}")
            reminded += 1
    print_result(f"Reminded {reminded} session(s).")
    registry.update_last_seen(home, caller.name)
    return code


def _format_behind_base_reminder(state: WorktreeState) -> str:
    return (
        f"{state.base} moved on: {state.tree.branch or state.tree.path} is {state.behind} commit(s) behind it. At a "
        "good point, and with all you have committed, run comm-worktree-sync.sh --merge there."
    )


def _merge_base_branch(home: CommHome) -> ExitCode:
    """Merge the base branch into the current worktree."""
    repo = repos.find_repository(session_identity.get_working_folder())
    folder = session_identity.find_project(home, os.environ, session_identity.get_working_folder()).folder
    tree = next((linked for linked in repo.linked if os.path.realpath(linked.path) == folder), None)
    if tree is None:
        return report_failure(f"{_PREFIX} this is not a worktree; nothing was merged. Run it in the one to update")
    snapshot = registry.read_registry(home)
    state = worktree_state.read_worktree_state(
        repo, tree, None if isinstance(snapshot, registry.RegistryReadFailed) else snapshot, home.clock.now()
    )
    reason = _find_merge_blocker(state)
    if reason:
        return report_failure(f"{_PREFIX} {reason}; nothing was merged")
    rebase = rebasing.find_needed_rebase(checkout.find_checkout(tree.path))
    if rebase:  # a merge would keep what the base has dropped
        return report_failure(f"{_PREFIX} nothing was merged: {rebase.advice}")
    if not state.behind:
        print_result(f"{tree.branch} is up to date with {state.base}")
        return ExitCode.OK
    # Git would silently overwrite an ignored file.
    overwritten = repos.find_path_merge_would_overwrite(tree.path, state.base_ref.removeprefix("refs/heads/"))
    if overwritten:
        return report_failure(
            f"{_PREFIX} {state.base} would overwrite {overwritten} (not committed); nothing was merged. "
            "Commit or move it first"
        )
    merged = runner.run_git(
        tree.path, "-c", "merge.autoStash=false", "merge", "--no-edit", "--quiet", state.base_ref,
        timeout=runner.WRITE_TIMEOUT_S,
    )  # fmt: skip
    if merged.ok:
        print_result(f"merged {state.base} into {tree.branch}: {state.behind} commit(s)")
        return ExitCode.OK
    if _is_merge_in_progress(tree.path):
        aborted = runner.run_git(tree.path, "merge", "--abort", timeout=runner.WRITE_TIMEOUT_S)
        if not aborted.ok:
            print_stderr(
                f"{_PREFIX} the merge conflicts and could not be undone: {aborted.error}; it is open in {tree.path}"
            )
            return ExitCode.FAILED
        return report_failure(
            f"{_PREFIX} {state.base} conflicts with {tree.branch}, so the merge was undone; merge it by hand"
        )
    return report_failure(f"{_PREFIX} {merged.error}")


def _find_merge_blocker(state: WorktreeState) -> str:
    if state.changes is None or state.behind is None:
        return f"the worktree could not be read: {state.error}"
    if not state.tree.branch:
        return "the worktree is on no branch"
    if state.operation:
        return f"{state.operation} is in progress here"
    return "there are uncommitted changes" if state.changes.changed else ""


def _is_merge_in_progress(path: str) -> bool:
    return os.path.lexists(f"{repos.find_git_folder(path)}/MERGE_HEAD")
