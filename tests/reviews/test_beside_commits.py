"""The real dashboard in a real terminal, beside an agent that commits."""

import os
import shlex
import subprocess
from contextlib import closing

import pytest

from sot_tui.base import paths
from tests.reviews.repos import GIT, commit, files_below, git
from tests.support.e2e.terminal import Terminal
from tests.support.screens.real_engine import put_entries

pytestmark = [pytest.mark.e2e, pytest.mark.lock]


@pytest.mark.parametrize("count", [20, pytest.param(10_000, marks=[pytest.mark.torture, pytest.mark.timeout(3600)])])
def test_no_commit_fails_while_a_dashboard_reads_the_repository_constantly(comm_home, repo, tmp_path, count):
    commit(repo, step="first = 1\nsecond = 2\n")
    put_entries(comm_home, shop={"root": str(repo), "state": "done", "done": True})
    editor = tmp_path / "editor"
    editor.write_text('#!/bin/sh\necho "opened at $1" >> "$2"\n')
    editor.chmod(0o755)
    once = f"touch cart.py; echo step_$n > step.py; {shlex.join(GIT)} -c maintenance.auto=false commit -qam $n"
    with closing(Terminal(tmp_path, env=f"VISUAL={editor}")) as terminal:
        terminal.wait_for_text("1 file changed")
        terminal.press("f", "j", "o")
        terminal.wait_for_text("opened at +2")
        terminal.send("cfirst row\x1b\rsecond row\r")
        terminal.wait_for_text("▌ second row")
        terminal.wait_for_text("Not sent yet (1)")
        for first in range(1, count, 10):
            terminal.press("R")
            subprocess.run(["sh", "-ec", f"for n in $(seq {first} {first + 9}); do {once}; done"], cwd=repo, check=True)
        terminal.wait_for_text(f"{count + 1} ahead of main")
        terminal.wait_for_text(f"step_{count}")
    assert git(repo, "rev-list", "--count", "main..") == str(count + 1)


def test_read_only_dashboard_shows_changes_and_writes_nothing(comm_home, repo, tmp_path, gh):
    (repo / "new.py").write_text("brand_new = 1\n")
    put_entries(comm_home, shop={"root": str(repo), "state": "done", "done": True})
    before = files_below(repo)
    with closing(Terminal(tmp_path, program="-m sot_tui --readonly", env="NO_COLOR=1")) as terminal:
        terminal.wait_for_text("1 file changed")
        terminal.press("f")
        terminal.wait_for_text("brand_new = 1")
        terminal.press("c", "q")
        terminal.wait_for_text("ended with 0")
    assert (files_below(repo), gh.calls) == (before, [])
    assert not os.path.exists(paths.tui_state_folder(os.environ))
