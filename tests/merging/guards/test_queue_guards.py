"""The merge queue takes a branch once, and nothing is undone under it. No merge runs."""

import os

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.command_types.merges import (
    ConfirmedMergeRequest,
    UndoMerge,
    UserConfirmedMergePlan,
    UserMergeOptions,
)
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.core import EngineCore
from sot_tui.engine.merges.commands import _undo_merge
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.fleet.values import Fleet


async def test_queue_when_a_merge_waits_then_the_same_branch_and_an_undo_are_refused(tmp_path):
    shown = UserConfirmedMergePlan("row:a", "a", f"{tmp_path}/a", str(tmp_path), "wt/a", "1" * 40, "main")
    requests = [ConfirmedMergeRequest(shown, UserMergeOptions("merge"))]
    core = EngineCore(get_current_comm_home(), os.environ, Fleet())
    try:
        await core.get(MergeQueue).enqueue_merges("first", requests, "you", 0)
        with pytest.raises(RefusedError, match="already in the merge queue"):
            await core.get(MergeQueue).enqueue_merges("second", requests, "you", 0)
        with pytest.raises(RefusedError, match="Other merges are queued"):
            await _undo_merge(CommandContext(core), UndoMerge(str(tmp_path), "2" * 40))
    finally:
        await core.close()
