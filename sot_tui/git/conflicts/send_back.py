"""Plans how the tasks that did not land go back to their agents, so that they can all land in the next round.

Tasks that change the same files form a chain: each merges the branch of the one before it, once that has returned. Had
they all merged only the target, the first to land would undo the resolutions of the others.
"""

from collections.abc import Mapping, Sequence

from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
from sot_tui.git import runner
from sot_tui.git.branches import base_branch
from sot_tui.git.conflicts.changelog import is_changelog
from sot_tui.git.merges import prompts
from sot_tui.git.reviews.objects import ReviewDiffReader
lazy from sot_tui.git.changes import GitSnapshot


class StayingTask(Record):
    """A task that did not land, with what `chain_tasks` needs to put it in order. `files` are those that it changes."""

    branch: str
    base: str
    files: frozenset[str]
    has_prompt: bool
    """Whether the landing left a prompt for it. If not, it stayed only because the task that it is built on did."""
    can_follow: bool = True
    """Whether its worktree is ours, so that it can be given another base."""
    has_failed: bool = False
    """The task has more to fix than a conflict, such as a failed check."""


def chain_tasks(tasks: Sequence[StayingTask], changed_on_target: frozenset[str]) -> dict[int, int | None]:
    """Return the position of each task to prompt, with that of the one whose work it builds on. No I/O.

    A held follower is prompted only if its files are changed by the target, or by a task other than those below it.
    Failed tasks and their followers come last, since they may fail again and would hold all that wait for them.
    """
    positions = {task.branch: position for position, task in enumerate(tasks)}
    # For each task, the positions of the tasks that it is built on.
    below: list[set[int]] = []
    for position, task in enumerate(tasks):
        base = positions.get(task.base, position)
        below.append({base, *below[base]} if base < position else set())
    # Choose the tasks to prompt. A task is "crossed" if the target or an unrelated task changes one of its files.
    prompted: set[int] = set()
    for position, task in enumerate(tasks):
        others = (
            other.files
            for index, other in enumerate(tasks)
            if index not in {position, *below[position]} and position not in below[index]
        )
        is_crossed = bool(task.files & changed_on_target.union(*others))
        if task.has_prompt or (is_crossed and any(tasks[index].has_prompt for index in below[position])):
            prompted |= {position, *below[position]}
    # Group them into chains. Tasks that share a file, or are built on one another, belong to the same chain.
    chains: list[set[int]] = []
    for position in sorted(prompted):
        related = {index for index in prompted if tasks[index].files & tasks[position].files} | below[position]
        joined = [chain for chain in chains if chain & related]
        chains = [*(chain for chain in chains if chain not in joined), {position}.union(*joined)]
    # Link each chain. A task that cannot be given another base is prompted alone, and the chain goes on past it.
    order: dict[int, int | None] = {}
    for chain in sorted(chains, key=min):
        last = None
        for position in sorted(
            chain, key=lambda index: (any(tasks[member].has_failed for member in {index, *below[index]}), index)
        ):
            order[position] = last if tasks[position].can_follow or not tasks[position].has_prompt else None
            if order[position] == last:
                last = position
    return order


class ReturningTask(Record):
    """A task that goes back to its agent, with the prompt that its landing left for it, if any."""

    folder: str
    prompt: str
    is_conflict: bool

    @property
    def problem(self) -> str:
        """The prompt, if it is about more than a conflict."""
        return "" if self.is_conflict else self.prompt


def prepare_round(
    environ: Mapping[str, str], tasks: Sequence[ReturningTask], method: str
) -> dict[int, tuple[str, int | None]]:
    """Return the prompt for each task that needs one, and the task to wait for. Raises SotError or OSError.

    The result maps a position in `tasks` to the prompt and the position of the task to wait for, or None. It is in the
    order in which to queue the prompts. A task that waits is also recorded as building on the other's branch.
    """
    reader = ReviewDiffReader(environ, writes=False)
    try:
        snapshots = [reader.take_snapshot(task.folder) for task in tasks]
    finally:
        reader.close()
    unread = next((snapshot for snapshot in snapshots if snapshot.files is None), None)
    if unread:
        raise UnreadableError(unread.notes[-1])
    origins = [base_branch.read_worktree_origin(snapshot.work_tree.git_folder) for snapshot in snapshots]
    staying = [
        StayingTask(
            item.work_tree.branch, item.base, _list_files(item), bool(task.prompt), bool(origin), bool(task.problem)
        )
        for task, item, origin in zip(tasks, snapshots, origins, strict=True)
    ]
    on_target = frozenset[str]().union(
        *(_list_changes_of_base(item) for item, task in zip(snapshots, tasks, strict=True) if task.prompt)
    )
    steps: dict[int, tuple[str, int | None]] = {}
    for position, after in chain_tasks(staying, on_target).items():
        task = tasks[position]
        snapshot = snapshots[position]
        origin = origins[position]
        prompt = task.prompt
        if after is not None:
            branch = staying[after].branch
            has_changelog = any(is_changelog(file.path) for file in snapshot.files or ())
            prompt = prompts.build_follow_prompt(branch, method, task.problem, has_changelog=has_changelog)
            if origin and branch != snapshot.base:
                base_branch.write_worktree_origin(snapshot.work_tree.git_folder, origin.replace(builds_on=branch))
        steps[position] = prompt, after
    return steps


def _list_files(snapshot: GitSnapshot) -> frozenset[str]:
    """Return the paths that a task changes. Changelogs are left out, because a landing merges them by itself."""
    paths = (path for file in snapshot.files or () for path in (file.path, file.old_path))
    return frozenset(path for path in paths if path and not is_changelog(path))


def _list_changes_of_base(snapshot: GitSnapshot) -> list[str]:
    args = ("diff-tree", "-r", "-z", "--name-only", snapshot.fork, snapshot.base_commit)
    return runner.read_git_entries(snapshot.work_tree.top, *args) if snapshot.base_commit else []
