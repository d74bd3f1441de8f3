"""Requests that would act on the wrong thing, or twice, are refused before anything happens."""

import os
from types import SimpleNamespace

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.control_socket.ops.command_receipts import RemoteCommandResultCache
from sot_tui.engine.core import EngineCore
from sot_tui.engine.daemon import restart
from sot_tui.engine.limits.successors import HandOverService
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.git.reviews.store import ReviewStore
from sot_tui.git.reviews.values import ReviewComment


async def test_remote_command_with_a_repeated_id_does_not_run_again():
    receipts = RemoteCommandResultCache()
    assert receipts.reserve_command_id("merge", 1.0) is not None
    assert receipts.reserve_command_id("merge", 2.0) is None


def test_restart_leaves_a_daemon_that_serves_another_home_running(monkeypatch, tmp_path):
    holder = SimpleNamespace(pid=os.getpid(), home=str(tmp_path))
    monkeypatch.setattr(restart.daemon_lock, "find_current_lock_holder", lambda *_: holder)
    monkeypatch.setattr(restart, "_find_service_restart_command", lambda _: pytest.fail("the restart went on"))
    with pytest.raises(RefusedError, match="the background service serves"):
        restart.restart_daemon(get_current_comm_home(), os.environ)


def test_review_comment_whose_id_is_a_path_is_refused(tmp_path):
    with pytest.raises(RefusedError, match="must be a number"):
        ReviewStore(os.environ, str(tmp_path)).save_comment(ReviewComment("../x", text="x"))


async def test_hand_over_is_refused_if_the_agent_has_moved_to_another_folder(monkeypatch, tmp_path):
    row = SimpleNamespace(id="api", agent="claude", root=str(tmp_path))
    agent = SimpleNamespace(work_folder=f"{tmp_path}/worktree")
    monkeypatch.setattr(HandOverService, "_find", lambda *_: (row, agent))
    core = EngineCore(get_current_comm_home(), os.environ, Fleet())
    try:
        with pytest.raises(RefusedError, match="It has moved to"):
            await core.get(HandOverService).plan("api", 0)
    finally:
        await core.close()
