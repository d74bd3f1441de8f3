"""`sot-tui worktree-clean`: remove merged worktrees that `worktree-new` created.

Without `--discard`, no work is removed: a worktree is kept if it has changes, untracked files or unmerged commits, or
cannot be inspected. Git is never run with `--force`, so files changed after that inspection are safe too.
"""

import os
from collections.abc import Sequence
from functools import partial

from sot_tui.base import options
from sot_tui.base.errors import ExitCode, RefusedError, SotError, describe_error
from sot_tui.cli.commands.worktree import status
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.console import print_result, print_stderr, report_failure
from sot_tui.comm import registry
from sot_tui.comm.home import get_current_comm_home
from sot_tui.git import discard_worktree, project, removal, remove_worktree, repos, worktree_journal, worktrees
from sot_tui.git.outcomes import lost_folders, way_back
from sot_tui.git.pulls import tracking
from sot_tui.git.working_copy import approval
from sot_tui.git.worktrees import Repository, WorktreeState
from sot_tui.identity import session_identity, user_check
lazy from sot_tui.cli.shared.disk_space import free_disk_space

USAGE = """\
Examples:
  sot-tui worktree-clean              remove every worktree that has been merged
  sot-tui worktree-clean --dry-run    show what would be removed, and why the rest is kept
  sot-tui worktree-clean rotation     remove only this one
  sot-tui worktree-clean --discard x  remove the worktree x, whose work you do not want
  sot-tui worktree-clean --caches     free the disk space of check folders, caches and old recordings

Usage: sot-tui worktree-clean [--dry-run] [--ignored] [SHORTNAME...]
       sot-tui worktree-clean --discard [--dry-run] [--ignored] SHORTNAME...
       sot-tui worktree-clean --caches [--dry-run]

  --dry-run    remove nothing
  --ignored    also remove worktrees that contain ignored files, such as build output or .env
  --discard    also remove uncommitted and unmerged work, and print the command that brings it back
  --caches     remove no worktree; after asking, delete what is idle of the check folders and tools' caches
               of all projects, the search index, and what removed agents have left. Agents cannot use it

Run it inside the project. Only worktrees created by the dashboard or by worktree-new are removed, along with their
branches, and only if their work is merged. --discard takes any worktree by its folder's name. Agents cannot use it.
Work counts as merged if its base branch holds it now, also as a squash. An interrupted removal is finished.
"""
_PREFIX = "sot-tui worktree-clean:"


def main(argv: list[str]) -> int:
    """Remove merged worktrees, and print why others are kept.

    Exit codes: 0, 1 (an error, or a named worktree was kept), 2 (usage).
    """
    args = options.parse_args(argv, USAGE)
    wanted = args.positionals
    discard = args.has_option("--discard")
    invalid = next((word for word in wanted if not worktrees.is_valid_worktree_name(word)), "")
    if invalid and (not discard or invalid.startswith("-")):
        raise options.CommandLineError(f"{invalid} is neither an option nor a short name")
    if discard and not wanted:
        raise options.CommandLineError("name the worktrees to discard")
    if args.has_option("--caches"):
        return _free_disk_space(args)
    home = get_current_comm_home()
    reason = user_check.explain_why_caller_is_not_user(home, os.environ, os.getpid()) if discard else ""
    if reason:
        return report_failure(f"{_PREFIX} only you can discard work, and not this process: {reason}")
    caller = identify_caller(home, needs_address=False)
    if caller.refusal:
        return report_failure(f"{_PREFIX} {caller.refusal}")
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        return report_failure("FAILED: the registry could not be read; nothing was removed")
    cwd = session_identity.get_working_folder()
    try:
        repo = repos.find_repository(cwd)
        unfinished = _discard_unfinished_worktrees(repo, wanted, dry=args.has_option("--dry-run"))
        repo = repos.find_repository(cwd) if unfinished else repo
    except SotError as error:
        return report_failure(f"{_PREFIX} {error.message}")
    trees = [
        tree
        for tree in repo.linked
        if worktrees.worktree_name_from_path(tree.path, repo.project_path) not in unfinished
    ]
    tracking.record_merged_pull_requests(home, [tree.path for tree in repo.linked])
    states = [remove_worktree.read_worktree_state_for_removal(repo, tree, snapshot, home.clock.now()) for tree in trees]
    states = status.exclude_from_live_agents(states, status.find_addresses_of_ended_agents(home))
    code = ExitCode.FAILED if wanted and not all(unfinished.values()) else ExitCode.OK
    known_names = {name for state in states for name in _list_names(repo, state)}
    for name in sorted(set(wanted) - known_names - set(unfinished)):
        code = max(code, _clean_unlisted_worktree(repo, name, args))
    kept_any = _remove_or_keep_worktrees(repo, states, args, cwd)
    return ExitCode.FAILED if wanted and kept_any else code


