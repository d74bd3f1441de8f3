"""Records a repository's latest merges, to undo one or to find out after a crash whether it completed.

A merge is recorded before its target branch moves, so a record alone proves nothing. The merge counts as done only if
the target branch contains its commit. Merges that land together have the same `old` and `new`. Each merge and undo also
goes to the event log, with who asked for it.
"""

import os
from collections.abc import Sequence
from contextlib import suppress

from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base import log_file, paths
from sot_tui.base.clock import format_timestamp
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.json_values import encode_value
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.git import repos, runner
from sot_tui.git.merges import locking
from sot_tui.git.merges.context import MergeContext
from sot_tui.git.outcomes.repository_format import require_known_format
lazy from sot_tui.comm.home import CommHome

MAX_RECORDS = 100
CLEAN_UP = "clean-up"
"""The `method` of a task that had nothing to merge. It is recorded only so that an undo restores its worktree."""


class MergeRecord(Record):
    """The stored record of one merge, which tried to move its target branch from the commit `old` to `new`."""

    id: str
    at: str
    requester: str
    method: str
    branch: str
    tip: str
    folder: str
    target: str
    old: str
    new: str
    origin: str = ""
    """The worktree's origin file, with which an undo recreates it. Empty if sot-tui did not create the worktree."""
    earlier_refs: str = ""
    """The refs that contained `new` before the merge, separated by spaces. Only a fast-forward has any."""
    followers: tuple[tuple[str, str], ...] = ()
    """The git folder and origin file of each worktree that built on it. Its removal gives them another base."""
    start: str = ""
    """The commit on which the landing was built. It is newer than `old` if the target was behind its upstream."""
    turn: TurnMark | None = None
    """The last turn before the merge. None if its agent had no terminal of ours, or no engine ran."""
    machine: str | None = None
    """The server from which the work was fetched. Its branches and worktrees were there, so `branch` is empty."""


_PARSE = stored_as(tuple[MergeRecord, ...], "merges")


def read_merge_records(home: CommHome, common: str) -> list[MergeRecord]:
    """Return the recorded merges, oldest first. Raises UnreadableError."""
    return list(_open_records_file(home, common).read_or_default_only_if_missing(_PARSE, ()))


def add_merge_records(home: CommHome, common: str, landing: Sequence[MergeRecord]) -> None:
    """Add a landing to the repository's list of recent merges. Raises UnreadableError.

    A damaged list is put aside, so that it cannot block all later merges.
    """
    file = _open_records_file(home, common)
    merges = [*file.read_or_default(_PARSE, ()), *landing][-max(MAX_RECORDS, len(landing)) :]
    file.write_or_raise_user_error({"merges": encode_value(merges)}, _PARSE)


def is_merge_in_target_branch(folder: str, record: MergeRecord) -> bool:
    """Return whether the target branch contains the merge's result now."""
    return repos.is_known_ancestor(folder, record.new, repos.to_full_ref_name(record.target))


def list_refs_containing_commit(folder: str, commit: str) -> list[str]:
    """List the branches, remote-tracking branches and tags that have a commit in their history."""
    kinds = ("refs/heads", "refs/remotes", "refs/tags")
    return runner.read_git(folder, "for-each-ref", "--format=%(refname)", f"--contains={commit}", *kinds).split()


def find_record_of_completed_merge(home: CommHome, folder: str, merge_id: str) -> MergeRecord | None:
    """Return the record of the merge `merge_id` if its target branch contains the result, otherwise None.

    If that merge was killed, its git process may still be moving the branch, so this waits for it first. `folder` is
    any checkout of the repository. Raises SotError if the answer cannot be determined.
    """
    common = repos.find_common_git_folder(folder)
    attempts = [record for record in read_merge_records(home, common) if record.id == merge_id]
    repo = repos.find_repository(folder)
    for tree in (repo.main, *repo.linked):
        if any(record.target == tree.branch for record in attempts) and not tree.bare and not tree.missing:
            context = MergeContext(home, list_occupants=tuple, end_row=lambda _: None, on_output=lambda _: None)
            locking.wait_for_running_fast_forward(context, tree.path)
    return next((record for record in reversed(attempts) if is_merge_in_target_branch(folder, record)), None)


def _open_records_file(home: CommHome, common: str) -> JsonFile:
    require_known_format(common)
    return JsonFile(home.disk, f"{locking.get_merge_state_folder(common)}/merges.json")


def log_merge_event(context: MergeContext, project: str, text: str, *, succeeded: bool) -> None:
    """Write a line about a merge in `project` to the event log. A failure to write it is ignored."""
    line = f"asked by {context.requester}, in {project}: {text}"
    if context.log:
        context.log(line, succeeded)
        return
    data = f"{format_timestamp(context.home.clock.now())} merge {sanitize_line(line)}\n".encode("utf-8", "replace")
    with suppress(OSError):
        log_file.append_with_rotation(context.home.disk, paths.events_log_path(os.environ), data)
