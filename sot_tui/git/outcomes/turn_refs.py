"""The refs that keep a task's work until it lands: `refs/sot-tui/turns/NAME-ID/1`, `…/2` and so on, one for each turn.

Git pushes and fetches none of them, unless it is told to mirror all refs. The functions raise RefusedError.
"""

from sot_tui.git import runner, worktrees
from sot_tui.git.merges import hooks
lazy from sot_tui.git.outcomes.task_records import TaskRecord

TURN_REFS = "refs/sot-tui/turns"
LASTING_REFS = (f"--exclude={TURN_REFS}/*", "--glob=refs/sot-tui/*")
"""The arguments of `git rev-list` for our refs that keep a commit for good."""


def get_prefix(record: TaskRecord) -> str:
    name = record.name if worktrees.is_valid_worktree_name(record.name) else "task"
    return f"{TURN_REFS}/{name}-{record.id}"


def _read_refs(common: str, record: TaskRecord) -> dict[str, str]:
    listing = runner.read_git(common, "for-each-ref", "--format=%(refname) %(objectname)", get_prefix(record))
    return dict(line.split() for line in listing.splitlines())


def keep_commit(common: str, record: TaskRecord, commit: str) -> None:
    """Give a commit the task's next ref, unless it has one."""
    refs = _read_refs(common, record)
    if commit in refs.values():
        return
    numbers = (ref.rpartition("/")[2] for ref in refs)
    last = max((int(number) for number in numbers if number.isdecimal()), default=0)
    _update_refs(common, f"{get_prefix(record)}/{last + 1}", commit, "")


def release_commits(common: str, record: TaskRecord) -> None:
    """Delete a task's refs. Call it only once the target or another ref has its work."""
    deletions = "".join(f"delete {ref} {commit}\n" for ref, commit in _read_refs(common, record).items())
    if deletions:
        _update_refs(common, "--no-deref", "--stdin", stdin_data=deletions.encode())


def _update_refs(common: str, *args: str, stdin_data: bytes = b"") -> None:
    """No hook runs: this happens unasked, and the checked-out hooks may have come from a server."""
    runner.read_git(common, *hooks.list_options_without_hooks(common), "update-ref", *args, stdin_data=stdin_data)
