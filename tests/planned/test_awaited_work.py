"""Work that a task waits for counts as merged only if all of it is in its base, also after its worktree is gone."""

import os
import time
from types import SimpleNamespace

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import UnreadableError
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.git import awaited
from sot_tui.git.awaited import AwaitedWork, AwaitedWorkReader
from tests.planned.stand_ins import NOW, commit, git, make_repository, record_merge
from tests.support.fake_system import JumpingClock

pytestmark = pytest.mark.guard


@pytest.fixture
def shop(tmp_path, comm_home, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    main = make_repository(tmp_path / "shop")
    tree = tmp_path / "tax"
    home = CommHome(str(comm_home), clock=JumpingClock())
    git(main, "worktree", "add", "-qb", "wt/tax", str(tree))
    return SimpleNamespace(
        main=main, tree=tree, home=home, follow=lambda since=NOW: AwaitedWorkReader(home, os.environ, str(tree), since)
    )


def test_removed_work_that_was_partly_uncommitted_is_not_merged_by_an_earlier_commit(shop):
    commit(shop.tree, {"tax.py": "1\n"})
    (shop.tree / "tax.py").write_text("22\n")
    shop.follow().read(0, "")
    git(shop.main, "merge", "-q", "wt/tax")
    git(shop.main, "worktree", "remove", "--force", str(shop.tree))
    git(shop.main, "branch", "-d", "wt/tax")
    assert not shop.follow().read(0, "").is_merged


def test_removed_work_is_not_merged_by_the_merge_of_another_branch_or_of_an_earlier_namesake(shop):
    base = git(shop.main, "rev-parse", "HEAD")
    shop.follow().read(0, "")
    git(shop.main, "worktree", "remove", str(shop.tree))
    for other in ({"branch": "wt/other", "at": format_timestamp(NOW)}, {"at": format_timestamp(NOW - 60)}):
        record_merge(shop.home, shop.main / ".git", tip=base, **other)
    work = shop.follow().read(0, "")
    assert (work.is_gone, work.is_merged) == (True, False)


def test_removed_work_is_merged_once_the_last_commit_of_its_branch_is(shop):
    commit(shop.tree, {"tax.py": "1\n"})
    shop.follow().read(0, "")
    git(shop.main, "merge", "-q", "wt/tax")
    commit(shop.tree, {"tax.py": "2\n"})
    git(shop.main, "worktree", "remove", str(shop.tree))
    assert not shop.follow().read(0, "").is_merged
    git(shop.main, "merge", "-q", "wt/tax")
    assert [shop.follow(since).read(0, "").is_merged for since in (NOW, time.time() + 60)] == [True, False]


def test_fetch_finds_pushed_work_that_was_merged_on_the_server(shop, monkeypatch):
    monkeypatch.setattr(awaited.matching, "fingerprint_pushed_state_of_branch", lambda _: "pushed")
    monkeypatch.setattr(awaited.tracking, "record_merged_pull_requests", lambda *_: None)
    monkeypatch.setattr(awaited.start_point, "choose_start_point", lambda *_: git(shop.main, "merge", "-q", "wt/tax"))
    commit(shop.tree, {"tax.py": "1\n"})
    reader = shop.follow()
    assert [reader.read(0, "").is_merged for _ in range(2)] == [False, True]


def test_work_is_unreadable_if_git_cannot_list_its_files(shop):
    (shop.main / ".git/worktrees/tax/index").write_text("damaged")
    with pytest.raises(UnreadableError):
        shop.follow().read(0, "")


def test_awaited_work_without_a_record_is_reported_only_as_gone(tmp_path):
    reader = AwaitedWorkReader(get_current_comm_home(), os.environ, f"{tmp_path}/tax", 0)
    assert reader.read(0, "") == AwaitedWork(is_gone=True)
