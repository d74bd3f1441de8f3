"""The lock that lets one merge, undo or check run at a time in a repository."""

import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from sot_tui.base.disk import Disk
from sot_tui.git.merges import fast_forward
from sot_tui.git.merges.context import MergeContext, MergeStage

_POLL_SECS = 0.1
_WAITING_FILE = "merge-waiting"


def get_merge_state_folder(common: str) -> str:
    """Return the folder in which sot-tui keeps a repository's merge lock and merge records.

    `common` is the git folder that the repository's worktrees share.
    """
    return f"{common}/sot-tui"


@contextmanager
def lock_repository(
    context: MergeContext, common: str, target_folder: str = "", *, gives_way: bool = False
) -> Iterator[None]:
    """Wait for other merges in the repository to finish, then hold the lock. It is released if the process dies.

    Also waits for the git process of a killed merge, which may still be updating `target_folder`. A caller that
    `gives_way` lets every merge go first, and must poll `is_merge_waiting` while it holds the lock.
    """
    os.makedirs(get_merge_state_folder(common), exist_ok=True)
    lock = os.open(f"{get_merge_state_folder(common)}/merge-lock", os.O_RDWR | os.O_CREAT, 0o666)
    try:
        if gives_way:
            _wait_until_ready_or_cancelled(context, lambda: not is_merge_waiting(common) and Disk().try_lock(lock))
        elif not Disk().try_lock(lock):
            with open(f"{get_merge_state_folder(common)}/{_WAITING_FILE}", "a+b") as waiting:
                # This lock is what `is_merge_waiting` sees. It is shared, since several merges may wait.
                fcntl.flock(waiting, fcntl.LOCK_SH)
                _wait_until_ready_or_cancelled(context, lambda: Disk().try_lock(lock))
        if target_folder:
            wait_for_running_fast_forward(context, target_folder)
        yield
    finally:
        os.close(lock)


@contextmanager
def try_lock_repository(common: str) -> Iterator[bool]:
    """Hold the lock if nothing runs in the repository, and yield whether that is so. It creates no file."""
    try:
        lock = os.open(f"{get_merge_state_folder(common)}/merge-lock", os.O_RDWR | os.O_NONBLOCK)
    except OSError as error:
        yield isinstance(error, FileNotFoundError)  # the repository is gone, or nothing has run there
        return
    try:
        yield Disk().try_lock(lock)
    finally:
        os.close(lock)


def is_merge_waiting(common: str) -> bool:
    with open(f"{get_merge_state_folder(common)}/{_WAITING_FILE}", "a+b") as waiting:
        return not Disk().try_lock(waiting.fileno())


def give_way_to_merges(context: MergeContext, common: str) -> MergeContext:
    """Return a context that is also cancelled when a merge waits for the lock."""
    return context.replace(is_cancelled=lambda: context.is_cancelled() or is_merge_waiting(common))


def wait_for_running_fast_forward(context: MergeContext, folder: str) -> None:
    """Wait until no merge is updating the branch that is checked out in `folder`."""
    _wait_until_ready_or_cancelled(context, lambda: not fast_forward.is_fast_forward_in_progress(folder))


def _wait_until_ready_or_cancelled(context: MergeContext, is_ready: Callable[[], bool]) -> None:
    if not is_ready():
        context.begin_stage(MergeStage.WAITING)
        while not is_ready():
            context.raise_if_cancelled()
            context.home.clock.sleep(_POLL_SECS)