def _free_disk_space(args: options.ParsedArgs) -> int:
    if args.positionals or args.has_option("--discard", "--ignored"):
        raise options.CommandLineError("--caches takes no name, and no other option than --dry-run")
    is_dry_run = args.has_option("--dry-run")
    reason = (
        ""
        if is_dry_run
        else user_check.explain_why_caller_is_not_user(get_current_comm_home(), os.environ, os.getpid())
    )
    if reason:
        return report_failure(f"{_PREFIX} only you can free disk space, and not this process: {reason}")
    try:
        return free_disk_space(is_dry_run=is_dry_run)
    except RefusedError as error:
        return report_failure(f"{_PREFIX} {error.message}")


def _clean_unlisted_worktree(repo: Repository, name: str, args: options.ParsedArgs) -> ExitCode:
    """Deal with a name for which git lists no worktree. It may be a task's whose folder was deleted and pruned."""
    try:
        way = None if args.has_option("--discard") else way_back.find_way_back_by_name(name)
        if way:
            _report_lost_folder(name, way, is_named=True)
            return ExitCode.FAILED
        record = lost_folders.find_lost_task(repos.find_common_git_folder(repo.main.path), name)
        if record is None or not args.has_option("--discard"):
            raise RefusedError(f"there is no worktree {name}; `sot-tui worktree-status` lists them")
        if args.has_option("--dry-run"):
            print_result(f"would discard the work of {name}")
            return ExitCode.OK
        restore = removal.discard_lost_task(get_current_comm_home(), repo, record).restore_command
    except (SotError, OSError) as error:
        print_stderr(f"{_PREFIX} {describe_error(error)}")
        return ExitCode.FAILED
    print_result(f"discarded the work of {name}")
    if restore:
        print_result(f"  to get its work back: {restore}")
    return ExitCode.OK


def _report_lost_folder(name: str, way: way_back.WayBack, *, is_named: bool) -> None:
    print_result(f"kept {name}: {way.describe()}")
    if is_named and way.record.origin:
        _suggest_discarding(way.record.name)


def _suggest_discarding(name: str) -> None:
    print_stderr(f"If you do not want that work: sot-tui worktree-clean --discard {name}")


def _list_names(repo: Repository, state: WorktreeState) -> set[str]:
    return {discard_worktree.get_name(repo, state), os.path.basename(state.tree.path), state.tree.path}


def _remove_or_keep_worktrees(
    repo: Repository, states: list[WorktreeState], args: options.ParsedArgs, cwd: str
) -> bool:
    """Remove the named worktrees, or all if none is named, and return whether any of them had to be kept."""
    wanted = args.positionals
    kept_any = False
    discard = args.has_option("--discard")
    dry = args.has_option("--dry-run")
    ignored = args.has_option("--ignored")
    ways = {} if discard else {way.folder: way for way in way_back.list_ways_back(repo, wanted)}
    pruned = ways.keys() - {os.path.realpath(tree.path) for tree in repo.linked}
    for folder in () if wanted else sorted(pruned):
        _report_lost_folder(folder, ways[folder], is_named=False)
    remaining = {state.tree.path: state for state in states}
    for state in worktrees.sort_for_removal(states):
        if wanted and _list_names(repo, state).isdisjoint(wanted):
            continue
        others = None if discard else remaining.values()
        terms = removal.RemovalTerms(discard, deletes_ignored=ignored, is_named=bool(wanted), cwd=cwd, others=others)
        reason = _remove_worktree_and_branch(repo, state, terms, dry=dry)
        way = ways.get(os.path.realpath(state.tree.path))
        if reason and way:
            _report_lost_folder(state.tree.path, way, is_named=bool(wanted))
            kept_any = True
        elif reason:
            print_result(f"kept {state.tree.path}: {reason}")
            kept_any = True
            if wanted and reason == worktrees.describe_uncommitted_or_unmerged_work(state):
                _suggest_discarding(state.shortname)
        else:
            del remaining[state.tree.path]
            repo = repo.replace(linked=tuple(tree for tree in repo.linked if tree != state.tree))
    return kept_any


