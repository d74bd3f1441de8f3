"""Work that a task waits for counts as merged only if all of it is in its base, also after its worktree is gone."""

import os
import threading
from types import SimpleNamespace

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import UnreadableError
from sot_tui.comm.home import CommHome
from sot_tui.work import awaited, timed_process
from sot_tui.work.awaited import AwaitedWorkReader
from sot_tui.work.timed_process import BackgroundGitRead, GitReader
from tests.support.fake_system import JumpingClock
from tests.unattended.stand_ins import NOW, commit, git, make_repository, record_merge

pytestmark = pytest.mark.guard


@pytest.fixture
def shop(tmp_path, comm_home, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    main, tree, home = (
        make_repository(tmp_path / "shop"),
        tmp_path / "tax",
        CommHome(str(comm_home), clock=JumpingClock()),
    )
    git(main, "worktree", "add", "-qb", "wt/tax", str(tree))
    return SimpleNamespace(
        main=main, tree=tree, home=home, follow=lambda since=NOW: AwaitedWorkReader(home, os.environ, str(tree), since)
    )


def test_work_when_part_of_it_is_not_committed_or_there_is_none_then_no_commit_stands_for_it(shop):
    reader = shop.follow()
    assert reader.read(0, "").commit == ""
    commit(shop.tree, {"tax.py": "1\n"})
    assert reader.read(0, "").commit == git(shop.tree, "rev-parse", "HEAD")
    (shop.tree / "tax.py").write_text("22\n")
    assert reader.read(1, "").commit == ""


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
    assert [shop.follow(since).read(0, "").is_merged for since in (NOW, NOW + 60)] == [True, False]


def test_pushed_work_when_it_is_merged_on_the_server_then_a_fetch_finds_that(shop, monkeypatch):
    monkeypatch.setattr(awaited.matching, "fingerprint_pushed_state_of_branch", lambda _: "pushed")
    monkeypatch.setattr(awaited.tracking, "record_merged_pull_requests", lambda *_: None)
    monkeypatch.setattr(awaited.start_point, "choose_start_point", lambda *_: git(shop.main, "merge", "-q", "wt/tax"))
    commit(shop.tree, {"tax.py": "1\n"})
    reader = shop.follow()
    assert [reader.read(0, "").is_merged for _ in range(2)] == [False, True]


def test_work_when_git_cannot_list_its_files_then_it_is_unreadable(shop):
    (shop.main / ".git/worktrees/tax/index").write_text("damaged")
    with pytest.raises(UnreadableError):
        shop.follow().read(0, "")


def test_git_read_ignores_the_repository_of_a_calling_hook_and_reports_what_goes_wrong(tmp_path, monkeypatch):
    git(tmp_path, "init", "-q", "--template=")
    monkeypatch.setenv("GIT_DIR", "/other/.git")
    assert GitReader(str(tmp_path), 600).read_output_text("rev-parse", "--git-dir") == ".git"
    with pytest.raises(UnreadableError, match="could not be run"):
        GitReader(f"{tmp_path}/gone").read_output_text("status")
    monkeypatch.setattr(timed_process, "run_with_timeout", lambda *_: (1, b"", "error: bad object"))
    with pytest.raises(UnreadableError, match="bad object"):
        GitReader(str(tmp_path)).read_output_text("diff")


def test_git_read_runs_no_program_of_the_repository_leaves_its_index_alone_and_fetches_nothing(tmp_path):
    main = make_repository(tmp_path / "shop")
    git(main, "config", "core.fsmonitor", f"touch {tmp_path}/ran; false")
    os.utime(main / "cart.py", (1, 1))
    index, reader = (main / ".git/index").read_bytes(), GitReader(str(main), 600)
    reader.read_output_text("status")
    assert ((main / ".git/index").read_bytes(), (tmp_path / "ran").exists()) == (index, False)
    with pytest.raises(UnreadableError, match="not allowed"):
        reader.read_output_text("ls-remote", str(main))


@pytest.mark.parametrize("has_threads", [True, False])
def test_background_read_has_its_output_when_the_block_ends(monkeypatch, has_threads):
    class Thread:
        """Runs only when it is waited for."""

        def __init__(self, target, **_):
            self.join, self.is_alive = target, lambda: has_threads

        def start(self):
            if not has_threads:
                raise RuntimeError

    with monkeypatch.context() as patch:
        patch.setattr(threading, "Thread", Thread)
        read = BackgroundGitRead(SimpleNamespace(read_output_bytes=lambda _: b"output"), "status")
    with read:
        pass
    assert read.get_output() == b"output"
