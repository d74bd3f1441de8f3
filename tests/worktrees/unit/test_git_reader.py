"""Reading from git: it changes nothing, runs none of the repository's programs, and reports what goes wrong."""

import os
import threading
from types import SimpleNamespace

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.git import runner
from sot_tui.git.runner import BackgroundGitRead, GitReader
from tests.planned.stand_ins import git, make_repository

pytestmark = pytest.mark.guard


def test_git_read_ignores_the_repository_of_a_calling_hook_and_reports_what_goes_wrong(tmp_path, monkeypatch):
    git(tmp_path, "init", "-q", "--template=")
    monkeypatch.setenv("GIT_DIR", "/other/.git")
    assert GitReader(str(tmp_path), 600).read_output_text("rev-parse", "--git-dir") == ".git"
    with pytest.raises(UnreadableError, match="could not be run"):
        GitReader(f"{tmp_path}/gone").read_output_text("status")
    monkeypatch.setattr(runner, "run_program", lambda *_, **__: (1, b"", b"error: bad object"))
    with pytest.raises(UnreadableError, match="bad object"):
        GitReader(str(tmp_path)).read_output_text("diff")


def test_git_read_runs_no_program_of_the_repository_leaves_its_index_alone_and_fetches_nothing(tmp_path):
    main = make_repository(tmp_path / "shop")
    git(main, "config", "core.fsmonitor", f"touch {tmp_path}/ran; false")
    os.utime(main / "cart.py", (1, 1))
    index = (main / ".git/index").read_bytes()
    reader = GitReader(str(main), 600)
    reader.read_output_text("status")
    assert ((main / ".git/index").read_bytes(), (tmp_path / "ran").exists()) == (index, False)
    with pytest.raises(UnreadableError, match="not allowed"):
        reader.read_output_text("ls-remote", str(main))


@pytest.mark.parametrize("has_threads", [True, False])
def test_background_read_has_its_output_when_the_block_ends(monkeypatch, has_threads):
    class Thread:
        """Runs only when it is waited for."""

        def __init__(self, target, **_):
            self.join = target
            self.is_alive = lambda: has_threads

        def start(self):
            if not has_threads:
                raise RuntimeError

    with monkeypatch.context() as patch:
        patch.setattr(threading, "Thread", Thread)
        read = BackgroundGitRead(SimpleNamespace(read_output_bytes=lambda _: b"output"), "status")
    with read:
        pass
    assert read.get_output() == b"output"