def _discard_unfinished_worktrees(repo: Repository, wanted: Sequence[str], *, dry: bool) -> dict[str, bool]:
    """Delete the leftovers of interrupted worktree creations and removals.

    Returns a map from worktree name to whether its leftovers were deleted (or would be, in a dry run).
    """
    outcomes = {}
    for name in worktree_journal.list_journaled_worktree_names(repos.find_common_git_folder(repo.main.path)):
        if wanted and name not in wanted:
            continue
        journal = worktree_journal.WorktreeJournal(repo, name)
        entry = journal.read_entry()
        if not entry:
            continue
        if entry.operation == worktree_journal.REMOVAL and journal.is_worktree_complete():
            continue  # nothing was deleted, or it was restored, so the usual rules apply
        leftovers = f"what an interrupted {entry.operation} left of {journal.folder}"
        try:
            if not dry:
                with worktree_journal.lock_journal(repo, name) as locked:
                    locked.discard_interrupted_worktree()
            elif reason := journal.describe_work_at_risk(entry):
                raise RefusedError(reason)
            print_result(f"{'would remove' if dry else 'removed'} {leftovers}")
            outcomes[name] = True
        except (SotError, OSError) as error:
            print_result(f"kept {journal.folder}: {describe_error(error)}")
            outcomes[name] = False
    return outcomes


def _can_ask_user() -> bool:
    return os.isatty(0) and not user_check.explain_why_caller_is_not_user(
        get_current_comm_home(), os.environ, os.getpid()
    )


def _announce_teardown(path: str, command: str) -> None:
    """Ask about a command that is not approved, which the guards let pass only if `_can_ask_user`."""
    if command:
        if not approval.ask_in_terminal(repos.find_common_git_folder(path), "teardown", lambda: command):
            raise RefusedError("its teardown was not run")
        print_stderr(f"Tearing down: {command}")


def _remove_worktree_and_branch(
    repo: Repository, state: WorktreeState, terms: removal.RemovalTerms, *, dry: bool
) -> str:
    """Remove a worktree and its branch, unless this is a dry run. Return why it stays, or ""."""
    tree = state.tree
    try:
        teardown = "" if tree.missing or state.error else project.read_project_settings(tree.path).teardown
        if teardown and _can_ask_user():
            terms = terms.replace(consent=remove_worktree.RemovalConsent(teardown=teardown))
        if dry:
            return _rehearse_removal(repo, state, terms)
        announce = partial(_announce_teardown, tree.path, teardown)
        restore, reason = removal.remove(get_current_comm_home().clock, repo, state, terms, announce)
    except SotError as error:
        return error.message
    branch = ""
    if tree.branch:
        branch = f"; {tree.branch} stays: {reason}" if reason else f" and {tree.branch}"
    print_result(f"removed {tree.path}{branch}")
    if restore and not (reason and state.shortname and state.origin):
        print_result(f"  to get its work back: {restore}")
    for handle in state.handles:
        print_result(f"  @{handle} is still listed: sot-tui leave --name {handle}")
    if os.path.lexists(tree.path):
        print_stderr(f"{_PREFIX} something is left at {tree.path}")
    return ""


def _rehearse_removal(repo: Repository, state: WorktreeState, terms: removal.RemovalTerms) -> str:
    reason = removal.find_reason_to_keep(repo, state, terms)
    if not reason:
        branch = f" and {state.tree.branch}" if state.shortname else ""
        print_result(f"would remove {state.tree.path}{branch}")
    return reason
