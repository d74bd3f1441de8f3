"""The steps of a repository, by number. docs/internals/formats.md lists them, and has the rules for a new one."""

from collections.abc import Callable, Mapping

from sot_tui.base.records import Record
from sot_tui.git.side_folders import delete_path
from sot_tui.migrations.repository.past_tasks import PastTasks
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.migrations.files import BackedUpFiles
lazy from sot_tui.migrations.unrecorded_tasks import UnrecordedTasks

PAST_TASKS = 62


class RepositoryContext(Record):
    home: CommHome
    common: str
    tasks: UnrecordedTasks
    engine_started_at: float


def _delete_scratch_repository(_: BackedUpFiles, context: RepositoryContext) -> None:
    """Up to release 0.5 it lay here. It holds nobody's work, so it gets no backup."""
    delete_path(f"{context.common}/sot-tui/scratch.git")


def _record_past_tasks(files: BackedUpFiles, context: RepositoryContext) -> None:
    past = PastTasks(context.home, context.common, context.tasks)
    past.add_planned_tasks()
    # A later landing records itself, and may be about to.
    past.add_other_merges(before=context.engine_started_at)
    past.add_awaited_work()
    past.save(files)


STEPS: Mapping[int, Callable[[BackedUpFiles, RepositoryContext], None]] = {
    61: _delete_scratch_repository,
    PAST_TASKS: _record_past_tasks,
}
"""The last number is `FORMAT` in `git/outcomes/repository_format.py`."""
